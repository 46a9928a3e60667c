"""Errors that begin together with one cause share one issue, for as long as the outage lasts."""

import pytest

from aggregator.base.reason import Reason
from aggregator.base.steps import finish
from aggregator.github.markers import read_issue_marker
from aggregator.issues.due.verdict import judge
from aggregator.knowledge.totals import Policy, find_issue
from aggregator.state import merge_subject
from aggregator.state.outages import cover_of, members_of, outage_of
from tests.simulation.checks import KEY
from tests.unit.desk import Desk, github
from tests.unit.factories import name

MINUTE, HOUR, DAY = 60, 3_600, 86_400
CAUSE = "db" * 8
OUTAGE = f"c1-{CAUSE}"


def strike(desk, numbers, after=0, **changes):
    """After so many seconds, these errors occur with the cause, and a tick follows."""
    desk.world.now += after
    for number in numbers:
        desk.see(number, **{"cause": CAUSE, **changes})
    return desk.tick()


def open_groups(desk):
    return sorted(read_issue_marker(KEY, each.body)[0] for each in desk.github.open_issues())


@pytest.fixture
def desk():
    return Desk(github())


def test_thirty_callers_get_one_issue_and_an_unrelated_bug_does_not_wait(desk):
    desk.see(99, cause="aa" * 8)
    strike(desk, range(30))
    assert open_groups(desk) == sorted(desk.github.refs) == [OUTAGE, name(99)]
    assert len(members_of(desk.known.shared, OUTAGE)) == 30
    number = find_issue(name(7), desk.github.repository, desk.known.shared)
    assert desk.github.issues[number].issue.body.startswith("**90 times")


@pytest.mark.long
def test_four_errors_get_their_own_issues_and_keep_them(desk):
    strike(desk, range(4))
    strike(desk, range(8), MINUTE, count=1)
    assert open_groups(desk) == [name(n) for n in range(4)]
    strike(desk, range(9), MINUTE, count=1)
    assert open_groups(desk) == [OUTAGE, *(name(n) for n in range(4))]
    assert set(members_of(desk.known.shared, OUTAGE)) == {name(n) for n in range(4, 9)}


@pytest.mark.parametrize(("gap", "issues"), [(225, [OUTAGE]), (226, [])])
def test_errors_must_occur_within_a_quarter_of_an_hour_wherever_windows_begin(desk, gap, issues):
    for number in range(5):
        strike(desk, [number], gap, count=1)
    assert open_groups(desk) == issues


@pytest.mark.parametrize(
    "decision",
    [("mute", name(0), {"until": "forever"}), ("merge", merge_subject(name(0), name(1)), True)],
)
def test_muted_error_does_not_count_and_merged_errors_count_once(desk, decision):
    desk.rule(*decision)
    strike(desk, range(5), count=1)
    assert open_groups(desk) == []


def test_later_error_joins(desk):
    strike(desk, range(5))
    strike(desk, [5], 40 * MINUTE)
    assert open_groups(desk) == [OUTAGE]
    assert outage_of(desk.known.shared, name(5)) == OUTAGE


def test_outage_ends_when_fewer_than_half_occur_and_the_rest_must_reach_their_threshold_again(desk):
    strike(desk, range(6))
    strike(desk, range(3), 61 * MINUTE)
    assert not cover_of(desk.known.shared, name(0)).until
    strike(desk, range(2), 61 * MINUTE)
    assert cover_of(desk.known.shared, name(0)).until
    strike(desk, range(2), 15 * MINUTE, count=2)
    assert open_groups(desk) == [OUTAGE]
    strike(desk, [1], 15 * MINUTE, count=1)
    assert open_groups(desk) == [OUTAGE, name(1)]


@pytest.mark.long
@pytest.mark.parametrize("pause", [HOUR, 3 * DAY])
def test_later_outage_reopens_the_issue_and_a_single_error_does_not(desk, pause):
    strike(desk, range(6))
    desk.github.close(1, "completed")
    strike(desk, [], 2 * HOUR)
    strike(desk, [0], pause, count=1)
    assert open_groups(desk) == []
    assert strike(desk, range(3, 9), HOUR)[OUTAGE].reason is Reason.REOPENED
    assert len(desk.github.issues) == 1


@pytest.mark.long
def test_every_later_outage_reopens_the_issue_whatever_the_release(desk):
    strike(desk, range(5), release="1.0")
    for _ in range(5):
        desk.github.close(1, "completed")
        strike(desk, [], 2 * HOUR)
        assert strike(desk, range(5), HOUR, release="1.0")[OUTAGE].reason is Reason.REOPENED


def test_error_whose_counts_arrive_after_the_end_is_covered(desk):
    began = desk.world.now
    strike(desk, range(5))
    strike(desk, [], 2 * HOUR)
    strike(desk, [5], first=began + 5, last=began + 9)
    assert open_groups(desk) == [OUTAGE]


def test_outage_stays_due_while_github_is_away_and_covers_errors_that_were_due_before(desk):
    desk.github.faults.refused = 1.0
    strike(desk, range(2))
    strike(desk, range(5), MINUTE)
    strike(desk, [], 3 * DAY)
    desk.github.faults.refused = 0.0
    desk.restarted().settle()
    assert open_groups(desk) == [OUTAGE]


def test_outage_is_due_in_the_repository_of_each_service(desk):
    desk.github.faults.refused = 1.0
    desk.policy = Policy(repository="acme/rest", routes={"api": "acme/api", "web": "acme/web"})
    strike(desk, range(3), service="api", count=1)
    strike(desk, range(3, 5), service="web")
    assert desk.schedule.due == {("acme/api", OUTAGE), ("acme/web", OUTAGE)}


def test_two_nodes_that_see_different_errors_create_one_issue(desk):
    strike(desk, range(5))
    assert strike(Desk(desk.github, "bob"), range(5, 10))[OUTAGE].number == 1
    assert len(desk.github.issues) == 1


@pytest.mark.parametrize(("kind", "value"), [("mute", {"until": "forever"}), ("forget", 2**37)])
def test_muted_or_forgotten_outage_gets_no_issue_and_neither_do_its_errors(desk, kind, value):
    desk.rule(kind, OUTAGE, value)
    strike(desk, range(5))
    assert open_groups(desk) == []
    assert finish(judge(name(0), desk.known, desk.policy))[0].reason is Reason.OUTAGE


def test_refiled_error_gets_an_issue_of_its_own(desk):
    strike(desk, range(5))
    desk.rule("generation", name(2), 1)
    desk.tick()
    assert open_groups(desk) == [OUTAGE, name(2)]
