"""The error occurs again while its issue exists. Each test covers one state of the issue."""

import itertools
from typing import Any

import pytest

from aggregator.base.reason import Reason
from aggregator.github.calls import Comment, EditIssue, ReadIssue
from aggregator.github.markers import event_marker, has_event
from aggregator.issues.text.issue_status import read_status
from tests.unit.desk import LOCAL, Desk, Event, Killed, github, is_filed
from tests.unit.factories import name

DAY = 86_400.0  # seconds


def filed(count: int = 3, **changes: Any) -> Desk:
    """A desk whose first error has issue 1, which is some minutes old."""
    desk = Desk(github(), **changes)
    desk.see(count=count)
    assert desk.file().reason is Reason.CREATED
    later(desk)
    return desk


def later(desk: Desk, seconds: float = 1000.0) -> None:
    desk.world.now += seconds


def body(desk: Desk, number: int = 1) -> str:
    return desk.github.issues[number].issue.body


def comments(desk: Desk, number: int = 1) -> list[str]:
    return [each.body for each in desk.github.issues[number].comments]


def count_in(desk: Desk, number: int = 1) -> int:
    status = read_status(body(desk, number))
    assert status is not None
    return status.count


# The issue is open.


def test_the_count_in_a_new_issue_is_exact() -> None:
    assert count_in(filed(count=7)) == 7


def test_an_open_issue_is_updated_when_its_count_gains_a_digit() -> None:
    desk = filed(count=3)
    later(desk, 3600)
    desk.see(count=6)
    assert desk.file().reason is Reason.UP_TO_DATE
    desk.see(count=1)
    assert desk.file().reason is Reason.UPDATED
    assert count_in(desk) == 10
    assert comments(desk) == []


def test_update_is_made_after_an_hour_even_if_the_error_has_stopped() -> None:
    desk = filed(count=9)
    desk.see(count=1)
    assert desk.file().reason is Reason.UP_TO_DATE
    while desk.changed:
        desk.wait()
        desk.tick()
    assert count_in(desk) == 10
    assert 3590 <= desk.world.now - desk.github.issues[1].issue.created_at < 3600 + 2 * 900


def test_current_issue_costs_only_the_request_for_the_list() -> None:
    desk = filed()
    before = len(desk.github.calls)
    desk.see(count=1)
    assert desk.file().reason is Reason.UP_TO_DATE
    assert desk.github.calls[before:] == ["ListIssues"]


def test_update_reads_the_issue_first_and_keeps_text_of_people() -> None:
    desk = filed(count=9)
    later(desk, 3600)
    desk.see(count=1)
    order = list[str]()

    def edited(event: Event) -> None:
        if not event.after and not isinstance(event.call, LOCAL):
            order.append(type(event.call).__name__)
        if not event.after and isinstance(event.call, ReadIssue):
            desk.github.edit(1, "Human words\n" + body(desk) + "\nmore words")

    desk.tick(edited)
    assert body(desk).startswith("Human words\n")
    assert body(desk).endswith("\nmore words")
    assert count_in(desk) == 10
    assert order[-2:] == [ReadIssue.__name__, EditIssue.__name__]


def test_removed_status_is_added_again_once() -> None:
    desk = filed()
    desk.github.edit(1, body(desk).split("<!-- error-aggregator-status")[0] + "rest")
    desk.see(count=1)
    assert desk.file().reason is Reason.UPDATED
    assert count_in(desk) == 4
    desk.see(count=1)
    assert desk.file().reason is Reason.UP_TO_DATE


def test_issue_without_space_for_the_status_is_not_updated_at_every_tick() -> None:
    desk = filed()
    desk.github.edit(1, body(desk).splitlines()[0] + "x" * 65_500)
    desk.see(count=1)
    assert desk.file().reason is Reason.UP_TO_DATE
    assert "EditIssue" not in desk.github.calls


def test_issue_without_marker_is_recognised_by_its_author() -> None:
    desk = filed(count=9)
    later(desk, 3600)
    desk.github.edit(1, "all rewritten")
    desk.see(count=1)
    assert desk.file().reason is Reason.UPDATED
    assert count_in(desk) == 10


def test_issue_of_another_fleet_with_the_same_bot_is_not_changed() -> None:
    theirs = filed(count=9, marker_key=b"x" * 32)
    ours = Desk(theirs.github, "bob")
    ours.see(count=100)
    assert ours.file().reason is Reason.OTHER_MARKER_KEY
    assert ours.issue_of() == 1
    assert count_in(theirs) == 9
    assert comments(ours) == []
    assert len(ours.github.issues) == 1


