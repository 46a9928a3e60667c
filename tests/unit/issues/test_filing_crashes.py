"""Requests get lost, processes are killed, and several nodes file at once. Each error still gets one open issue."""

import random
from collections.abc import Iterator
from contextlib import suppress

import pytest

from aggregator.base.reason import Reason
from aggregator.github.calls import AdvanceClaim, CreateClaim, CreateIssue, Elapsed
from tests.seeds import seeds
from tests.simulation import checks
from tests.simulation.github import VirtualGitHub
from tests.unit.desk import Desk, Event, Killed, Script, github, is_filed
from tests.unit.factories import name

HOUR = 3600.0  # virtual seconds until everything must be settled
KINDS = ["killed before", "killed after", "request lost", "answer lost"]
FAULTS = [{}, {"list_lag": 480.0}, {"list_lag": 480.0, "stale_ref": 0.3}]


def disturb(index: int, kind: str) -> Script:
    """A script that causes one fault at the call with this index."""

    def script(event: Event) -> None:
        if event.index != index:
            return
        if kind == "killed before" and not event.after:
            raise Killed
        if kind == "killed after" and event.after:
            raise Killed
        if kind.endswith("lost") and not event.after:
            event.lost = kind.removesuffix(" lost")

    return script


def calls_of(desk: Desk) -> list[str]:
    """All calls of one tick."""
    seen = list[str]()
    desk.tick(lambda event: None if event.after else seen.append(type(event.call).__name__))
    return seen


def one_due() -> Desk:
    desk = Desk(github())
    desk.see()
    return desk


def every_disturbance(calls: list[str]) -> list[tuple[int, str]]:
    """Yield each call of a tick with each fault that can affect it."""
    assert "CreateIssue" in calls
    return [(index, kind) for index in range(1, len(calls) + 1) for kind in KINDS]


@pytest.mark.parametrize("faults", FAULTS, ids=str)
@pytest.mark.long
def test_next_process_files_one_issue_after_any_call_failed(faults: dict[str, float]) -> None:
    for index, kind in every_disturbance(calls_of(one_due())):
        desk = Desk(github(index, **faults))
        desk.see()
        try:
            desk.tick(disturb(index, kind))
        except Killed:
            desk = desk.restarted()
        desk.settle(2 * HOUR)
        assert is_filed(desk) == 1, f"{kind} {index}"
        assert desk.github.calls.count("CreateIssue") <= 2


@pytest.mark.parametrize("faults", FAULTS, ids=str)
@pytest.mark.long
def test_another_node_files_one_issue_after_any_call_failed(faults: dict[str, float]) -> None:
    for index, kind in every_disturbance(calls_of(one_due())):
        alice = Desk(github(index, **faults))
        alice.see()
        with suppress(Killed):
            alice.tick(disturb(index, kind))
        bob = Desk(alice.github, "bob")
        bob.see()
        bob.settle(2 * HOUR)
        assert is_filed(bob) == 1, f"{kind} {index}"
        alice = alice.restarted()
        alice.settle(2 * HOUR)
        assert is_filed(alice) == 1, f"{kind} {index}"


def creation_lost(seed: int, how: str) -> Desk:
    """The request or the answer of the creation gets lost, and no list shows the issue yet."""
    desk = Desk(github(seed, list_lag=1_800.0))
    desk.see()

    def lose(event: Event) -> None:
        if isinstance(event.call, CreateIssue) and not event.after:
            event.lost = how

    assert desk.file(script=lose).reason is Reason.OUTCOME_UNKNOWN
    desk.wait()
    return desk


@pytest.mark.parametrize("how", ["request", "answer"])
@pytest.mark.long
def test_any_call_can_fail_while_a_lost_answer_is_resolved(how: str) -> None:
    recovery = calls_of(creation_lost(1, "request"))
    for index, kind in every_disturbance(recovery):
        desk = creation_lost(index, how)
        for _ in range(2):
            try:
                desk.tick(disturb(index, kind))
                desk.wait()
            except Killed:
                desk = desk.restarted()
        desk.settle(2 * HOUR)
        assert is_filed(desk) == 1, f"{kind} {index}"


def test_restarted_process_does_not_create_on_its_old_claim() -> None:
    desk = Desk(github())
    desk.see()

    def killed_after_winning(event: Event) -> None:
        if event.after and isinstance(event.call, CreateClaim):
            raise Killed

    with pytest.raises(Killed):
        desk.tick(killed_after_winning)
    desk = desk.restarted()
    assert desk.file().reason is Reason.OUTCOME_UNKNOWN
    desk.world.now += 590
    assert desk.file().reason is Reason.OUTCOME_UNKNOWN
    desk.world.now += 130
    assert desk.file().reason is Reason.CREATED


