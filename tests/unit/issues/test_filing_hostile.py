"""The shared state names a wrong issue. The error must still get its own."""

import msgspec
import pytest

from aggregator.base.reason import Reason
from aggregator.github.calls import CreateIssue
from aggregator.issues.listing import read_own_issue
from aggregator.state import Fact, FactKey, IssueState, merge_subject
from tests.unit.desk import Desk, Event, github
from tests.unit.factories import name

GAP = 120.0  # seconds between two checks before a group is filed again


def state_issue(desk: Desk, number: int, of: int = 1) -> None:
    """Claim in the shared state that error `of` is filed as issue `number`."""
    desk.known.shared.put_fact(
        FactKey(desk.github.repository, name(of)), Fact(IssueState.FILED, 1.0, number)
    )
    desk.known.shared.mark_changed(name(of))


def ours(desk: Desk) -> list[int]:
    return sorted(
        issue.number for issue in desk.github.open_issues() if read_own_issue(desk.settings, issue)
    )


def without_label(desk: Desk, number: int) -> None:
    stored = desk.github.stored(desk.github.repository, number)
    assert stored is not None
    stored.issue = msgspec.structs.replace(stored.issue, labels=())


def two_that_are_one(reason: str) -> Desk:
    """Issue 1 is open without its label, and issue 2 is closed. An operator merges their errors, which occur again."""
    desk = Desk(github())
    for number in (1, 2):
        desk.see(number)
        desk.settle()
    without_label(desk, 1)
    desk.github.close(2, reason)
    desk.rule("merge", merge_subject(name(1), name(2)), True)
    desk.world.now += 7_200
    desk.see(1, 50)
    desk.tick()
    return desk


def issues_about(desk: Desk, number: int = 1) -> list[int]:
    return [i.number for i in desk.github.open_issues() if name(number) in i.body]


@pytest.mark.parametrize("pending_before", [False, True])
def test_a_due_error_is_filed_although_the_shared_state_names_a_missing_issue(
    pending_before: bool,
) -> None:
    desk = Desk(github())
    if pending_before:
        desk.see()
        desk.github.faults.refused = 1.0
        desk.tick()
        desk.github.faults.refused = 0.0
    state_issue(desk, 4711)
    if not pending_before:
        desk.see()
    began = desk.world.now
    assert desk.file().reason is Reason.UNCONFIRMED
    desk.settle()
    assert len(issues_about(desk)) == 1
    assert desk.world.now - began < GAP + 60
    assert desk.known.shared.value("suppress", name(1)) is None


def test_two_merged_bugs_without_labels_keep_the_lowest_open_issue() -> None:
    for closed, expected in (((), 2), ((3,), 2), ((2, 3), 2)):
        desk = Desk(github())
        desk.github.report_by_hand("A question", "How do I install it?", "somebody")
        for number in (2, 1):  # so the first group has the higher number
            desk.see(number)
            desk.settle()
        desk.rule("merge", merge_subject(name(1), name(2)), True)
        for number in (2, 3):
            without_label(desk, number)
        for number in closed:
            desk.github.close(number, "completed")
        state_issue(desk, 1)
        desk.see(1, 50)
        assert desk.tick()[name(1)].number == expected


@pytest.mark.parametrize("named", [True, False])
def test_issue_that_was_transferred_out_of_reach_affects_no_other(named: bool) -> None:
    desk = Desk(github())
    theirs = desk.github.report_by_hand("A question", "How do I install it?", "somebody")
    desk.see(1)
    desk.settle()
    (first,) = issues_about(desk)
    gone = first if named else theirs
    desk.github.out_of_sight.add(gone)
    desk.world.now += 7_200.0
    if not named:
        state_issue(desk, theirs)  # a member claims that this is the issue
    else:
        without_label(desk, first)
    desk.see(1, 500)
    desk.see(2)
    outcomes = desk.tick()
    assert outcomes[name(2)].reason is Reason.CREATED
    assert outcomes[name(1)].reason is (Reason.TRANSFERRED if named else Reason.UPDATED)


def test_issue_of_a_person_in_the_shared_state_gets_no_comment_and_hides_nothing() -> None:
    desk = Desk(github())
    theirs = desk.github.report_by_hand("A question", "How do I install it?", "somebody")
    state_issue(desk, theirs)
    desk.see()
    desk.settle()
    stored = desk.github.stored(desk.github.repository, theirs)
    assert stored is not None
    assert stored.comments == []
    assert [number for number in issues_about(desk) if number != theirs] != []


def test_issue_of_another_error_is_not_used() -> None:
    desk = Desk(github())
    desk.see(1)
    desk.settle()
    (first,) = issues_about(desk, 1)
    state_issue(desk, first, of=2)
    desk.see(2)
    desk.settle()
    assert len(issues_about(desk, 2)) == 1
    assert issues_about(desk, 1) == [first]


def test_lower_number_in_the_shared_state_does_not_hide_the_real_issue() -> None:
    desk = Desk(github())
    theirs = desk.github.report_by_hand("A question", "How do I install it?", "somebody")
    desk.see()
    desk.settle()
    (ours,) = issues_about(desk)
    assert ours > theirs
    state_issue(desk, theirs)
    desk.world.now += 7_200.0
    desk.see(count=1_000)
    outcome = desk.file()
    assert (outcome.reason, outcome.number) == (Reason.UPDATED, ours)
    assert issues_about(desk) == [ours]


def test_a_new_issue_of_another_node_is_found_by_its_number_although_no_list_shows_it() -> None:
    alice = Desk(github(list_lag=3600.0))
    alice.see()
    alice.tick()
    (filed,) = issues_about(alice)
    bob = Desk(alice.github, "bob")
    bob.see()
    state_issue(bob, filed)
    assert (bob.file().number, issues_about(bob)) == (filed, [filed])


def test_issue_without_its_label_stays_the_only_issue_of_merged_errors() -> None:
    desk = two_that_are_one("completed")
    for count in (500, 0):
        desk.world.now += 7_200
        if count:
            desk.see(1, count)
        desk.tick()
    assert ours(desk) == [1]


def test_closed_duplicate_does_not_affect_an_open_issue_without_its_label() -> None:
    assert two_that_are_one("not_planned").known.shared.value("suppress", name(1)) is None


def test_unlisted_issue_is_found_after_a_lost_answer_despite_a_wrong_shared_state() -> None:
    desk = Desk(github())
    desk.github.drops_labels = True

    def lose(event: Event) -> None:
        if isinstance(event.call, CreateIssue) and not event.after:
            event.lost = "answer"

    desk.see()
    assert desk.file(script=lose).reason is Reason.OUTCOME_UNKNOWN
    state_issue(desk, 4711)
    for _ in range(40):
        desk.wait()
        desk.tick()
    assert len(ours(desk)) == 1


# A member assigns an occurrence of a filed error to another group.


def test_wrong_group_from_a_member_causes_no_second_issue() -> None:
    alice = Desk(github())
    alice.see(1, 50)
    alice.settle()

    mallory = Desk(alice.github, "mallory", alice.known)
    mallory.see(1, 1, group="m1-0")
    assert alice.known.ledger.groups_with([name(1)]) == {name(1)}
    alice.tick()
    again = alice.restarted()
    again.settle()
    assert issues_about(again) == ours(again) == [1]