# The issue was closed as completed.


def closed_and_back(desk: Desk, state_reason: str = "completed", by: str = "maintainer") -> None:
    desk.github.close(1, state_reason, by)
    later(desk)
    desk.see(count=1)


def test_issue_is_reopened_with_one_comment_when_a_fixed_error_returns() -> None:
    desk = filed()
    closed_and_back(desk)
    assert desk.file().reason is Reason.REOPENED
    assert is_filed(desk) == 1
    assert len(comments(desk)) == 1
    status = read_status(body(desk))
    assert status is not None
    assert (status.reopened, status.count) == (1, 4)


@pytest.mark.parametrize("state_reason", ["completed", ""])
def test_an_error_within_the_grace_after_closing_does_not_reopen_the_issue(state_reason: str) -> None:
    desk = filed()
    desk.github.close(1, state_reason)
    later(desk, 899)
    desk.see(count=1)
    assert desk.file().reason is Reason.CLOSED_QUIET
    later(desk, 3)
    desk.see(count=1)
    assert desk.file().reason is Reason.REOPENED


def test_late_report_of_an_occurrence_before_the_closing_does_not_reopen_the_issue() -> None:
    desk = filed()
    at = desk.world.now
    desk.github.close(1, "completed")
    later(desk, 5000)
    desk.see(count=1, first=at, last=at)
    assert desk.file().reason is Reason.CLOSED_QUIET


def test_issue_stays_closed_after_the_flap_limit() -> None:
    desk = filed(flap_limit=2)
    for _ in range(2):
        closed_and_back(desk)
        assert desk.file().reason is Reason.REOPENED
    for _ in range(2):
        closed_and_back(desk)
        assert desk.file().reason is Reason.FLAPPING
        desk.see(count=1)
        assert desk.file().reason is Reason.FLAPPING
        assert not desk.github.issues[1].issue.open
    assert len(comments(desk)) == 2 + 2  # one for each time that it was closed


def test_each_comment_carries_the_marker_of_its_event() -> None:
    desk = filed(flap_limit=1)
    for kind in ("recurred", "flapping"):
        closed_and_back(desk)
        event = f"{kind}-1-{int(desk.github.issues[1].issue.closed_at)}"
        desk.file()
        assert has_event(desk.settings.marker_key, comments(desk)[-1], event)
        assert not has_event(desk.settings.marker_key, comments(desk)[-1], "other")


@pytest.mark.parametrize(("author", "total"), [("stranger", 2), ("other-node", 1)])
def test_marker_in_a_comment_counts_only_if_its_author_may_triage(author: str, total: int) -> None:
    desk = filed()
    desk.github.triagers.add("other-node")
    closed_and_back(desk)
    stored = desk.github.issues[1]
    marker = event_marker(desk.settings.marker_key, f"recurred-1-{int(stored.issue.closed_at)}")
    stored.comments.append(Comment(marker, author))
    assert desk.file().reason is Reason.REOPENED
    assert len(comments(desk)) == total


@pytest.mark.long
def test_issue_is_reopened_once_after_a_kill_at_any_call() -> None:
    for index, after in itertools.product(range(1, 13), (False, True)):
        desk = filed()
        closed_and_back(desk)

        def killed(event: Event, moment: tuple[int, bool] = (index, after)) -> None:
            if (event.index, event.after) == moment:
                raise Killed

        try:
            desk.tick(killed)
        except Killed:
            desk = desk.restarted()
        desk.settle()
        assert len(comments(desk)) == 1
        assert [i.number for i in desk.github.open_issues()] == [1]
        status = read_status(body(desk))
        assert status is not None
        assert status.reopened == 1


def test_regression_is_reported_after_a_failure_of_github_even_if_the_error_has_stopped() -> None:
    desk = filed()
    closed_and_back(desk)
    desk.github.faults.refused = 1.0
    assert desk.file().reason is Reason.RATE_LIMITED
    desk.github.faults.refused = 0.0
    desk.settle()
    assert desk.github.issues[1].issue.open


def test_a_locked_issue_is_reopened_without_a_comment() -> None:
    desk = filed()
    desk.github.locked.add(1)
    closed_and_back(desk)
    assert desk.file().reason is Reason.REOPENED
    assert comments(desk) == []


# The issue was closed as not planned.


def test_issue_closed_as_not_planned_by_a_writer_is_never_filed_again() -> None:
    desk = filed()
    closed_and_back(desk, "not_planned")
    assert desk.file().reason is Reason.NOT_PLANNED
    desk.see(count=1000)
    desk.tick()
    desk.restarted().settle()
    assert desk.github.open_issues() == []
    assert len(desk.github.issues) == 1


