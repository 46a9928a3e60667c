"""Errors that cannot be filed now wait with a reason. They are filed in order of severity, and none is forgotten."""

from collections.abc import Callable
from typing import Any

import msgspec
import pytest

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly
from aggregator.github.calls import CreateClaim, CreateIssue
from aggregator.github.failures import Failure, NotSent, Rejected
from aggregator.issues.due.schedule import filing_tasks
from aggregator.issues.task import Caps, FilingTask
from aggregator.knowledge.totals import Policy
from tests.simulation import checks
from tests.unit.desk import LOCAL, Desk, Event, github, is_filed
from tests.unit.factories import name

HOUR, DAY = 3600.0, 86_400.0  # seconds


def busy(errors: int, caps: Caps | None = None, **changes: Any) -> Desk:
    desk = Desk(github(), **changes)
    if caps:
        desk.settings = msgspec.structs.replace(desk.settings, caps=caps)
    for number in range(1, errors + 1):
        desk.see(number)
    return desk


def created(desk: Desk) -> int:
    return len(desk.github.issues)


@pytest.mark.long
def test_errors_that_are_not_critical_get_15_issues_per_hour_and_38_per_day() -> None:
    desk = busy(60)
    outcomes = desk.tick()
    assert created(desk) == 15
    # a run can create at most 50
    assert sum(each.reason is Reason.CAP_REACHED for each in outcomes.values()) == 35
    desk.wait()
    desk.tick()
    assert created(desk) == 15
    desk.settle(2 * DAY)
    assert created(desk) == 60
    checks.caps_are_respected(desk.github, 15, 38)
    for number in range(1, 61):
        is_filed(desk, number)


def test_an_error_that_waits_under_the_cap_costs_no_request() -> None:
    desk = busy(5, Caps(1, 1))
    desk.tick()
    before = len(desk.github.calls)
    desk.wait()
    desk.tick()
    assert desk.github.calls[before:] == ["ListIssues"]


def test_cap_includes_issues_of_the_whole_fleet() -> None:
    alice = busy(3, Caps(3, 3))
    alice.tick()
    bob = Desk(alice.github, "bob", caps=Caps(3, 3))
    bob.see(9)
    assert bob.file(9).reason is Reason.CAP_REACHED


def test_cap_includes_issues_that_the_list_does_not_show_yet() -> None:
    desk = busy(3, Caps(2, 50))
    desk.github.faults.list_lag = 480.0
    desk.tick()
    desk.tick()
    assert created(desk) == 2


def test_issues_of_strangers_with_our_label_and_marker_do_not_use_up_the_cap() -> None:
    alice = busy(1, Caps(2, 2))
    alice.tick()
    copied = alice.github.issues[1].issue
    for _ in range(300):
        alice.github.report_by_hand(copied.title, copied.body, "stranger", copied.labels)
    alice.see(2)
    before = len(alice.github.calls)
    assert alice.file(2).reason is Reason.CREATED
    assert len(alice.github.calls) - before == 5  # list, highest number, claim, create, record


def given(
    monkeypatch: pytest.MonkeyPatch, change: Callable[[list[FilingTask]], list[FilingTask]]
) -> None:
    """Let the desks file the cases of a tick, after `change` has modified them."""

    def changed(*arguments: Any) -> Slowly[dict[str, list[FilingTask]]]:
        made = yield from filing_tasks(*arguments)
        return {repository: change(some) for repository, some in made.items()}

    monkeypatch.setattr("aggregator.issues.due.schedule.filing_tasks", changed)


@pytest.mark.parametrize(
    ("caps", "ordinary", "most"),
    [(Caps(), 15, 20), (Caps(99, 10), 8, 10), (Caps(4, 50), 3, 4), (Caps(3, 50), 3, 3)],
)
@pytest.mark.long
def test_a_quarter_of_each_cap_is_kept_for_critical_errors(caps: Caps, ordinary: int, most: int) -> None:
    desk = busy(60, caps)
    desk.tick()
    assert created(desk) == ordinary
    for number in range(100, 110):
        desk.see(number, severity=3, user=number)
    desk.tick()
    assert created(desk) == most
    assert sum(bool(desk.issue_of(number)) for number in range(100, 110)) == most - ordinary


