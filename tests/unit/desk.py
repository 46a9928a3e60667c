"""The filing of a node, driven by a test that can interfere before and after every single call.

Time is virtual. It moves only when the test says so, and by a third of a second for each call to GitHub. A `Desk` is
one process; `restarted` is the next one on the same disk.
"""

from collections.abc import Callable, Generator, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any

import msgspec

from aggregator.base.reason import Reason
from aggregator.base.steps import finish
from aggregator.counts.history import History
from aggregator.counts.ledger import Ledger
from aggregator.counts.page import Origin, horizon_at
from aggregator.counts.writer import PageWriter
from aggregator.github.calls import (
    Call,
    Compute,
    Elapsed,
    ReadSample,
    SaveDecision,
    SaveFact,
    SaveOrder,
    Steps,
)
from aggregator.github.failures import Failure, NotSent, Unsure
from aggregator.issues.due.overdue import Overdue
from aggregator.issues.due.schedule import Schedule, next_run, unsettled
from aggregator.issues.life.filed import Filed
from aggregator.issues.outages.finding import Outages
from aggregator.issues.run import FilingRun, run
from aggregator.issues.task import FilingSettings, Outcome, RetryState
from aggregator.knowledge.totals import Knowledge, Policy
from aggregator.records.record import ErrorRecord
from aggregator.state import Fact, FactKey, IssueState, SharedState, canonical, issue_subject
from tests.simulation import checks
from tests.simulation.github import WRITES, Faults, VirtualGitHub
from tests.simulation.world import World
from tests.unit.factories import name, seen

WINDOW = 900
LOOKBACK = 86_400.0
CALL = 0.3  # seconds that GitHub needs for an answer
LOCAL = (Compute, Elapsed, ReadSample, SaveFact, SaveDecision, SaveOrder)


class Killed(Exception):
    """The process was killed."""


@dataclass
class Event:
    """The moment before or after one call. Before it, a test can decide that the request or the answer gets lost."""

    index: int  # of the call within this tick
    call: Call[Any]
    after: bool
    lost: str = ""  # "request" or "answer"


Script = Callable[[Event], None]


