"""Pull requests on the virtual GitHub, and processes that propose fixes there. See `desk.py`."""

import hashlib
from collections.abc import Generator
from typing import Any

import msgspec
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.counts.tally import Total
from aggregator.github.calls import (
    AddLabels,
    AdvanceClaim,
    Call,
    CreateClaim,
    EditIssue,
    Head,
    ReadClaim,
    ReadIssue,
    RemoveLabel,
    Steps,
    ask,
)
from aggregator.github.failures import Rejected
from aggregator.issues.task import FilingTask, RetryState
from aggregator.issues.text.content import Bundle
from aggregator.pulls.calls import (
    AssignCopilot,
    CommitCheck,
    CommitChecks,
    CreatePull,
    ListChecks,
    ListFiles,
    ListOwnCommits,
    ListPulls,
    ListPullWorkflows,
    ListReviews,
    MarkReady,
    OwnCommit,
    Pull,
    Pulls,
    PushCommit,
    ReadChecks,
    ReadCiFiles,
    ReadConflict,
    ReadPull,
    Review,
    UnassignCopilot,
)
from aggregator.pulls.fix import Change, Checked, Fix
from aggregator.pulls.following.follow import Followed, OpenPull, follow
from aggregator.pulls.following.standing import read_standing
from aggregator.pulls.proposing.propose import Proposal, settle
from aggregator.state import PullRecord, issue_subject, read_pull
from aggregator.state.standing import Standing
from tests.simulation.github import Faults, VirtualGitHub
from tests.simulation.world import World
from tests.unit.desk import Desk, Event, Script
from tests.unit.factories import name

CHANGE = Change("requirements.txt", b"PyYAML\n")
FIX = Fix(
    fixer="python-package",
    title="Add PyYAML to the dependencies",
    reason="`worker.py` imports `yaml`, but `requirements.txt` does not list PyYAML.",
    check=(("python", "-c", "import yaml"),),
)
CHECKED = Checked(failed_before=True, passed_after=True, changes=(CHANGE,), output="")


class PullGitHub(VirtualGitHub):
    """Fails the test as soon as one branch has two pull requests."""

    def __init__(self, seed: int = 1, **faults: float) -> None:
        super().__init__(World(seed), Faults(**faults))
        self.claims = VirtualGitHub(self.world, Faults(stale_ref=self.faults.stale_ref))
        self.branches: dict[str, str] = {}
        self.commits: dict[str, PushCommit] = {}  # by sha
        self.pulls: dict[int, Pull] = {}
        self.checks: dict[str, tuple[str, ...]] = {}
        self.reviews: dict[int, tuple[Review, ...]] = {}
        self.labels: dict[int, tuple[str, ...]] = {}
        self.has_copilot = True
        self.assigned: set[int] = set()  # issues of Copilot

    def change(self, number: int, **changes: Any) -> None:
        """A person changes a pull request."""
        self.pulls[number] = replace(self.pulls[number], **changes)

    def let_copilot_start(self, issue: int) -> int:
        """Returns the number of its pull request."""
        self.branches[f"copilot/{issue}"] = "c" * 40
        number = self._open(f"copilot/{issue}").number
        self.change(number, copilot_fixes=(issue,))
        return number

    def _do(self, call: Call[Any]) -> Any:
        match call:
            case ReadClaim(kind="pull"):
                return self.claims.perform(call)
            case CreateClaim(claim=claim) | AdvanceClaim(claim=claim) if claim.kind == "pull":
                return self.claims.perform(call)
            case ListPulls():
                since = self.world.now - self.faults.list_lag
                shown = [pull for pull in self.pulls.values() if pull.created_at <= since]
                return Pulls(tuple(reversed(shown)), self.world.now)
            case ReadPull(number=number):
                return self.pulls[number]
            case ListOwnCommits(number=number):
                branch, commits = self.pulls[number].branch, self.commits.items()
                return tuple(OwnCommit(sha, c.message) for sha, c in commits if c.branch == branch)
            case ListFiles(number=number):
                newest = self.commits[self.branches[self.pulls[number].branch]]
                return tuple(change.path for change in newest.changes)
            case ReadChecks(sha=sha):
                return self.checks.get(sha, ())
            case ListChecks(sha=sha):
                results = enumerate(self.checks.get(sha, ()), 1)
                return CommitChecks(tuple(CommitCheck(f"check {n}", each) for n, each in results))
            case ReadCiFiles():
                return {}
            case ListPullWorkflows():
                return ()
            case ListReviews(number=number):
                return self.reviews.get(number, ())
            case ReadConflict(number=number):
                return self.pulls[number].conflict
            case PushCommit():
                return self._push(call)
            case CreatePull(branch=branch):
                return self._open(branch)
            case AddLabels(number=number, labels=labels):
                self.labels[number] = self.labels.get(number, ()) + labels
            case RemoveLabel(number=number, label=label):
                self.labels[number] = tuple(each for each in self.labels[number] if each != label)
            case ReadIssue(number=number) if number in self.labels:
                issue = super()._do(call)
                return issue and replace(issue, labels=issue.labels + self.labels[number])
            case AssignCopilot(number=number):
                if self.has_copilot:
                    self.assigned.add(number)
                return self.has_copilot
            case UnassignCopilot(number=number):
                self.assigned.discard(number)
            case MarkReady(number=number):
                self.change(number, draft=False)
            case EditIssue(number=number, open=False) if number in self.pulls:
                self.change(number, open=False, closed_at=self.world.now)
            case _:
                return super()._do(call)
        return None

    def _push(self, call: PushCommit) -> str:
        if call.previous and self.commits[call.previous].changes == call.changes:
            return call.previous
        sha = hashlib.sha1(msgspec.json.encode(call)).hexdigest()
        head = self.branches.get(call.branch, "")
        if head not in (call.previous, sha):
            raise Rejected(Reason.BRANCH_TAKEN, call.branch)
        self.branches[call.branch] = sha
        self.commits[sha] = call
        for number, pull in self.pulls.items():
            if pull.branch == call.branch and pull.open:
                self.change(number, head=sha)
        return sha

    def _open(self, branch: str) -> Pull:
        there = [pull for pull in self.pulls.values() if pull.branch == branch]
        if there and there[-1].open:
            return there[-1]
        assert not there, f"a second pull request for {branch}"
        number = self.report_by_hand("pull request", "", "aggregator[bot]")
        self.pulls[number] = Pull(
            number=number,
            node_id=str(number),
            branch=branch,
            head=self.branches[branch],
            open=True,
            draft=True,
            merged=False,
            created_at=self.world.now,
            closed_at=0.0,
            base="main",
            conflict=False,
        )
        return self.pulls[number]