def test_issue_closed_as_not_planned_without_write_access_is_reopened() -> None:
    desk = filed()
    closed_and_back(desk, "not_planned", by="passer-by")
    assert desk.file().reason is Reason.REOPENED


def test_issue_closed_as_not_planned_by_a_deleted_account_is_reopened() -> None:
    desk = filed()
    closed_and_back(desk, "not_planned", by="")
    assert desk.file().reason is Reason.REOPENED


# The issue was closed as a duplicate.


def chain(desk: Desk, length: int) -> int:
    """Make issue 1 a duplicate of a person's issue over `length` steps, and return the last number."""
    number = 1
    for _ in range(length):
        following = desk.github.report_by_hand("something", "words", "maintainer")
        desk.github.close(number, "duplicate", duplicate_of=following)
        number = following
    later(desk)
    desk.see(count=1)
    return number


@pytest.mark.parametrize("length", [1, 5])
def test_duplicates_are_followed_over_five_steps(length: int) -> None:
    desk = filed()
    last = chain(desk, length)
    assert desk.file().reason is Reason.UP_TO_DATE
    assert comments(desk, last) == []


def test_duplicate_of_a_persons_issue_is_reopened_if_the_error_returns_after_that_one_was_closed() -> (
    None
):
    desk = filed()
    last = chain(desk, 1)
    desk.github.close(last, "completed")
    assert desk.file().reason is Reason.CLOSED_QUIET
    later(desk)
    desk.see(count=1)
    assert desk.file().reason is Reason.REOPENED
    assert [issue.number for issue in desk.github.open_issues()] == [1]


def test_stranger_cannot_keep_a_duplicate_closed_by_closing_the_original_again() -> None:
    desk = filed()
    last = chain(desk, 1)
    desk.github.close(last, "completed", by="stranger")
    assert desk.file().reason is Reason.REOPENED


def test_longer_chains_of_duplicates_need_a_person() -> None:
    desk = filed()
    chain(desk, 6)
    assert desk.file().reason is Reason.DUPLICATE_LOST


def test_circular_duplicates_need_a_person() -> None:
    desk = filed()
    other = desk.github.report_by_hand("something", "words", "maintainer")
    desk.github.close(1, "duplicate", duplicate_of=other)
    desk.github.close(other, "duplicate", duplicate_of=1)
    later(desk)
    desk.see(count=1)
    assert desk.file().reason is Reason.DUPLICATE_LOST


@pytest.mark.parametrize("how", ["deleted", "hidden", "unknown"])
def test_duplicate_of_a_missing_issue_is_reopened(how: str) -> None:
    desk = filed()
    last = chain(desk, 1)
    if how == "unknown":
        desk.github.issues[1].duplicate_of = 0
    else:
        setattr(desk.github.issues[last], how, True)
    assert desk.file().reason is Reason.REOPENED


def test_stranger_cannot_redirect_an_own_issue_that_a_maintainer_has_closed() -> None:
    """GitHub may still name the maintainer as the one who closed it."""
    desk = filed()
    first, second = (desk.github.report_by_hand("something", "words", "stranger") for _ in range(2))
    desk.github.close(1, "duplicate", duplicate_of=first)
    desk.github.close(first, "duplicate", duplicate_of=second)
    later(desk)
    desk.see(count=1)
    assert desk.file().reason is Reason.REOPENED


def test_duplicate_of_another_errors_issue_adds_to_its_counts() -> None:
    desk = filed()
    desk.see(2, count=5)
    desk.tick()
    desk.github.close(1, "duplicate", duplicate_of=2)
    later(desk, 5000)
    desk.see(count=1000)
    desk.settle()
    assert count_in(desk, 2) == 1008
    assert comments(desk, 2) == []


def test_duplicate_reopens_the_fixed_issue_of_another_error() -> None:
    desk = filed()
    desk.see(2, count=5)
    desk.tick()
    desk.github.close(1, "duplicate", duplicate_of=2)
    desk.github.close(2, "completed")
    later(desk)
    desk.see(count=1000)
    desk.settle()
    assert [(each.number, each.reason) for each in desk.last] == [(2, Reason.REOPENED)]
    assert count_in(desk, 2) == 1008


def test_duplicate_of_an_issue_in_a_foreign_repository_is_left_alone() -> None:
    desk = filed()
    last = chain(desk, 1)
    desk.github.transfer(last, "stranger/place", 7)
    assert desk.file().reason is Reason.UP_TO_DATE
    assert desk.github.elsewhere["stranger/place", 7].comments == []


# The issue was deleted or transferred.


