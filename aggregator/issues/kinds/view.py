"""What a kind may read of the `Work` on its issue. `Work` itself asks the kinds, so they cannot import it."""

from typing import Protocol

from aggregator.github.calls import Issue
from aggregator.issues.life.endings import Progress
from aggregator.issues.task import FilingSettings, FilingTask
from aggregator.knowledge.deploys.releases import Span
from aggregator.knowledge.deploys.running import FirstStarts
from aggregator.state import SharedState
from aggregator.state.closing import Closing


class FiledView(Protocol):
    shared: SharedState
    window: int

    def closing(self, group: str) -> Closing | None: ...
    def baseline(self, group: str, release: str) -> str: ...
    def first_starts(self, group: str) -> list[FirstStarts]: ...

    def spans(self, group: str, *moments: float) -> list[Span]: ...


class ListView(Protocol):
    by_number: dict[int, Issue]

    @property
    def filed(self) -> FiledView: ...


class WorkView(Protocol):
    @property
    def task(self) -> FilingTask: ...
    @property
    def settings(self) -> FilingSettings: ...
    @property
    def listed(self) -> ListView: ...
    def owns(self, issue: Issue) -> bool: ...
    def may_write(self, issue: Issue) -> bool: ...
    def find_progress(self) -> Progress: ...