def test_cases_are_filed_in_the_order_in_which_they_are_given(monkeypatch: pytest.MonkeyPatch) -> None:
    given(monkeypatch, lambda some: some[::-1])
    outcomes = busy(3).tick()
    assert [outcomes[name(number)].number for number in (1, 2, 3)] == [3, 2, 1]


def test_the_cap_is_counted_on_githubs_clock() -> None:
    alice = busy(2, Caps(1, 50))
    alice.tick()
    bob = Desk(alice.github, "bob", caps=Caps(1, 50))
    bob.see(9)
    bob.ahead = 2 * HOUR  # by its own clock, alice's new issue is two hours old
    assert bob.file(9).reason is Reason.CAP_REACHED


def test_an_unknown_outcome_counts_towards_the_cap() -> None:
    desk = busy(2, Caps(1, 50))

    def lost(event: Event) -> None:
        if not event.after and isinstance(event.call, CreateIssue):
            event.lost = "request"

    outcomes = desk.tick(lost)
    assert [each.reason for each in outcomes.values()] == [Reason.OUTCOME_UNKNOWN, Reason.CAP_REACHED]


def test_unknown_outcome_is_resolved_even_if_the_cap_is_reached() -> None:
    desk = busy(1, Caps(1, 1))
    desk.github.faults.list_lag = DAY

    def lost(event: Event) -> None:
        if not event.after and isinstance(event.call, CreateIssue):
            event.lost = "answer"

    desk.tick(lost)
    desk.settle()
    assert desk.issue_of() == created(desk) == 1


@pytest.mark.long
def test_most_severe_errors_are_filed_first_then_the_oldest() -> None:
    desk = Desk(github(), caps=Caps(1, 50))
    for number, severity in ((1, 1), (2, 1), (3, 3), (4, 2)):
        desk.see(number, severity=severity)
        desk.tick()
        desk.world.now += 60
    desk.see(5, severity=3)
    desk.settle(DAY)
    order = [stored.issue.body for _, stored in sorted(desk.github.issues.items())]
    assert [next(n for n in range(1, 6) if name(n) in body) for body in order] == [1, 3, 5, 4, 2]


def test_backlog_of_one_repository_does_not_delay_another() -> None:
    desk = Desk(github(), caps=Caps(2, 2))
    desk.policy = Policy(repository="acme/full", routes={"web": "acme/app"})
    for number in range(1, 9):
        desk.see(number, severity=3)
    desk.see(9, severity=0, service="web")
    desk.tick()
    repositories = [each.repository for each in desk.last]
    assert sorted(repositories) == ["acme/app", "acme/full", "acme/full"]


# GitHub refuses requests.

TROUBLE = [
    NotSent(Reason.RATE_LIMITED, "API rate limit exceeded", 77.0),
    NotSent(Reason.GITHUB_AWAY, "connection refused"),
    NotSent(Reason.BAD_CREDENTIALS, "Bad credentials"),
    Rejected(Reason.REPOSITORY_MISSING, "Not Found"),
    Rejected(Reason.FORBIDDEN, "Resource not accessible by personal access token"),
    Rejected(Reason.ISSUES_OFF, "Issues are disabled for this repo"),
]


def last_call_to_github() -> int:
    """The index of this call in a tick that files three errors without a problem."""
    asked = list[int]()
    busy(3).tick(lambda event: None if isinstance(event.call, LOCAL) else asked.append(event.index))
    return asked[-1]


