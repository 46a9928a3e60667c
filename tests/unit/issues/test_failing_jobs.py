"""An error that ended its program counts a month, so a job that fails every night or week gets its issue."""

import pytest

from aggregator.base.reason import Reason
from aggregator.base.steps import finish
from tests.unit.desk import Desk, github
from tests.unit.factories import name

DAY = 86_400


def fail(desk, times, days, **changes):
    """Fail `times`, every so many days. Returns the number of issues after each failure."""
    issues = []
    for _ in range(times):
        desk.world.now += days * DAY + 60
        desk.tick()
        desk.known.history.remove(finish(desk.known.history.expired(desk.world.now)))
        desk.see(count=1, **{"ended": True, **changes})
        desk.tick()
        issues.append(len(desk.github.issues))
    return issues


@pytest.mark.parametrize("days", [1, 7, 14])
def test_job_gets_its_issue_after_the_third_failure(days):
    desk = Desk(github())
    assert fail(desk, 3, days) == [0, 0, 1]
    assert desk.github.issues[1].issue.body.startswith("**3 times in 30 days**")


def test_failures_before_the_last_month_do_not_count():
    assert fail(Desk(github()), 4, 17) == [0] * 4


def test_handled_error_counts_only_the_lookback():
    assert fail(Desk(github()), 6, 1, ended=False) == [0] * 6


def test_threshold_and_issue_count_only_since_the_last_forget():
    desk = Desk(github())
    fail(desk, 2, 1)
    desk.rule("forget", name(1), int(desk.world.now))
    assert fail(desk, 3, 1) == [0, 0, 1]
    assert desk.github.issues[1].issue.body.startswith("**3 times in 30 days**")


def test_forgotten_job_that_became_due_again_stays_due_while_github_is_away():
    desk = Desk(github(refused=1.0))
    desk.rule("forget", name(1), int(desk.world.now))
    fail(desk, 3, 7)
    desk.world.now += 3 * DAY
    desk.github.faults.refused = 0.0
    assert desk.file().reason is Reason.CREATED