def test_process_continues_at_once_if_its_request_was_not_sent() -> None:
    desk = one_due()
    claimed = calls_of(one_due()).index("CreateClaim") + 1
    outcome = desk.file(script=disturb(claimed, "request lost"))
    assert outcome.reason is Reason.GITHUB_AWAY
    assert desk.file().reason is Reason.CREATED


PAUSES = [(19.0, Reason.CREATED), (21.0, Reason.OUT_OF_TIME), (660.0, Reason.OUT_OF_TIME)]


@pytest.mark.long
@pytest.mark.parametrize(("pause", "reason"), PAUSES)
@pytest.mark.parametrize("where", ["after winning", "while winning"])
def test_a_process_suspended_for_over_20_s_after_winning_the_claim_does_not_create(
    pause: float, reason: Reason, where: str
) -> None:
    desk = Desk(github())
    desk.see()

    def suspended(event: Event) -> None:
        if isinstance(event.call, CreateClaim) and event.after == (where == "after winning"):
            desk.world.now += pause - 1  # the calls themselves take the rest

    assert desk.file(script=suspended).reason is reason
    desk.settle()
    assert is_filed(desk) == 1


def test_a_process_suspended_beyond_the_takeover_age_finds_the_issue_of_another() -> None:
    alice = Desk(github())
    bob = Desk(alice.github, "bob")
    alice.see()
    bob.see()

    def suspended(event: Event) -> None:
        if event.after and isinstance(event.call, CreateClaim):
            assert bob.file().reason is Reason.CLAIMED_BY_OTHER
            bob.world.now += 660
            assert bob.file().reason is Reason.CREATED

    assert alice.file(script=suspended).reason is Reason.OUT_OF_TIME
    alice.settle()
    assert is_filed(alice) == is_filed(bob) == 1


def test_second_issue_of_a_filer_frozen_while_sending_is_closed_later() -> None:
    """The one exception, because GitHub's create call accepts no fencing token."""
    alice = Desk(github())
    bob = Desk(alice.github, "bob")
    alice.github.on_change = lambda: None
    alice.see()
    bob.see()

    def frozen(event: Event) -> None:
        if not event.after and isinstance(event.call, CreateIssue):
            bob.file()
            bob.world.now += 660
            assert bob.file().reason is Reason.CREATED

    def killed(event: Event) -> None:
        frozen(event)
        if event.after and isinstance(event.call, CreateIssue):
            raise Killed

    with pytest.raises(Killed):
        alice.tick(killed)
    assert len(alice.github.open_issues()) == 2
    bob.tick()
    assert is_filed(bob) == 1
    assert alice.github.issues[2].duplicate_of == 1


def test_of_two_issues_the_one_in_the_claim_stays_open() -> None:
    alice = Desk(github())
    alice.github.on_change = lambda: None
    alice.see()

    def doubled(event: Event) -> None:
        call = event.call
        if not event.after and isinstance(call, CreateIssue):
            alice.github.report_by_hand(call.title, call.body, alice.settings.login, call.labels)

    assert alice.file(script=doubled).number == 2
    alice.tick()
    assert is_filed(alice) == 2
    assert alice.github.issues[1].duplicate_of == 2


def test_frozen_filer_closes_its_own_duplicate_when_it_continues() -> None:
    alice = Desk(github())
    bob = Desk(alice.github, "bob")
    alice.github.on_change = lambda: None
    alice.see()
    bob.see()

    def frozen(event: Event) -> None:
        if not event.after and isinstance(event.call, CreateIssue):
            bob.file()
            bob.world.now += 660
            bob.file()

    assert alice.file(script=frozen).number == 1
    assert is_filed(alice) == is_filed(bob) == 1


# Several processes at once.


class Race:
    """Processes of several nodes that take turns after each call, in an order from the seed."""

    def __init__(self, seed: int, nodes: int) -> None:
        self.random = random.Random(seed)
        lag, stale = self.random.choice([0.0, 120.0, 480.0]), self.random.choice([0.0, 0.3])
        self.github = github(seed, list_lag=lag, stale_ref=stale)
        self.desks = [Desk(self.github, f"node{n}") for n in range(nodes)]
        self.running: list[Iterator[Event] | None] = [None] * nodes
        for desk in self.desks:
            desk.see()

    def step(self, disturbed: float) -> None:
        """Advance one process by half a call, or start it, kill it, or lose one of its messages."""
        at = self.random.randrange(len(self.desks))
        steps = self.running[at]
        if steps is None:
            self.running[at] = steps = self.desks[at].steps()
        event = next(steps, None)
        if event is None:
            self.running[at] = None
            self.github.world.now += self.random.choice([0.0, 1.0, 60.0, 400.0]) if self.idle else 0.0
        elif self.random.random() < disturbed:
            self.disturb(at, event)

    def disturb(self, at: int, event: Event) -> None:
        if self.random.random() < 0.5:
            self.running[at] = None
            self.desks[at] = self.desks[at].restarted()
        elif not event.after:
            event.lost = self.random.choice(["request", "answer"])

    @property
    def idle(self) -> bool:
        """Whether no process is between two calls. Only then may time jump, because a jump suspends all others."""
        return not any(self.running)


