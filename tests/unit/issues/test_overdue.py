"""An error that has reached its threshold gets its issue, although the node was off when its run was due."""

import pytest

from aggregator.base.rule import Rule
from aggregator.base.times import DAY, HOUR
from aggregator.issues.due.overdue import CATCHING_UP, Overdue
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame, encode
from aggregator.state import kinds
from tests.unit.desk import Desk, github
from tests.unit.factories import name


def start(desk, stored):
    desk.overdue = Overdue(desk.known, stored, DAY, desk.world.now)
    return desk


def stop_after(hours_ago, **more):
    """The error occurs so many hours before 18:00. The last run is a minute before its last occurrence."""
    desk = start(Desk(github()), 0.0)
    evening = (desk.world.now // DAY + 4) * DAY + 18 * HOUR
    for hours in hours_ago:
        desk.world.now = evening - hours * HOUR - 60
        desk.tick()
        desk.world.now += 60
        desk.see(count=1, **more)
    assert not desk.github.issues
    return desk


def restart(desk, after):
    desk.world.now += after
    return start(desk.restarted(), desk.overdue.judged_until)


@pytest.mark.parametrize("off", [3 * HOUR, 3 * DAY, 20 * DAY])
@pytest.mark.parametrize(
    ("hours_ago", "is_filed"),
    [
        ((0.02, 0.01, 0), True),
        ((23, 22, 0), True),
        ((40, 22, 9, 0), True),
        ((1, 0), False),
        ((50, 25, 0), False),
        ((40, 26, 1, 0), False),
    ],
)
def test_three_occurrences_in_a_day_get_an_issue_after_a_stop(hours_ago, off, is_filed):
    desk = restart(stop_after(hours_ago), off)
    desk.tick()
    assert bool(desk.issue_of()) is is_filed


def test_node_that_has_stored_no_time_judges_its_newest_errors():
    desk = stop_after((2, 1, 0))
    desk.world.now += 3 * DAY
    start(desk.restarted(), 0.0).tick()
    assert desk.issue_of()


def test_machine_that_was_suspended_needs_no_restart():
    desk = stop_after((2, 1, 0))
    desk.world.now += 3 * DAY
    desk.tick()
    assert desk.issue_of()


def test_counts_from_before_the_stop_may_arrive_after_the_first_run_and_a_further_restart():
    desk = stop_after((1, 0))
    evening = desk.world.now
    desk = restart(desk, DAY - HOUR / 2)
    desk.tick()
    desk = restart(desk, 60)
    desk.world.now, now = evening, desk.world.now
    desk.see(count=1)
    desk.world.now = now + CATCHING_UP / 2
    desk.tick()
    assert desk.issue_of()


def test_lower_threshold_does_not_wake_errors_that_a_run_has_judged():
    desk = stop_after((1, 0))
    desk.world.now += 60
    desk.tick()
    desk = restart(desk, 3 * DAY)
    desk.policy = type(desk.policy)(repository=desk.policy.repository, threshold=2)
    desk.tick()
    assert not desk.github.issues


@pytest.mark.parametrize("order", ["mute", "forget", "no issue", "threshold"])
def test_orders_and_rules_also_hold_after_a_stop(order):
    desk = stop_after((2, 1, 0), service="shop")
    rules = {
        "no issue": Rule(service="shop", no_issue=True),
        "threshold": Rule(service="shop", threshold=4),
    }
    if order in rules:
        desk.rule(*kinds.RULE.change("1", value=rules[order]))
    else:
        desk.rule(order, name(1), {"until": "forever"} if order == "mute" else int(desk.world.now) + 1)
    restart(desk, 3 * DAY).tick()
    assert not desk.github.issues


def test_error_of_a_browser_extension_gets_no_issue_after_a_stop(monkeypatch):
    desk = stop_after((2, 1, 0))
    raised = ExceptionInfo("TypeError", frames=[Frame("scan", file="moz-extension://27d1/a.js")])
    sample = encode(ErrorRecord(message="no coupon", exceptions=[raised]))
    monkeypatch.setattr(desk.known.ledger.archive, "sample", lambda _: sample)
    restart(desk, 3 * DAY).tick()
    assert not desk.github.issues
