"""Decisions of operators, duplicates, and forged markers."""

import pytest

from aggregator.base.reason import Reason
from aggregator.github.markers import has_event, issue_marker
from aggregator.issues.text.issue_status import read_status
from aggregator.knowledge.totals import Policy
from aggregator.state import merge_subject
from tests.simulation.checks import KEY
from tests.unit.desk import Desk, Event, Killed, github, is_filed
from tests.unit.factories import name

OWN = ("error-aggregator",)
EDGE = merge_subject(name(1), name(2))
DAY = 86_400.0  # seconds


def fresh() -> Desk:
    return Desk(github())


def later(desk: Desk, seconds: float = 1000.0) -> None:
    desk.world.now += seconds


def open_numbers(desk: Desk) -> list[int]:
    return [issue.number for issue in desk.github.open_issues()]


def both_filed() -> Desk:
    desk = fresh()
    desk.see(1)
    desk.tick()
    desk.see(2)
    desk.tick()
    assert open_numbers(desk) == [1, 2]
    return desk


# Mute, drop and never.


def test_muted_error_is_filed_only_after_it_is_unmuted() -> None:
    desk = fresh()
    desk.rule("mute", name(1), {"until": "forever"})
    desk.see(count=100)
    assert desk.tick() == {}
    desk.rule("mute", name(1), None)
    assert desk.file().reason is Reason.CREATED


def test_a_pending_error_stays_pending_under_a_mute() -> None:
    desk = fresh()
    desk.see()
    desk.github.faults.refused = 1.0
    desk.tick()
    desk.rule("mute", name(1), {"until": "forever"})
    desk.github.faults.refused = 0.0
    later(desk, 2 * DAY)
    assert desk.tick() == {}
    desk.rule("mute", name(1), None)
    assert desk.file().reason is Reason.CREATED


def test_error_muted_until_a_rate_is_filed_above_that_rate() -> None:
    desk = fresh()
    desk.rule("mute", name(1), {"until": "rate", "count": 10})
    for _ in range(3):
        desk.see(count=9)
        assert desk.tick() == {}
        later(desk)
    desk.see(count=11)
    assert desk.file().reason is Reason.CREATED


def test_error_muted_until_a_release_is_filed_when_it_occurs_there() -> None:
    desk = fresh()
    desk.rule("mute", name(1), {"until": "release", "release": "2.0"})
    desk.see(release="1.9")
    assert desk.tick() == {}
    desk.see(release="2.0", count=1)
    assert desk.file().reason is Reason.CREATED


def test_mute_until_a_release_stays_over_when_the_next_release_comes() -> None:
    desk = fresh()
    desk.rule("mute", name(1), {"until": "release", "release": "2.0"})
    desk.see(release="2.0", count=1)
    assert desk.tick() == {}  # below the threshold
    later(desk, 2 * DAY)
    desk.see(release="2.1")
    assert desk.file().reason is Reason.CREATED


def test_error_muted_until_an_environment_is_filed_when_it_occurs_there() -> None:
    desk = fresh()
    desk.rule("mute", name(1), {"until": "environment", "environment": "production"})
    desk.see(environment="staging", count=100)
    assert desk.tick() == {}
    desk.see(environment="production", count=1)
    assert desk.file().reason is Reason.CREATED


def test_a_muted_issue_only_gets_a_note() -> None:
    desk = fresh()
    desk.see(count=9)
    desk.tick()
    later(desk, 4000)
    desk.rule("mute", name(1), {"until": "forever"})
    desk.see(count=1)
    assert desk.tick() == {}
    assert desk.github.calls.count("EditIssue") == 1
    assert desk.github.issues[1].issue.body.startswith("**Muted.**")
    assert " count=9 " in desk.github.issues[1].issue.body


def test_dropped_error_becomes_due_only_by_later_occurrences() -> None:
    desk = fresh()
    desk.github.faults.refused = 1.0
    desk.see(count=50)
    desk.tick()
    desk.rule("forget", name(1), int(desk.world.now))
    desk.github.faults.refused = 0.0
    assert desk.tick() == {}
    later(desk)
    desk.see(count=2)
    assert desk.tick() == {}
    desk.see(count=1)
    assert desk.file().reason is Reason.CREATED


def test_never_applies_until_it_is_withdrawn() -> None:
    desk = fresh()
    desk.rule("suppress", name(1), Reason.NOT_PLANNED.name)
    desk.see(count=100)
    assert desk.tick() == {}
    desk.rule("suppress", name(1), None)
    assert desk.file().reason is Reason.CREATED


