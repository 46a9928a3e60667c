"""Reads the comment "Duplicate of #12", and the filer's own comments that accompany its closings.

GitHub documents "Duplicate of #12" as a way to mark a duplicate. The comment does not set the reason of the closing, so
GitHub still says "completed" or "not planned".
"""

import re
from collections.abc import Sequence
from typing import NamedTuple

from aggregator.github.calls import (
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
from aggregator.github.markers import read_own_event
from aggregator.issues.task import FilingSettings

LATEST = 3_600  # A comment still counts this many seconds after the closing.

_WORDS = re.compile(
    r"[\s\ufeff]*dup(?:licate)?\s+of\s+<?(\S{0,300}?)([0-9]{1,9})/?(?:#issue[\w-]+)?>?\.?\s*",
    re.IGNORECASE,
)
# The filer comments with one of these events just before it closes an issue. For `resolve`, it comments afterwards.
_BEFORE_CLOSING = re.compile(r"(?:duplicate|quiet|ci|job)-[0-9]")
_AFTER_CLOSING = "order-"


class Discussion(NamedTuple):
    """The comments and events that may explain the closing of an issue."""

    stating: Sequence[tuple[Comment, int]]  # Each comment calls the issue a duplicate of this number.
    closing: Sequence[Comment]  # The filer wrote each of these comments when it closed the issue.
    events: Sequence[IssueEvent]


def read_discussion(issue: Issue, settings: FilingSettings) -> Steps[Discussion]:
    """This costs at most two requests, and none for an issue without comments."""
    listed = (yield from try_ask(ListComments(issue.repository, issue.number))) if issue.comments else ()
    comments = listed or ()
    stating = [
        (comment, number)
        for comment in comments
        if (number := _read_number(comment, issue.repository, settings)) not in (0, issue.number)
        and comment.at <= issue.closed_at + LATEST
    ]
    closing = [each for each in comments if _accompanies_closing(each, issue, settings)]
    events = (
        (yield from try_ask(ReadTimeline(issue.repository, issue.number))) if stating or closing else ()
    )
    return Discussion(stating, closing, events or ())


def _read_number(comment: Comment, repository: str, settings: FilingSettings) -> int:
    """GitHub shows `acme/shop#12` and the issue's address as `#12`. An issue of another repository gives 0."""
    found = _WORDS.fullmatch(comment.body)
    prefixes = ("#", f"{repository}#", f"{settings.url_of(repository)}/issues/")
    return int(found[2]) if found and found[1].lower() in map(str.lower, prefixes) else 0


def _accompanies_closing(comment: Comment, issue: Issue, settings: FilingSettings) -> bool:
    if issue.closed_by not in (settings.login, issue.author, comment.author):
        return False
    event = read_own_event(settings.marker_key, comment.body)
    if event.startswith(_AFTER_CLOSING):
        return comment.at >= issue.closed_at
    return bool(_BEFORE_CLOSING.match(event))


def is_closed_by_filer(discussion: Discussion) -> bool:
    """The fleet may use the account of a person, so the closer's login alone does not tell."""
    return any(not _is_followed_by(each, discussion, "reopened") for each in discussion.closing)


def find_stated_original(issue: Issue, discussion: Discussion) -> Steps[int]:
    """The number in the last comment that calls this closed issue a duplicate. It is 0 if no comment counts."""
    for comment, number in reversed(discussion.stating):
        if _is_followed_by(comment, discussion, "reopened", "unmarked_as_duplicate"):
            return 0
        if (yield from _may_mark(issue, comment.author)):
            return number
    return 0


def _is_followed_by(comment: Comment, discussion: Discussion, *kinds: str) -> bool:
    """GitHub's times have whole seconds, so the ids break a tie."""
    events = (each for each in discussion.events if each.kind in kinds)
    return any((each.at, each.id) >= (comment.at, comment.id) for each in events)


def _may_mark(issue: Issue, login: str) -> Steps[bool]:
    """A deleted account has an empty login, so it must not pass for a closer whose account is also gone."""
    if login and login == issue.closed_by:
        return True
    return (yield from ask(ReadRights(issue.repository, login))).triage