class Desk:
    """One process of one node. `settings` and `policy` may be changed at any time."""

    def __init__(
        self, github: VirtualGitHub, node: str = "alice", known: Knowledge | None = None, **changes: Any
    ) -> None:
        self.github, self.world, self.node = github, github.world, node
        self.known = known or Knowledge(Ledger(), History(), SharedState())
        self.policy = Policy(repository=github.repository)
        self.settings = msgspec.structs.replace(
            FilingSettings(node=node, login="aggregator[bot]", marker_key=checks.KEY), **changes
        )
        self.sample: ErrorRecord | None = None
        self.samples: dict[str, ErrorRecord] = {}  # by id; all other errors have `sample`
        self.retries: dict[str, RetryState] = {}
        self.last: list[Outcome] = []
        self.schedule = Schedule(self.known)
        self.overdue: Overdue | None = None
        self.ahead = 0.0  # seconds by which this node's clock is ahead of GitHub's
        self._author = PageWriter(Origin(node, f"{self.world.random.getrandbits(64):016x}"), WINDOW)

    def restarted(self) -> Desk:
        """The next process of this node, with the same disk and an empty memory."""
        desk = Desk(self.github, self.node, self.known)
        desk.policy, desk.settings, desk.sample = self.policy, self.settings, self.sample
        return desk

    def see(self, number: int = 1, count: int = 3, **changes: object) -> None:
        """Count occurrences of the error with this number now."""
        now = self.world.now
        batch = [seen(number, count, **{"first": now, "last": now, **changes})]
        for page, tallies in self._author.write(batch, now, lambda s: s in self.known.ledger):
            self.known.ledger.put(page, tallies)

    def rule(self, kind: str, subject: str, value: Any) -> None:
        """Make a decision. `subject` can be only the group."""
        if kind in ("suppress", "generation") and " " not in subject:
            subject = issue_subject(subject, self.github.repository)
        self.known.shared.put_decision(self.known.shared.decide(kind, subject, value, self.node))

    def fact(self, number: int = 1, generation: int = 0) -> Fact | None:
        return self.known.shared.fact(FactKey(self.github.repository, name(number), generation))

    def issue_of(self, number: int = 1, generation: int = 0) -> int:
        """The number of the issue in the shared state; 0: none."""
        fact = self.fact(number, generation)
        return fact.number if fact and fact.state is IssueState.FILED else 0

    # Running.

    def steps(self) -> Iterator[Event]:
        """Yield after each call of one tick. Afterwards `last` contains its outcomes."""
        now = self.world.now + self.ahead
        expire(self.known, horizon_at(now, LOOKBACK, WINDOW))
        outages = Outages(self.known, self.policy, self.node)
        for review in (outages.end(now), outages.cover(), outages.release()):
            for decision in finish(review):
                self.known.shared.put_decision(decision)
        tick = self.schedule.begin(now, self.policy, self.settings.caps.day, self._nonce)
        for key, fact in finish(self.schedule.newly_due(tick, self.overdue)):
            self.known.shared.put_fact(key, fact)
        self.schedule.on_committed(tick)
        outcomes: list[Outcome] = []
        for repository, some in sorted(finish(self.schedule.tasks(tick)).items()):
            own = finish(self.schedule.own_tasks(tick, repository, some))
            filed = Filed(repository, self.known, self.policy, WINDOW)
            job = FilingRun(repository, tuple(own), partial(canonical, self.known.shared), now, filed)
            outcomes += yield from self._drive(run(job, self.retries, self.settings))
        finish(self.schedule.end(tick, outcomes))
        self.last = outcomes

    def tick(self, script: Script = lambda _: None) -> dict[str, Outcome]:
        """Run a whole tick. `script` receives every event, and can raise `Killed`."""
        for event in self.steps():
            script(event)
        return {each.group: each for each in self.last}

    def file(self, number: int = 1, script: Script = lambda _: None) -> Outcome:
        """Run one tick and return the outcome of one error."""
        return self.tick(script)[name(number)]

    def follow(self, steps: Steps[Any], script: Script = lambda _: None) -> None:
        """Run a procedure outside a tick."""
        for event in self._drive(steps):
            script(event)

    def wait(self) -> None:
        """Advance the time to the next run of this process."""
        self.world.now = next_run(self.last, self.world.now, WINDOW)

    def settle(self, within: float = 3600.0) -> None:
        """Run ticks until all due errors are filed and no group needs another check."""
        end = self.world.now + within
        self.tick()
        while not self.settled:
            self.wait()
            assert self.world.now <= end, f"not settled within {within} s: {self.last}"
            self.tick()

    @property
    def changed(self) -> set[str]:
        """The groups that the next tick checks again."""
        return unsettled(self.last)

    @property
    def settled(self) -> bool:
        return all(each.state == "filed" for each in self.last) and not self.changed

    def _drive[T](self, steps: Steps[T]) -> Generator[Event, None, T]:
        answer: Any = None
        failure: Failure | None = None
        index = 0
        while True:
            try:
                call = steps.throw(failure) if failure else steps.send(answer)
            except StopIteration as stop:
                return stop.value
            index += 1
            before = Event(index, call, after=False)
            yield before
            answer, failure = self._carry_out(call, before.lost)
            yield Event(index, call, after=True)

    def _carry_out(self, call: Call[Any], lost: str) -> tuple[Any, Failure | None]:
        if isinstance(call, LOCAL):
            try:
                return self._local(call), None
            except Failure as failure:
                return None, failure
        self.world.now += CALL
        try:
            answer = None if lost == "request" else self.github.perform(call)
        except Failure as failure:
            return None, failure
        if not lost:
            return answer, None
        kind = Unsure if isinstance(call, WRITES) else NotSent
        return None, kind(Reason.GITHUB_AWAY, f"the {lost} got lost")

    def _local(self, call: Call[Any]) -> Any:
        match call:
            case Elapsed():
                return self.world.now
            case Compute():
                return call.work()
            case ReadSample():
                return next(filter(None, map(self.samples.get, call.total.samples)), self.sample)
            case SaveFact(key=key, fact=fact):
                self.known.shared.put_fact(key, fact)
            case SaveDecision(kind=kind, subject=subject, value=value):
                self.rule(kind, subject, value)
            case SaveOrder(decisions=decisions):
                for change in decisions:
                    self.rule(*change)
            case _:
                raise AssertionError(f"no such call: {call}")
        return None

    def _nonce(self) -> str:
        return f"{self.world.random.getrandbits(64):016x}"


def expire(known: Knowledge, horizon: int) -> None:
    """Move everything older than `horizon` into the history."""
    known.ledger.set_lookback(horizon, horizon)
    old = known.ledger.expired()
    rows = known.history.add_up((key, known.ledger.tallies_of(key)) for key in old)
    known.ledger.drop(old)
    known.history.put(rows)


def github(seed: int = 1, **faults: float) -> VirtualGitHub:
    """A virtual GitHub that fails the test as soon as one group has two open issues."""
    made = VirtualGitHub(World(seed), Faults(**faults))
    made.on_change = lambda: checks.one_open_issue_per_root(made)
    return made


def is_filed(desk: Desk, number: int = 1) -> int:
    """Check that the error has exactly one issue, which is open, and that claim and shared state name it. Return it."""
    ours = [
        i for i in desk.github.open_issues() if "error-aggregator" in i.labels and name(number) in i.body
    ]
    assert len(ours) == 1, f"open issues: {[i.number for i in ours]}"
    assert desk.issue_of(number) == ours[0].number
    head = desk.github.refs[name(number)][-1]
    assert (head.state, head.number) == ("filed", ours[0].number)
    return ours[0].number
