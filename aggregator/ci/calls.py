"""What GitHub Actions can be asked (see `aggregator/github`). All calls only read, and raise NotSent or Rejected."""

from collections.abc import Callable
from typing import NamedTuple

from aggregator.ci.logs.analyze import Analysis, Analyzer
from aggregator.ci.runs import Job, Run
from aggregator.github.calls import Call

NewAnalyzer = Callable[[str], Analyzer]  # gets `since`


class RunPage(NamedTuple):
    runs: tuple[Run, ...]  # the newest first
    has_more: bool
    at: int  # Unix seconds on GitHub's clock
    wait: float = 0.0  # seconds that GitHub wants between two polls


class ListRuns(Call[RunPage], frozen=True):
    """It has no filter, because filtered lists may be stale. It costs nothing if the page is unchanged."""

    repository: str
    page: int = 1
    path: str = ""  # only the runs of this workflow
    size: int = 100  # runs on a page


class ListWorkflows(Call[dict[str, str]], frozen=True):
    """The names of the active workflows, by path."""

    repository: str
    with_disabled: bool = False


class ReadRun(Call[Run | None], frozen=True):
    """None: it was deleted. It costs nothing if the run is unchanged."""

    repository: str
    id: int
    attempt: int = 0  # 0: the latest one


class ListJobs(Call[tuple[Job, ...] | None], frozen=True):
    """None: the run was deleted. It costs nothing if the jobs of an unfinished run are unchanged."""

    run: Run


class ListAnnotations(Call[tuple[str, ...] | None], frozen=True):
    """The messages of a job's failures. None: the token cannot read them."""

    repository: str
    job: Job


class ReadWorkflow(Call[str], frozen=True):
    """The text of the run's workflow file; empty if it cannot be read."""

    run: Run


class ReadRef(Call[str], frozen=True):
    """Its commit; empty if there is no such ref, or the token cannot read it."""

    repository: str
    ref: str  # such as `tags/v1.2.0`


class AnalyzeLog(Call[Analysis | str], frozen=True):
    """Stream a job's log through an analyzer. A text says why there is no log."""

    repository: str
    job: Job
    new_analyzer: NewAnalyzer
    is_optional: bool = False  # An optional log gets only one retry, because an issue is waiting.
