"""After a lost answer, an issue that the list lacks is found by its number."""

import pytest

from aggregator.base.reason import Reason
from aggregator.counts.tally import total
from aggregator.github.calls import CreateIssue, Issue, ListNewer, ReadIssue, Rights
from aggregator.github.claims import Claim
from aggregator.github.failures import Rejected
from aggregator.github.markers import issue_marker
from aggregator.issues.creating.create import find_newer
from aggregator.issues.task import FilingSettings, FilingTask
from aggregator.issues.text.content import Bundle
from aggregator.issues.triage.comments import (
    Command,
    NewComment,
    NewComments,
    Position,
    mute,
    obey_comments,
)
from aggregator.state import SharedState
from tests.unit.desk import Desk, github, is_filed
from tests.unit.factories import name, tally

SETTINGS = FilingSettings(node="alice", login="bot", marker_key=b"k" * 32, missing_in_a_row=3)
SUM = total([("alice", tally())])
assert SUM is not None
BUNDLE = Bundle(name(1), frozenset({name(1)}), "acme/shop", 0, 1.0, SUM)
HEAD = Claim(
    repository="acme/shop",
    group=name(1),
    nonce="n",
    node="bob",
    login="bot",
    attempt=1,
    state="creating",
    floor=10,
    at=1.0,
)


def test_a_deleted_issue_counts_as_a_number_that_existed() -> None:
    steps = find_newer(FilingTask(BUNDLE, 1.0, "n"), SETTINGS, HEAD)
    asked = [next(steps), steps.send(()), steps.throw(Rejected(Reason.GONE))]
    asked += steps  # None is returned for each: the number does not exist
    assert asked == [
        ListNewer("acme/shop", 10),
        *(ReadIssue("acme/shop", number) for number in (11, 12, 13, 14)),
    ]


@pytest.mark.parametrize(
    "refusal",
    [
        Rejected(Reason.ISSUES_OFF),
        Rejected(Reason.FORBIDDEN, "403 Resource protected by organization SAML enforcement."),
    ],
)
def test_search_ends_if_github_refuses_every_number(refusal) -> None:
    steps = find_newer(FilingTask(BUNDLE, 1.0, "n"), SETTINGS, HEAD)
    next(steps)
    steps.send(())
    with pytest.raises(Rejected):
        steps.throw(refusal)


def lose_creation(hidden_pulls, lost):
    desk = Desk(github())
    for _ in range(hidden_pulls):
        desk.github.open_hidden_pull("somebody")
    desk.see()

    def lose(event):
        if isinstance(event.call, CreateIssue):
            event.lost = lost

    desk.tick(lose)
    desk.world.now += 660
    return desk


def test_unlisted_issue_is_found_behind_hidden_pull_requests():
    desk = lose_creation(99, "answer")
    desk.github.issues[100].unlisted = True
    assert desk.file().number == is_filed(desk) == 100


@pytest.mark.parametrize(("lost", "reason"), [("request", Reason.CREATED), ("answer", Reason.FOUND)])
def test_list_is_trusted_after_100_hidden_pull_requests(lost, reason):
    desk = lose_creation(300, lost)
    assert desk.file().reason is reason
    assert is_filed(desk) == 301
    assert desk.github.calls.count("ReadIssue") <= 100


def test_nothing_is_created_if_the_list_of_newer_issues_is_refused():
    desk = lose_creation(1, "request")

    def refuse(event):
        is_refused = isinstance(event.call, ListNewer) and not event.after
        desk.github.trouble = Rejected(Reason.FORBIDDEN) if is_refused else None

    assert desk.file(script=refuse).reason is Reason.FORBIDDEN
    assert desk.github.open_issues() == []


def test_error_is_filed_again_if_a_hidden_pull_request_has_its_number_in_a_recreated_repository():
    desk = Desk(github())
    desk.see()
    desk.tick()
    desk.github.remake()
    desk.github.issues[1].hidden = True
    desk.github.hidden_pulls.add(1)
    desk.see(count=1)
    desk.settle()
    assert desk.issue_of(generation=1) == 4


def test_command_in_a_hidden_pull_request_is_skipped():
    command, position = Command(mute, reaches_pull=lambda _: True), Position()
    steps = obey_comments("acme/shop", position, SharedState(), SETTINGS, 1.0, {"fix": command})
    next(steps)
    steps.send(NewComments((NewComment(5, 7, "alice", "/fix", on_pull=True),), "etag"))
    assert steps.send(Rights(True, True)) == ReadIssue("acme/shop", 7)
    with pytest.raises(StopIteration):
        steps.throw(Rejected(Reason.FORBIDDEN))
    assert position.after == 5


def test_numbers_that_a_stranger_used_for_discussions_do_not_hide_the_issue() -> None:
    ours = Issue(
        repository="acme/shop",
        number=99,
        title="It breaks",
        body=issue_marker(SETTINGS.marker_key, "acme/shop", name(1), 0),
        open=True,
        state_reason="",
        labels=(),
        author="bot",
        author_association="NONE",
        created_at=2.0,
        closed_at=0.0,
    )
    steps = find_newer(FilingTask(BUNDLE, 1.0, "n"), SETTINGS, HEAD)
    next(steps)
    with pytest.raises(StopIteration) as ended:
        steps.send((ours,))
    assert ended.value.value.issue == ours
