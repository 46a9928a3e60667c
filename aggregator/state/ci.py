"""What the fleet shares about CI: a cursor for each repository, a summary of each workflow, the state of each error.

Only the filer writes them. Every list is bounded, so each value fits into one decision. Times are Unix seconds on
GitHub's clock.
"""

from typing import Literal, NamedTuple

import msgspec

from aggregator.counts.tally import counted_name

# broken: a job is red. fixed: all are green again. flaky, frequent: flaky, with a closed or an open issue
Phase = Literal["broken", "fixed", "flaky", "frequent"]
TEST_CHARS = 5  # of the key of a test
HIT_CHARS = 8  # of `Run.workflow`, in an outage


class Cursor(msgspec.Struct, frozen=True):
    """How far the runs of a repository were read."""

    newest: int = 0  # id of a run
    at: int = 0  # attempts that ended before this were read, except those of `unfinished`
    unfinished: tuple[tuple[int, int], ...] = ()  # id of a run, and its attempts that were read
    counted: tuple[int, ...] = ()  # ids of the latest failed jobs of unfinished runs
    gap: tuple[int, int] | None = None  # the runs between these ids are unread, because a page failed
    history: int = 0  # the first poll did not get to the runs below this id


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


class Spot(NamedTuple):
    """Where a job failed, as short hashes."""

    step: str  # empty: GitHub named none
    event: str
    title: str  # see `Run.title_key`
    is_task: bool  # see `Run.task`
    timed_out: bool
    needs_event: bool = False  # the step passes at other events, so these prove nothing


class Hit(NamedTuple):
    """The first run of a workflow that failed for a reason outside the repository."""

    at: int
    run: int  # id
    workflow: str  # the beginning of `Run.workflow`
    name: str


class CiOutage(msgspec.Struct, frozen=True):
    source: str  # see `Outside`
    onsets: tuple[Hit, ...] = ()  # the latest ones that were too few for an outage
    hits: tuple[Hit, ...] = ()  # of its latest outage
    has_more: bool = False  # than `hits` has room for
    attempts: tuple[int, ...] = ()  # the latest counted ones: 100 * id of the run + attempt
    green_at: int = 0  # when the error's `green_run` began


class SinceGreen(msgspec.Struct, frozen=True):
    """The differences between the last green run and the first red run of an error."""

    commits: tuple[str, str] = ("", "")  # The green run's commit comes first.
    packages: tuple[str, ...] = ()  # Each text has the form `openai 0.28.1 → 1.0.1`.
    more_packages: int = 0

    @property
    def is_same_commit(self) -> bool:
        green, red = self.commits
        return bool(green) and green == red

    def describe_packages(self) -> str:
        more = f", and {self.more_packages} more" if self.more_packages else ""
        return f"Since the last green run: {', '.join(self.packages)}{more}."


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
    # A value that an earlier release has stored lacks the following fields.
    spots: dict[str, Spot] = {}  # by key of a job
    passed_run: int = 0  # id of the run after which no job was red
    cause: str = ""  # the test or reason in its name, under which its other tests are counted
    tests: str = ""  # the keys of its tests, joined
    has_more_tests: bool = False
    starts: tuple[int, ...] = ()  # when its latest separate failures began
    # How it showed that it is flaky; it stays so while broken or fixed.
    # rerun: green on the same commit. returns: three separate failures
    flaky_by: str = ""
    streak: tuple[int, ...] = ()  # the number of a run for each of its red commits in a row
    reasons: tuple[str, ...] = ()  # hashes of those that its tests had before the streak
    new_reasons: dict[str, tuple[str, str]] = {}  # the others, each with its `commits`
    outage: CiOutage | None = None  # then it belongs to no single workflow
    runners: tuple[str, ...] = ()  # the self-hosted runners that had it, the latest first
    packages: tuple[str, ...] = ()  # See `SinceGreen`.
    more_packages: int = 0

    @property
    def since_green(self) -> SinceGreen:
        return SinceGreen(self.commits, self.packages, self.more_packages)

    @property
    def is_open(self) -> bool:
        """Whether its issue should be open."""
        return self.phase in ("broken", "frequent")

    @property
    def is_flaky(self) -> bool:
        return self.phase in ("flaky", "frequent")

    @property
    def was_flaky(self) -> bool:
        """Now or earlier."""
        return self.is_flaky or bool(self.flaky_by)

    @property
    def test_keys(self) -> set[str]:
        return {self.tests[at : at + TEST_CHARS] for at in range(0, len(self.tests), TEST_CHARS)}

    def concerns(self, workflow: str, summary: Summary) -> bool:
        """An outage concerns the workflows that it failed, until they are green."""
        if not self.outage:
            return self.workflow == workflow
        if any(workflow.startswith(each.workflow) for each in self.outage.hits):
            return bool(summary.red_since)
        return self.outage.has_more and self.since <= summary.red_since <= self.last

    def has_occurred_on(self, commit: str) -> bool:
        return any(commit.startswith(each.commit) for each in self.occurrences)

    def has_occurred_in(self, attempt: Position) -> bool:
        return any(each.position[:2] == attempt[:2] for each in self.occurrences)


class PullRound(msgspec.Struct, frozen=True):
    turn: int = 0  # of the error, when fixers last looked at it
    number: int = 0  # merged pull requests before that


def service_of(repository: str) -> str:
    """The service under which the failures of a repository are counted."""
    return counted_name(f"ci/{repository.lower()}")
