"""The record of running releases keeps a fixed issue closed, and explains a quiet issue."""

import pytest

from aggregator.releases.witnesses import with_report
from aggregator.state import kinds
from aggregator.state.runs import KEPT_RELEASES, RunReport, ServiceRuns
from tests.unit.desk import Desk, github

HOUR, DAY = 3_600, 86_400
EARLIER, UNFIXED, LATER = "7d01c3e", "b52f9a0", "f8e6d41"


def start(desk, release, environment="production"):
    desk.world.now += HOUR
    now = int(desk.world.now)
    runs = desk.known.shared.read(kinds.RUNS, environment) or ServiceRuns("shop", environment)
    report = RunReport("shop", environment, release, now, now, now, True)
    desk.rule(*kinds.RUNS.change(environment, value=with_report(runs, report, "machine", now)))
    desk.known.ledger.unsaved_releases.note("shop", release, now, now)


def is_open_after(desk, release):
    desk.see(release=release, service="shop")
    desk.tick()
    return bool(desk.github.open_issues())


def fix_after(deploys, unfixed=UNFIXED):
    desk = Desk(github())
    for environment, releases in deploys.items():
        for release in releases:
            start(desk, release, environment)
    assert is_open_after(desk, unfixed)
    desk.world.now += HOUR
    desk.github.close(1, "completed")
    desk.tick()
    desk.world.now += HOUR
    return desk


@pytest.mark.parametrize(
    ("deploys", "failing", "reopens"),
    [
        ({"production": [EARLIER, UNFIXED]}, EARLIER, False),
        ({"production": [EARLIER, UNFIXED]}, EARLIER + "a" * 33, False),
        ({"production": ["1234567", UNFIXED]}, "1234567", False),
        ({"production": [f"0.1.0+{EARLIER}", UNFIXED]}, f"0.1.0+{EARLIER}", False),
        ({"production": [UNFIXED, LATER]}, LATER, True),
        ({"production": [EARLIER, UNFIXED]}, LATER, True),
        ({"staging": [EARLIER, UNFIXED], "production": [EARLIER, UNFIXED]}, EARLIER, False),
        ({"staging": [LATER], "production": [UNFIXED, LATER]}, LATER, True),
        ({}, EARLIER, True),
    ],
)
def test_a_commit_that_started_before_an_unfixed_release_does_not_reopen(deploys, failing, reopens):
    assert is_open_after(fix_after(deploys), failing) == reopens


@pytest.mark.parametrize("higher", ["2.5.0", f"2.5.0+{LATER}"])
def test_a_higher_version_reopens_although_it_started_first(higher):
    assert is_open_after(fix_after({"production": [higher, "2.4.1"]}, "2.4.1"), higher)


def test_an_earlier_commit_is_excused_for_seven_days_however_many_deploys_follow():
    desk = fix_after({"production": [EARLIER, UNFIXED]})
    for number in range(KEPT_RELEASES):
        start(desk, f"c{number:06}")
    assert not desk.known.shared.read(kinds.RUNS, "production").find(UNFIXED)
    assert not is_open_after(desk, EARLIER)
    desk.world.now += 7 * DAY
    assert is_open_after(desk, EARLIER)


@pytest.mark.parametrize("is_nightly", [False, True])
def test_the_closing_comment_says_if_the_service_no_longer_runs(is_nightly):
    desk = Desk(github())
    desk.world.now = 1_800_000_000.0
    start(desk, "1.0")
    assert is_open_after(desk, "1.0")
    for days in (30, 7):
        desk.world.now += days * DAY
        if is_nightly:
            start(desk, "1.0")
        desk.world.now += DAY
        desk.tick()
    [comment] = desk.github.issues[1].comments
    stopped = (
        "The service shop no longer runs, so the bug may still exist. "
        "The last run that the fleet saw was on 15 January 2027."
    )
    assert "no longer" not in comment.body if is_nightly else stopped in comment.body
