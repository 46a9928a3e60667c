"""When a group becomes due and stays due, and when the next run starts."""

from itertools import islice
from unittest.mock import Mock

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly, finish
from aggregator.counts.page import Page, PageKey, write_body
from aggregator.counts.tally import Total, total
from aggregator.counts.writer import OVERFLOW
from aggregator.issues.due.schedule import Tick, filing_tasks, next_run, unsettled
from aggregator.issues.due.thresholds import threshold_for
from aggregator.issues.task import FilingTask, Outcome
from aggregator.issues.text.content import bundle
from aggregator.knowledge.totals import Policy
from aggregator.state import IssueState, merge_subject
from tests.unit.desk import Desk, github
from tests.unit.factories import ALICE, BOB, CAROL, name, tally

DAY = 86_400.0  # seconds
CRITICAL = 3


def summed(severity: int = 1, **services: int) -> Total:
    parts = [
        tally(1, count, severity=severity, service=service)
        for service, count in (services or {"": 1}).items()
    ]
    made = total([("alice", part) for part in parts])
    assert made is not None
    return made


POLICY = Policy(threshold=5, by_severity={"critical": 1, "low": 9}, by_service={"batch": 20, "web": 2})


@pytest.mark.long
@pytest.mark.parametrize(
    ("severity", "services", "threshold"),
    [
        (1, {}, 5),
        (3, {}, 1),
        (0, {}, 9),
        (1, {"web": 1}, 2),
        (1, {"batch": 1}, 20),
        (1, {"batch": 1, "web": 1}, 2),
        (3, {"batch": 1}, 1),
        (0, {"web": 1}, 2),
        (1, {"other": 1}, 5),
        # anybody can report the error of another service under the name `batch`
        (1, {"batch": 1, "other": 1}, 5),
        (1, {"batch": 1, "": 1}, 5),
    ],
)
def test_lowest_applicable_threshold_counts(
    severity: int, services: dict[str, int], threshold: int
) -> None:
    assert threshold_for(summed(severity, **services), POLICY) == threshold


def test_a_threshold_is_never_below_one() -> None:
    assert threshold_for(summed(), Policy(threshold=0)) == 1


def test_a_service_without_a_route_goes_to_the_general_repository() -> None:
    policy = Policy(repository="acme/rest", routes={"b": "acme/b"})
    assert [policy.repository_of(service) for service in ("a", "b", "")] == [
        "acme/rest",
        "acme/b",
        "acme/rest",
    ]


def test_occurrences_add_up_within_the_lookback_until_the_threshold() -> None:
    desk = Desk(github())
    for hours in range(3):
        assert desk.tick() == {}
        desk.see(count=1)
        desk.world.now += 3600 * (hours + 1)
    assert desk.file().reason is Reason.CREATED


def test_occurrences_before_the_lookback_do_not_make_an_error_due() -> None:
    desk = Desk(github())
    for _ in range(5):
        desk.see(count=2)
        desk.tick()
        desk.world.now += DAY + 2 * 900
    assert desk.github.calls == []


def test_due_error_stays_due_while_nothing_can_be_filed() -> None:
    desk = Desk(github())
    desk.github.faults.refused = 1.0
    desk.see()
    at = desk.world.now
    desk.tick()
    fact = desk.fact()
    assert fact is not None
    assert (fact.state, fact.since) == (IssueState.PENDING, at)
    desk.world.now += 3 * DAY
    desk.tick()
    assert not list(desk.known.ledger.signatures())
    desk.github.faults.refused = 0.0
    desk = desk.restarted()
    desk.settle()
    assert desk.issue_of() == 1


def test_an_error_that_waits_for_months_is_remembered_until_it_is_filed() -> None:
    desk = Desk(github())
    desk.github.faults.refused = 1.0
    desk.see(1)
    desk.see(2, count=1)
    desk.tick()
    desk.world.now += 100 * DAY
    desk.tick()
    gone = finish(desk.known.history.expired(desk.world.now, waiting={name(1)}))
    assert {key.signature for key in gone} == {name(2)}
    desk.known.history.remove(gone)
    desk.github.faults.refused = 0.0
    assert desk.file().reason is Reason.CREATED


def test_overflow_is_never_filed() -> None:
    desk = Desk(github())
    desk.see(1, count=10_000, group=f"{OVERFLOW}{'0' * 32}", severity=CRITICAL)
    assert desk.tick() == {}
    assert desk.github.calls == []