class PullDesk(Desk):
    """One process that proposes a fix for error 1."""

    github: PullGitHub

    def __init__(self, github: PullGitHub, node: str = "alice", **rest: Any) -> None:
        super().__init__(github, node, **rest)
        self.retry = RetryState()
        self.listed = Pulls((), 0.0)

    @property
    def record(self) -> PullRecord | None:
        return read_pull(self.known.shared.value("pull", issue_subject(name(1), "acme/app")))

    @property
    def standing(self) -> Standing:
        return read_standing(self.known.shared, name(1), "acme/app")

    def proposal(self, checked: Checked = CHECKED, fix: Fix = FIX) -> Proposal:
        now = self.world.now
        total = Total(
            count=3,
            first=now,
            last=now,
            severity=1,
            title="ModuleNotFoundError: No module named 'yaml'",
            related_key="",
            nodes=frozenset(),
            services={},
            releases={},
            samples=(),
        )
        bundle = Bundle(name(1), frozenset({name(1)}), "acme/app", 0, 1_700_000_000.0, total)
        task = FilingTask(bundle, now, self._nonce(), number=1, kind="pull")
        return Proposal(task, fix, checked, Head("main", "a" * 40))

    def steps_to_propose(self, proposal: Proposal | None = None) -> Generator[Event]:
        """Yield before and after each call."""
        listed = yield from self._drive(_ask_list())
        proposal = proposal or self.proposal()
        yield from self._drive(
            settle(proposal, listed, self.known.shared, (), self.settings, self.retry)
        )

    def propose(self, script: Script = lambda _: None, proposal: Proposal | None = None) -> None:
        for event in self.steps_to_propose(proposal):
            script(event)

    def settle_pull(self) -> PullRecord:
        """Try again, as each run does, until there is a record."""
        for _ in range(5):
            if self.record:
                return self.record
            self.propose()
            self.world.now += 900
        raise AssertionError("no pull request after five runs")

    def open_pull(self) -> OpenPull:
        assert self.record
        return OpenPull("acme/app", name(1), self.record, frozenset({(0, "1.0")}))

    def follow(self) -> Followed:
        """Follow the pull request once."""
        this = self.open_pull()
        pull = self.github.pulls[this.record.number]
        return self.run(follow(this, pull, self.settings, self.world.now, self.standing))

    def run[T](self, procedure: Steps[T]) -> T:
        """Run a procedure without faults."""
        steps = self._drive(procedure)
        while True:
            try:
                next(steps)
            except StopIteration as end:
                return end.value


def _ask_list() -> Steps[Pulls]:
    return (yield from ask(ListPulls("acme/app")))
