"""After a lost answer, an issue that the list lacks is found by its number."""

import pytest

from aggregator.counts.tally import total
from aggregator.github import Claim, Issue, ListNewer, ReadIssue, Rejected, issue_marker
from aggregator.issues.creating.create import find_newer
from aggregator.issues.due.verdict import Bundle
from aggregator.issues.task import FilingSettings, FilingTask
from aggregator.reason import Reason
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


def test_search_ends_if_github_refuses_every_number() -> None:
    steps = find_newer(FilingTask(BUNDLE, 1.0, "n"), SETTINGS, HEAD)
    next(steps)
    steps.send(())
    with pytest.raises(Rejected):
        steps.throw(Rejected(Reason.FORBIDDEN))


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