def test_refiling_under_an_open_issue_ends_with_one_issue() -> None:
    desk = fresh()
    desk.github.on_change = lambda: None
    desk.see()
    desk.tick()
    desk.rule("generation", name(1), 1)
    desk.settle()
    later(desk)
    desk.see(count=1)
    desk.settle()
    assert open_numbers(desk) == [2]  # the issue that the claim names


def test_node_that_does_not_know_the_refiling_creates_no_issue() -> None:
    alice = fresh()
    alice.see()
    alice.tick()
    bob = Desk(alice.github, "bob", caps=alice.settings.caps)
    alice.github.close(1, "completed")
    alice.rule("generation", name(1), 1)
    alice.settle()
    bob.see()
    bob.settle()
    assert open_numbers(alice) == [2]
    assert alice.issue_of(generation=1) == 2


def test_node_that_does_not_know_the_refiling_completes_it_for_a_dead_one() -> None:
    alice = fresh()
    alice.see()
    alice.tick()
    alice.github.close(1, "completed")
    alice.rule("generation", name(1), 1)

    def killed(event: Event) -> None:
        if type(event.call).__name__ == "AdvanceClaim" and event.after:
            raise Killed

    with pytest.raises(Killed):
        alice.tick(killed)
    alice.github.issues[1].unlisted = True  # the list does not show the old issue
    bob = Desk(alice.github, "bob")
    bob.see()
    bob.settle()
    alice = alice.restarted()
    alice.settle()
    assert open_numbers(alice) == [2]
    assert alice.issue_of(generation=1) == bob.issue_of(generation=1) == 2


# Merge and split.


def test_errors_merged_before_filing_get_one_issue_with_their_total_count() -> None:
    desk = fresh()
    desk.rule("merge", EDGE, True)
    desk.see(1, count=2)
    desk.see(2, count=5)
    desk.settle()
    assert open_numbers(desk) == [1]
    status = read_status(desk.github.issues[1].issue.body)
    assert status is not None
    assert status.count == 7
    assert desk.issue_of(1) == 1


def test_merged_errors_stay_due_if_one_was_due_before() -> None:
    desk = fresh()
    desk.github.faults.refused = 1.0
    desk.see(2)
    desk.tick()
    later(desk, 2 * DAY)
    desk.tick()
    desk.rule("merge", EDGE, True)
    desk.github.faults.refused = 0.0
    desk.settle()
    assert open_numbers(desk) == [1]


@pytest.mark.parametrize(("first", "second"), [(1, 2), (2, 1)])
def test_error_merged_with_a_filed_one_gets_no_issue(first: int, second: int) -> None:
    desk = fresh()
    desk.see(first)
    desk.tick()
    desk.rule("merge", EDGE, True)
    later(desk, 4000)
    desk.see(second, count=50)
    assert desk.tick()[name(1)].reason is Reason.UPDATED
    assert open_numbers(desk) == [1]


@pytest.mark.parametrize("first", [1, 2])
def test_merging_two_filed_errors_closes_the_higher_issue_as_a_duplicate(first: int) -> None:
    desk = fresh()
    desk.see(first)
    desk.tick()
    desk.see(3 - first)
    desk.tick()
    desk.rule("merge", EDGE, True)
    later(desk)
    desk.tick()  # no error has occurred
    assert open_numbers(desk) == [1]
    assert desk.github.issues[2].duplicate_of == 1
    (comment,) = desk.github.issues[2].comments
    assert has_event(desk.settings.marker_key, comment.body, "duplicate-2-1")
    later(desk, 4000)
    desk.see(1, count=50)
    assert desk.file().reason is Reason.UPDATED
    assert open_numbers(desk) == [1]


def test_split_errors_have_their_own_issues_again() -> None:
    desk = both_filed()
    desk.rule("merge", EDGE, True)
    later(desk)
    desk.tick()
    desk.rule("merge", EDGE, None)
    later(desk)
    desk.see(1, count=1)
    desk.see(2, count=1)
    outcomes = desk.tick()
    assert outcomes[name(1)].reason is Reason.UP_TO_DATE
    assert outcomes[name(2)].reason is Reason.REOPENED
    assert open_numbers(desk) == [1, 2]
    later(desk)
    desk.tick()
    assert open_numbers(desk) == [1, 2]