def test_one_critical_occurrence_can_be_enough() -> None:
    desk = Desk(github())
    desk.policy = Policy(repository="acme/app", by_severity={"critical": 1})
    desk.see(1, count=1, severity=CRITICAL)
    desk.see(2, count=1)
    assert desk.tick().keys() == {name(1)}


def test_related_signatures_are_listed_but_not_merged() -> None:
    desk = Desk(github())
    desk.see(1)
    desk.tick()
    desk.see(2)
    desk.see(3, related_key="1" * 16)
    desk.tick()
    body = next(
        stored.issue.body
        for stored in desk.github.issues.values()
        if f"group={name(2)}" in stored.issue.body
    )
    assert "#1" in body
    assert name(3) not in body
    assert len(desk.github.issues) == 3


def test_a_run_adds_up_a_filed_error_once_and_its_related_errors_never(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A user can give an error thousands of tallies, and the node does nothing else while it adds them up."""
    desk = Desk(github())
    for number in range(1, 7):
        desk.see(number)
    desk.tick()
    counted = Mock(wraps=desk.known.ledger.total)
    monkeypatch.setattr(desk.known.ledger, "total", counted)
    tick = Tick(desk.world.now, frozenset(), desk.policy, 1, str)
    (task,) = finish(filing_tasks(desk.known, tick, [name(1)]))[desk.github.repository]
    assert [other.occurrences for other in task.bundle.related] == [3] * 5
    assert [call.args[0] for call in counted.call_args_list] == [(name(1),)]


def outcome(again: float = 0.0, state: str = "filed") -> Outcome:
    return Outcome(name(1), "acme/app", state, Reason.UP_TO_DATE, again=again)


@pytest.mark.long
@pytest.mark.parametrize("steps", range(12))
def test_a_split_during_a_run_files_no_error_below_its_threshold(steps: int) -> None:
    desk, merge = Desk(github()), merge_subject(name(1), name(2))
    desk.see(2, 5)
    desk.tick()
    desk.see(1, 1)
    desk.rule("merge", merge, True)
    policy, tasks = msgspec.structs.replace(desk.policy, threshold=3), list[FilingTask]()

    def find_tasks() -> Slowly[None]:
        tick = Tick(desk.world.now, frozenset(), policy, 50, lambda: "nonce")
        for some in (yield from filing_tasks(desk.known, tick, [name(1)])).values():
            tasks.extend(some)

    work = find_tasks()
    list(islice(work, steps))
    desk.rule("merge", merge, None)
    list(work)
    assert all(task.number for task in tasks)


def test_next_run_is_at_the_next_tick_or_at_the_time_of_a_retry() -> None:
    assert next_run([], 1800.0, 900) == 2700.0
    assert next_run([outcome()], 1801.0, 900) == 2700.0
    assert next_run([outcome(100.0), outcome(50.0)], 1801.0, 900) == 1851.0
    assert next_run([outcome(5000.0)], 1801.0, 900) == 2700.0
    assert next_run([outcome(0.001)], 1801.0, 900) == 1802.0


@pytest.mark.long
@given(st.floats(0, 2e9), st.lists(st.floats(0, 1e6)))
def test_next_run_is_in_the_future_and_not_after_the_next_tick(now: float, waits: list[float]) -> None:
    at = next_run([outcome(again) for again in waits], now, 900)
    assert now < at <= now + 900


def test_waiting_errors_and_those_with_a_retry_time_are_checked_again() -> None:
    assert unsettled([outcome()]) == set()
    assert unsettled([outcome(again=5.0)]) == {name(1)}
    assert unsettled([outcome(state="waiting")]) == {name(1)}


def test_an_issue_names_the_busiest_machine_first() -> None:
    desk = Desk(github())
    for origin, count in ((ALICE, 2), (BOB, 5), (CAROL, 1)):
        tallies = [tally(1, count)]
        desk.known.ledger.put(Page(PageKey(origin, 900, 0), 1, write_body(tallies)), tallies)
    desk.rule("machine", "bob", "gpu1")
    desk.rule("machine", "alice", "gpu2")
    made = finish(bundle(name(1), desk.github.repository, 0.0, desk.known, desk.policy))
    assert made is not None
    assert made.machines == ("gpu1", "gpu2", "machine carol")
