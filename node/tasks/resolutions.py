"""The filer closes the issue of a resolved error as soon as the order arrives, without waiting for a run."""

from typing import TYPE_CHECKING, Protocol

import structlog
import trio

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly
from aggregator.github.failures import Failure
from aggregator.issues.life.closings import Case
from aggregator.issues.life.filed import Filed
from aggregator.issues.task import FilingSettings
from aggregator.issues.triage.resolve import find_waiting, obey_order
from aggregator.knowledge.totals import Knowledge, filed_number
from aggregator.state import Decision, canonical, kinds
from aggregator.state.shared import Entry
from node.clock import run_in_slices
from node.context import Context
from node.store import StoreError
from node.tasks.perform import Performer

if TYPE_CHECKING:
    from node.github.access import GitHubAccess

EVERY = 2.0  # seconds between two looks while an order waits; a look costs no request
LONGEST_PAUSE = 300.0  # seconds before an order is tried again
AT_A_TIME = 10  # orders, because a run waits for them

Place = tuple[str, str]  # repository, canonical group

log = structlog.get_logger("issues")


class Filer(Protocol):
    """The `IssueService` that owns this service."""

    github: GitHubAccess
    performer: Performer

    @property
    def window(self) -> int: ...
    @property
    def filing_settings(self) -> FilingSettings: ...
    def why_not(self, repository: str) -> Reason | None: ...


class ResolutionService:
    def __init__(self, context: Context, known: Knowledge, issues: Filer) -> None:
        self._context, self._known, self._issues = context, known, issues
        self._changed = {each.subject for each in known.shared.decisions(kinds.RESOLVE.name)}
        # the last pause of each order, and the elapsed seconds at which it ends
        self._waiting: dict[Place, tuple[float, float]] = {}
        self._news, self._lock = trio.Event(), trio.Lock()
        known.shared.on_change(self._on_change)

    async def run(self) -> None:
        while True:
            self._news = trio.Event()
            try:
                await self.obey()
            except StoreError as error:
                log.error("could not record a resolved issue; trying again soon", reason=str(error))
            except Exception:  # strangers write on GitHub, and a bug here must not stop the counting
                log.exception("could not close an issue because of a bug; please report it")
            with trio.move_on_after(EVERY if self._waiting else float("inf")):
                await self._news.wait()

    async def obey(self) -> None:
        """Carry out some of the orders for which this node is the filer. Raises `StoreError`."""
        if not (self._changed or self._waiting):
            return
        async with self._lock:
            await run_in_slices(self._take_changes())
            now, repositories = self._context.clock.elapsed(), {each for each, _ in self._waiting}
            own = {each for each in repositories if not self._issues.why_not(each)}
            ready = [
                place for place, (_, end) in self._waiting.items() if place[0] in own and end <= now
            ]
            for place in ready[:AT_A_TIME]:
                pause = min(2 * self._waiting.pop(place)[0] or EVERY, LONGEST_PAUSE)
                # It goes last, so an issue for which GitHub always fails holds up no other.
                self._waiting[place] = pause, self._context.clock.elapsed() + pause
                try:
                    await self._obey(*place)
                except Failure as failure:
                    log.warning(
                        "could not close the issue of a resolved error; trying again later",
                        repository=place[0],
                        group=place[1],
                        reason=str(failure),
                    )
                    if failure.stops:
                        others = [each for each in self._waiting if each[0] == place[0]]
                        self._waiting |= dict.fromkeys(others, self._waiting[place])
                        return

    async def _obey(self, repository: str, group: str) -> None:
        issues, shared = self._issues, self._known.shared
        if await issues.github.check_token() or (github := issues.github.github) is None:
            return
        whole = canonical(shared, group)
        filed = Filed(repository, self._known, self._context.settings.policy, issues.window)
        case = Case(whole, filed_number(whole, repository, shared), issues.filing_settings, filed, set())
        await issues.performer.run(github, obey_order(case, self._context.clock.now()))
        if repository not in find_waiting(shared, group):
            del self._waiting[repository, group]

    def _on_change(self, entry: Entry) -> None:
        """A node may hear of an order before it hears of the issue."""
        if isinstance(entry, Decision) and entry.kind not in (kinds.RESOLVE.name, kinds.ISSUE_LOG.name):
            return
        group = entry.names[0] if isinstance(entry, Decision) else entry[0].group
        if isinstance(entry, Decision) or entry[1].number:
            self._changed.add(group)
            self._news.set()

    def _take_changes(self) -> Slowly[None]:
        shared, repositories = self._known.shared, {each for each, _ in self._waiting}
        changed, self._changed = self._changed, set[str]()
        for group in sorted({canonical(shared, each) for each in changed}):
            yield
            for repository in repositories:
                self._waiting.pop((repository, group), None)
            self._waiting |= {(each, group): (0.0, 0.0) for each in find_waiting(shared, group)}
