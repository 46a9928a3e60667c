"""Occurrences that have waited, on a light node or in a spool, are judged by their own time."""

import pytest

from aggregator.base.reason import Reason
from aggregator.base.times import DAY, HOUR
from tests.unit.desk import WINDOW, Desk, github
from tests.unit.factories import name


@pytest.fixture
def desk():
    return Desk(github())


def see_late(desk, at, count=1, **more):
    desk.see(count=count, first=at, last=at, **more)


def fix_after_an_outage(desk):
    """Release `old` has an issue. Returns the time of an outage, after which the issue was closed as fixed."""
    desk.see(release="old")
    desk.tick()
    desk.world.now += 5 * WINDOW
    outage = desk.world.now
    desk.world.now += 5 * HOUR
    desk.github.close(1, "completed")
    desk.tick()
    desk.world.now += 2 * DAY
    return outage


@pytest.mark.parametrize("release", ["", "old", "unheard"])
@pytest.mark.parametrize("is_late_first", [True, False])
def test_error_from_before_the_fix_reopens_nothing_beside_an_old_release(desk, release, is_late_first):
    outage = fix_after_an_outage(desk)
    for is_late in (is_late_first, not is_late_first):
        if is_late:
            see_late(desk, outage, release=release)
        else:
            desk.see(release="old")
    assert desk.file().reason is Reason.OLD_RELEASE


def test_release_that_failed_during_the_outage_is_old(desk):
    outage = fix_after_an_outage(desk)
    see_late(desk, outage, release="unheard")
    assert desk.file().reason is Reason.CLOSED_QUIET
    desk.see(release="unheard")
    assert desk.file().reason is Reason.OLD_RELEASE


def test_late_error_from_after_the_fix_reopens_its_issue(desk):
    outage = fix_after_an_outage(desk)
    see_late(desk, outage, release="old")
    see_late(desk, outage + DAY, release="new")
    assert desk.file().reason is Reason.REOPENED
    comment = desk.github.issues[1].comments[-1].body
    assert ("in release new" in comment, "release old" in comment) == (True, False)


def test_late_errors_do_not_end_a_mute_until_a_rate(desk):
    desk.rule("mute", name(1), {"until": "rate", "count": 10})
    see_late(desk, desk.world.now - 2 * DAY, 500)
    desk.see(count=10)
    assert desk.tick() == {}
    desk.see(count=1)
    assert desk.file().reason is Reason.CREATED


@pytest.mark.parametrize(("hours", "is_filed"), [(-5, False), (5, True)])
def test_forgotten_error_returns_only_for_late_errors_that_occurred_afterwards(desk, hours, is_filed):
    forgotten = int(desk.world.now)
    desk.rule("forget", name(1), forgotten)
    desk.world.now += 2 * DAY
    see_late(desk, forgotten + hours * HOUR, 3)
    desk.tick()
    assert bool(desk.issue_of()) is is_filed
