"""What the fleet shares about CI: a cursor for each repository, a summary of each workflow, the state of each error.

Only the filer writes them. Every list is bounded, so each value fits into one decision. Times are Unix seconds on
GitHub's clock.
"""

from typing import Literal, NamedTuple

import msgspec

# broken: a job is red. fixed: all are green again. flaky: green on the same commit. frequent: flaky too often
Phase = Literal["broken", "fixed", "flaky", "frequent"]


class Cursor(msgspec.Struct, frozen=True):
    """How far the runs of a repository were read."""

    newest: int = 0  # id of a run
    at: int = 0  # attempts that ended before this were read, except those of `unfinished`
    unfinished: tuple[tuple[int, int], ...] = ()  # id of a run, and its attempts that were read


class Result(NamedTuple):
    """How a run on the default branch ended."""

    number: int
    attempt: int
    green: bool
    flaky: bool
    ended: int
    seconds: int
    commit: int  # a hash of the commit and the event


class Summary(msgspec.Struct, frozen=True):
    """The latest runs of one workflow, the oldest first."""

    path: str
    name: str
    results: tuple[Result, ...] = ()
    red_since: int = 0
    last_run: int = 0  # id
    last_green: str = ""  # commit
    falling: bool = False  # its success rate


class Position(NamedTuple):
    """An attempt of a run, within its workflow."""

    number: int
    attempt: int
    started: int


class Occurrence(NamedTuple):
    position: Position
    commit: str
    jobs: tuple[str, ...]  # keys of some failed jobs that were not green on this commit since


class CiError(msgspec.Struct, frozen=True):
    """One cause of failed jobs."""

    repository: str  # of the workflow
    workflow: str  # see `Run.workflow`
    phase: Phase = "fixed"
    turn: int = 0  # changes of the phase
    count: int = 0  # failed attempts
    since: int = 0  # when it became broken
    last: int = 0  # when it last failed
    red: dict[str, Position] = {}  # by key of a job that was not green since
    occurrences: tuple[Occurrence, ...] = ()  # the latest ones
    flakes: tuple[int, ...] = ()  # when it last failed, since it is known to be flaky
    numbers: tuple[int, ...] = ()  # of the latest runs that had it
    rate: tuple[int, int] = (0, 0)  # runs that had it, of how many
    event: str = ""  # that started the latest red run; empty: an earlier release took it in
    quiet: int = 0  # how many of the latest failed attempts are no reason to edit the issue
    # For the text of its issue:
    site: str = ""  # address of the repository's pages
    branch: str = ""
    on_default: bool = True  # whether that is the default branch
    commits: tuple[str, str] = ("", "")  # the last green and the first red one
    run: int = 0  # id of the latest red run
    jobs: tuple[tuple[int, str], ...] = ()  # id and name of its first failed jobs
    more_jobs: int = 0
    green_run: int = 0  # id of the run that ended it

    @property
    def is_open(self) -> bool:
        """Whether its issue should be open."""
        return self.phase in ("broken", "frequent")

    @property
    def is_flaky(self) -> bool:
        return self.phase in ("flaky", "frequent")

    def has_occurred_on(self, commit: str) -> bool:
        return any(commit.startswith(each.commit) for each in self.occurrences)

    def has_occurred_in(self, attempt: Position) -> bool:
        return any(each.position[:2] == attempt[:2] for each in self.occurrences)


class PullRound(msgspec.Struct, frozen=True):
    turn: int = 0  # of the error, when fixers last looked at it
    number: int = 0  # merged pull requests before that