@pytest.mark.parametrize("trouble", TROUBLE, ids=lambda failure: failure.reason.name)
@pytest.mark.long
def test_failure_of_any_call_stops_the_run_and_is_shown_as_the_reason(trouble: Failure) -> None:
    for index in range(0, last_call_to_github(), 2):
        desk = busy(3)

        def strikes(event: Event, index: int = index, desk: Desk = desk) -> None:
            if event.index == index and event.after:
                desk.github.trouble = trouble

        desk.github.trouble = trouble if index == 0 else None
        outcomes = desk.tick(strikes)
        reasons = {each.reason for each in outcomes.values()}
        assert reasons <= {trouble.reason, Reason.CREATED}
        assert trouble.reason in reasons
        struck = len(desk.github.calls)
        desk.world.now += HOUR
        desk.restarted().tick()
        assert len(desk.github.calls) <= struck + 1
        desk.github.trouble = None
        desk.settle(2 * HOUR)
        for number in (1, 2, 3):
            is_filed(desk, number)


def test_node_waits_exactly_as_long_as_github_asks() -> None:
    desk = busy(2)
    desk.github.trouble = NotSent(Reason.RATE_LIMITED, "secondary rate limit", 77.0)
    outcomes = desk.tick()
    assert {(each.state, each.again) for each in outcomes.values()} == {("waiting", 77.0)}
    before = desk.world.now
    desk.wait()
    assert desk.world.now - before == 77.0


def test_errors_behind_rejected_ones_do_not_blame_the_limit() -> None:
    desk = Desk(github(), caps=Caps(2, 2))
    for number in (1, 2, 3):
        desk.see(number)
    desk.github.refuses_writes = Rejected(Reason.REJECTED, "422 Validation Failed")
    assert len(desk.tick()) == 2
    assert [each.reason for each in desk.schedule.outcomes.values()] == [Reason.REJECTED] * 3


def test_public_repository_is_only_read_unless_it_is_allowed() -> None:
    desk = busy(2)
    desk.github.refuses_writes = Rejected(Reason.REPOSITORY_PUBLIC, "allow it by name")
    outcomes = desk.tick()
    assert {(each.state, each.reason) for each in outcomes.values()} == {
        ("refused", Reason.REPOSITORY_PUBLIC)
    }
    assert desk.github.refs == {}
    desk.github.refuses_writes = None
    desk.settle()
    assert created(desk) == 2


def test_rejected_issue_is_retried_at_the_next_tick_and_delays_no_other() -> None:
    desk = busy(2)

    def rejects(event: Event) -> None:
        ours = isinstance(event.call, CreateIssue) and name(1) in event.call.body
        desk.github.refuses_writes = (
            Rejected(Reason.REJECTED, "422") if ours and not event.after else None
        )

    outcomes = desk.tick(rejects)
    assert [each.reason for each in outcomes.values()] == [Reason.REJECTED, Reason.CREATED]
    assert desk.github.refs[name(1)][-1].state == "released"
    desk.wait()
    desk.tick()
    is_filed(desk, 1)


@pytest.mark.long
def test_three_days_without_a_valid_token_lose_no_error() -> None:
    desk = busy(3)
    desk.github.trouble = NotSent(Reason.BAD_CREDENTIALS, "Bad credentials")
    for _ in range(3 * 96):
        desk.tick()
        desk.wait()
    assert not list(desk.known.ledger.signatures())
    desk = desk.restarted()
    desk.github.trouble = None
    desk.settle()
    for number in (1, 2, 3):
        is_filed(desk, number)


def test_errors_that_github_always_refuses_do_not_delay_others() -> None:
    desk = busy(3, Caps(1, 1))
    desk.github.unreadable |= {name(1), name(2)}
    for _ in range(3):
        desk.tick()
        desk.wait()
    is_filed(desk, 3)


def test_claim_that_github_refuses_does_not_exist() -> None:
    desk = busy(1)

    def refused(event: Event) -> None:
        claims = isinstance(event.call, CreateClaim) and not event.after
        desk.github.refuses_writes = (
            Rejected(Reason.CLAIM_REFUSED, "422 rule violation") if claims else None
        )

    assert desk.file(script=refused).reason is Reason.CLAIM_REFUSED
    assert created(desk) == 0
    desk.settle()
    is_filed(desk)