@pytest.mark.long
@pytest.mark.parametrize("nodes", [2, 3])
@pytest.mark.parametrize("seed", seeds(quick=5, long=20, slow=200))
def test_interleaved_processes_create_one_issue(seed: int, nodes: int) -> None:
    race = Race(seed, nodes)
    for _ in range(120 * nodes):
        race.step(disturbed=0.05)
    for desk in [each.restarted() for each in race.desks]:
        desk.settle(3 * HOUR)
        is_filed(desk)
    checks.one_open_issue_per_root(race.github)


def orders(calls: list[int]) -> list[tuple[int, int]]:
    """All ways in which a second process can run in two parts between these calls of the first."""
    return [(first, second) for first in calls for second in calls if first <= second]


@pytest.mark.long
def test_second_process_between_any_two_calls_causes_no_duplicate() -> None:
    calls = calls_of(one_due())
    for first, second in orders([*range(len(calls) + 1)]):
        interleave(first, second, calls.index("CreateClaim") + 1)


def interleave(first: int, second: int, claim: int) -> None:
    """Bob runs up to his claim after Alice's call `first`, and finishes after her call `second`."""
    alice = one_due()
    bob = Desk(alice.github, "bob")
    bob.see()
    steps = bob.steps()

    def between(event: Event) -> None:
        if event.after and event.index == first:
            for _ in range(2 * claim):
                next(steps, None)
        if event.after and event.index == second:
            for _ in steps:
                pass

    alice.tick(between)
    for _ in steps:
        pass
    for desk in (alice, bob):
        desk.settle()
        assert is_filed(desk) == 1
    assert alice.github.calls.count("CreateIssue") == 1


def take_over_together():
    """Alice and Bob have waited for an abandoned claim. Bob takes it over just before Alice's request arrives."""
    alice = creation_lost(1, "request")
    bob = Desk(alice.github, "bob")
    bob.see()
    bob.tick()
    alice.world.now += 660

    def let_bob_go_first(event):
        if (
            isinstance(event.call, AdvanceClaim)
            and event.call.claim.state == "creating"
            and not event.after
        ):
            assert bob.file().reason is Reason.CREATED

    return alice.file(script=let_bob_go_first)


def test_only_the_comparison_keeps_two_processes_from_taking_over_one_claim(monkeypatch):
    assert take_over_together().reason is Reason.CLAIMED_BY_OTHER
    monkeypatch.setattr(VirtualGitHub, "_swap_claim", VirtualGitHub._set_claim)
    with pytest.raises(AssertionError, match="two open issues"):
        take_over_together()


def test_holder_that_records_late_does_not_overwrite_a_newer_claim():
    alice = one_due()
    bob = Desk(alice.github, "bob")
    bob.see()

    def suspended(event):
        if isinstance(event.call, CreateIssue) and event.after:
            alice.github.issues[1].deleted = True
            bob.file()
            bob.world.now += 660
            assert bob.file().number == 2

    assert alice.file(script=suspended).number == 2
    assert is_filed(alice) == is_filed(bob) == 2


def test_the_deadline_counts_from_before_the_claim_was_sent() -> None:
    desk = Desk(github())
    desk.see()
    order = list[str]()
    desk.tick(lambda event: None if event.after else order.append(type(event.call).__name__))
    assert order.index(Elapsed.__name__) < order.index(CreateClaim.__name__)


def test_a_refused_creation_releases_the_claim() -> None:
    alice = Desk(github())
    alice.see()

    def refused(event: Event) -> None:
        if not event.after and isinstance(event.call, CreateIssue):
            alice.github.faults.refused = 1.0
        if event.after and isinstance(event.call, CreateIssue):
            alice.github.faults.refused = 0.0

    assert alice.file(script=refused).reason is Reason.RATE_LIMITED
    assert alice.github.refs[name(1)][-1].state == "released"
    bob = Desk(alice.github, "bob")
    bob.see()
    assert bob.file().reason is Reason.CREATED


def test_process_reuses_its_claim_if_the_release_was_lost_and_nothing_was_sent() -> None:
    desk = Desk(github())
    desk.see()

    def refused(event: Event) -> None:
        if isinstance(event.call, CreateIssue):
            desk.github.faults.refused = float(not event.after)
        if isinstance(event.call, AdvanceClaim) and not event.after:
            event.lost = "request"

    assert desk.file(script=refused).reason is Reason.RATE_LIMITED
    assert desk.github.refs[name(1)][-1].state == "creating"
    assert desk.file().reason is Reason.CREATED