def test_deleted_issue_is_only_filed_again_by_an_operator() -> None:
    desk = filed()
    desk.github.issues[1].deleted = True
    desk.see(count=1)
    assert desk.file().reason is Reason.GONE
    desk.see(count=100)
    desk.settle()
    assert len(desk.github.issues) == 1
    desk.rule("suppress", name(1), None)
    desk.rule("generation", name(1), 1)
    desk.settle()
    assert desk.issue_of(generation=1) == 2


def test_operator_can_refile_an_error_that_has_stopped() -> None:
    desk = filed()
    desk.github.issues[1].deleted = True
    desk.see(count=1)
    desk.tick()
    later(desk, 3 * DAY)
    desk.tick()
    desk.rule("suppress", name(1), None)
    desk.rule("generation", name(1), 1)
    desk.settle()
    assert desk.issue_of(generation=1) == 2


def test_missing_issue_counts_as_deleted_only_after_repeated_checks() -> None:
    desk = filed()
    desk.github.issues[1].hidden = True
    desk.see(count=1)
    assert desk.file().reason is Reason.MISSING
    desk.world.now += 60
    assert desk.file().reason is Reason.MISSING
    desk.github.issues[1].hidden = False
    desk.wait()
    assert desk.file().reason is Reason.UP_TO_DATE
    desk.github.issues[1].hidden = True
    desk.see(count=1)
    assert desk.file().reason is Reason.MISSING
    desk.wait()
    assert desk.file().reason is Reason.GONE


def test_transferred_issue_is_followed_to_a_repository_of_this_fleet() -> None:
    desk = filed(count=9, repositories=frozenset({"acme/other"}))
    desk.github.transfer(1, "acme/other", 7)
    later(desk, 3600)
    desk.see(count=1)
    assert desk.file().reason is Reason.UPDATED
    status = read_status(desk.github.elsewhere["acme/other", 7].issue.body)
    assert status is not None
    assert status.count == 10


def test_transferred_issue_in_a_foreign_repository_is_left_alone() -> None:
    desk = filed(count=9)
    desk.github.transfer(1, "stranger/place", 7)
    later(desk, 3600)
    desk.see(count=1)
    assert desk.file().reason is Reason.TRANSFERRED
    assert desk.github.calls.count("EditIssue") == 0


# The shared state and the claim.


def test_the_issue_of_another_node_is_found_and_updated_at_once() -> None:
    alice = filed()
    closed_and_back(alice)
    bob = Desk(alice.github, "bob")
    bob.see(count=3)
    assert bob.file().reason is Reason.REOPENED
    assert is_filed(bob) == 1


def test_filed_error_does_not_need_its_claim_any_longer() -> None:
    desk = filed()
    del desk.github.refs[name(1)]
    desk.see(count=1)
    assert desk.file().reason is Reason.UP_TO_DATE
    fresh = Desk(desk.github, "bob")
    fresh.see()
    fresh.settle()
    assert is_filed(fresh) == 1


def test_an_unlisted_issue_is_found_by_its_claim() -> None:
    alice = Desk(github(list_lag=DAY))
    alice.see()
    alice.tick()
    bob = Desk(alice.github, "bob")
    bob.see()
    bob.settle()
    assert bob.issue_of() == 1
    assert len(alice.github.issues) == 1


def test_unreadable_claim_is_refused_and_delays_no_other_error() -> None:
    desk = Desk(github())
    desk.github.unreadable.add(name(1))
    desk.see(1)
    desk.see(2)
    outcomes = desk.tick()
    assert outcomes[name(1)].reason is Reason.CLAIM_UNREADABLE
    assert outcomes[name(2)].reason is Reason.CREATED
    desk.github.unreadable.clear()
    desk.settle()
    is_filed(desk, 1)


def test_recreated_repository_gets_a_new_issue_when_the_error_returns() -> None:
    desk = filed()
    desk.github.remake()  # number 1 is now an issue of a person
    desk.see(count=1)
    assert desk.file().reason is Reason.UNCONFIRMED
    desk.settle()
    assert desk.issue_of(generation=1) == 4
    assert [stored.comments for stored in desk.github.issues.values()] == [[], [], [], []]


def test_an_unlisted_issue_whose_claim_is_read_late_is_not_filed_again() -> None:
    desk = filed()
    desk.github.issues[1].unlisted = True
    claims, desk.github.refs = desk.github.refs, {}
    desk.see(count=1)
    assert desk.file().reason is Reason.UP_TO_DATE
    desk.github.refs = claims
    desk.settle()
    assert desk.issue_of() == 1
    assert len(desk.github.issues) == 1
