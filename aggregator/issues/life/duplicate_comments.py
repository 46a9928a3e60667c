"""Reads the comment "Duplicate of #12", which is GitHub's documented way to mark a duplicate.

That comment does not choose the reason of the closing, so GitHub still says "completed" or "not planned".
"""

import re

from aggregator.github import (
    Comment,
    Issue,
    IssueEvent,
    ListComments,
    ReadRights,
    ReadTimeline,
    Steps,
    ask,
    try_ask,
)

LATEST = 3_600  # A comment still counts this many seconds after the closing.

_WORDS = re.compile(r"[\s\ufeff]*dup(?:licate)?\s+of\s+#([0-9]{1,9})\.?\s*", re.IGNORECASE)
_CANCELLING = ("reopened", "unmarked_as_duplicate")


def find_stated_original(issue: Issue) -> Steps[int]:
    """The number in the last comment that calls this closed issue a duplicate. It is 0 if no comment counts."""
    comments = (
        (yield from try_ask(ListComments(issue.repository, issue.number))) if issue.comments else ()
    )
    stating = [
        (comment, number)
        for comment in comments or ()
        if (number := _read_number(comment)) not in (0, issue.number)
        and comment.at <= issue.closed_at + LATEST
    ]
    if not stating:
        return 0
    events = yield from try_ask(ReadTimeline(issue.repository, issue.number))
    for comment, number in reversed(stating):
        if any(_cancels(event, comment) for event in events or ()):
            return 0
        if (yield from _may_mark(issue, comment.author)):
            return number
    return 0


def _read_number(comment: Comment) -> int:
    found = _WORDS.fullmatch(comment.body)
    return int(found[1]) if found else 0


def _cancels(event: IssueEvent, comment: Comment) -> bool:
    """GitHub's times have whole seconds, so the ids break a tie."""
    return event.kind in _CANCELLING and (event.at, event.id) >= (comment.at, comment.id)


def _may_mark(issue: Issue, login: str) -> Steps[bool]:
    """A deleted account has an empty login, so it must not pass for a closer whose account is also gone."""
    if login and login == issue.closed_by:
        return True
    return (yield from ask(ReadRights(issue.repository, login))).triage