def test_duplicate_that_a_person_marked_is_not_reopened_by_a_split() -> None:
    desk = both_filed()
    desk.github.close(2, "duplicate", duplicate_of=1)
    later(desk)
    desk.see(2, count=1)
    assert desk.file(2).reason is Reason.UP_TO_DATE
    assert open_numbers(desk) == [1]


def test_error_merged_before_filing_gets_its_own_issue_after_a_split() -> None:
    alice = fresh()
    alice.see(2)
    alice.tick()
    bob = Desk(alice.github, "bob")  # knows the merge, but not the issue
    bob.rule("merge", EDGE, True)
    bob.see(1)
    bob.see(2)
    assert bob.tick()[name(1)].number == 1
    assert (bob.issue_of(1), bob.issue_of(2)) == (0, 1)
    assert name(1) not in bob.github.refs
    bob.rule("merge", EDGE, None)
    bob.settle()
    assert (bob.issue_of(1), bob.issue_of(2)) == (2, 1)
    assert open_numbers(bob) == [1, 2]


# Routes.


def test_waiting_error_is_filed_in_the_current_repository_of_its_service() -> None:
    desk = fresh()
    desk.policy = Policy(routes={"web": "acme/typo"})
    desk.github.faults.refused = 1.0
    desk.see(service="web")
    desk.tick()
    desk.world.now += 3 * 86_400  # its counts have left the lookback
    desk.policy = Policy(routes={"web": "acme/app"}, repository="acme/other")
    desk.github.faults.refused = 0.0
    desk.settle()
    assert [outcome.repository for outcome in desk.last] == ["acme/app"]
    assert is_filed(desk) == 1


def test_error_without_a_route_becomes_due_when_it_gets_one() -> None:
    desk = fresh()
    desk.policy = Policy()
    desk.see()
    assert desk.tick() == {}
    desk.policy = Policy(repository="acme/app")
    desk = desk.restarted()  # a reload checks everything again
    assert desk.file().reason is Reason.CREATED


# Duplicates.


def double(desk: Desk, number: int = 1, generation: int = 0) -> int:
    """Create a second issue of ours about one group, as a frozen filer would."""
    desk.github.on_change = lambda: None
    body = issue_marker(KEY, "acme/app", name(number), generation)
    return desk.github.report_by_hand("again", body, "aggregator[bot]", OWN)


@pytest.mark.parametrize("generation", [0, 1])
def test_duplicate_with_the_same_marker_is_closed_even_if_nothing_is_due(generation: int) -> None:
    desk = fresh()
    desk.see()
    desk.tick()
    second = double(desk, generation=generation)
    third = double(desk)
    desk.tick()
    assert open_numbers(desk) == [1]
    assert [desk.github.issues[n].duplicate_of for n in (second, third)] == [1, 1]
    assert [len(desk.github.issues[n].comments) for n in (second, third)] == [1, 1]


@pytest.mark.parametrize("state", ["closed", "deleted"])
def test_duplicate_of_a_deleted_issue_stays_open(state: str) -> None:
    desk = fresh()
    desk.see()
    desk.tick()
    double(desk)

    def gone(event: Event) -> None:
        if event.after and type(event.call).__name__ == "ListIssues" and state == "closed":
            desk.github.close(1, "completed")
        if event.after and type(event.call).__name__ == "ListIssues" and state == "deleted":
            desk.github.issues[1].deleted = True

    desk.tick(gone)
    assert open_numbers(desk) == [2]


def test_locked_duplicate_is_closed_without_a_comment() -> None:
    desk = fresh()
    desk.see()
    desk.tick()
    desk.github.locked.add(double(desk))
    desk.see(2)
    assert desk.file(2).reason is Reason.CREATED
    assert open_numbers(desk) == [1, 3]


@pytest.mark.parametrize("key", [b"x" * 32, b""])
def test_issue_with_a_forged_marker_is_ignored(key: bytes) -> None:
    desk = fresh()
    desk.github.on_change = lambda: None
    body = issue_marker(key, "acme/app", name(1), 0)
    desk.github.report_by_hand("a trap", body, "stranger", OWN)
    desk.see()
    assert desk.file().reason is Reason.CREATED
    assert desk.issue_of() == 2
    later(desk)
    desk.tick()
    assert open_numbers(desk) == [1, 2]


def test_two_nodes_close_the_same_duplicate() -> None:
    alice = fresh()
    alice.see()
    alice.tick()
    bob = Desk(alice.github, "bob", alice.known)
    double(alice)
    steps = bob.steps()
    for _ in range(5):
        next(steps)
    alice.tick()
    for _ in steps:
        pass
    assert open_numbers(alice) == [1]
