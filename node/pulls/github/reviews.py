"""The reviews of a pull request."""

from collections.abc import Awaitable, Callable
from datetime import datetime
from typing import Any

import msgspec

from aggregator.github.calls import Call
from aggregator.pulls.calls import InlineComment, ListChecks, ListReviews, ReadConflict, Review
from node.github.issues import WireAuthor
from node.github.repository import Session
from node.pulls.github.checks import list_checks
from node.pulls.github.conditional import poll_list
from node.pulls.github.pulls import read_conflict

BODY_CHARS = 8_000  # of a review or comment that are kept


class WireReview(msgspec.Struct, frozen=True):
    id: int
    state: str
    node_id: str = ""
    user: WireAuthor | None = None  # None: the account was deleted
    body: str | None = None
    commit_id: str | None = None
    submitted_at: datetime | None = None


class WireInlineComment(msgspec.Struct, frozen=True):
    node_id: str = ""
    path: str = ""
    body: str | None = None
    user: WireAuthor | None = None
    pull_request_review_id: int | None = None
    line: int | None = None  # None: a later commit has changed that line
    original_line: int | None = None


async def list_reviews(session: Session, call: ListReviews) -> tuple[Review, ...]:
    repository = await session.readable(call.repository)
    url = f"{repository.url}/pulls/{call.number}"
    reviews = await poll_list(session, f"{url}/reviews", {}, _read_reviews)
    comments = dict[tuple[int, str], list[InlineComment]]()
    if call.with_comments and reviews:
        for review, comment in await poll_list(session, f"{url}/comments", {}, _read_comments):
            comments.setdefault(review, []).append(comment)
    return tuple(
        each._replace(comments=tuple(comments.get((each.id, each.author), ())))
        for each in sorted(reviews, key=lambda each: (each.at, each.id))
        if each.state != "PENDING"
    )


def _read_reviews(text: str) -> list[Review]:
    return [_review_of(wire) for wire in msgspec.json.decode(text, type=list[WireReview])]


def _review_of(wire: WireReview) -> Review:
    author = wire.user or WireAuthor()
    return Review(
        id=wire.id,
        node_id=wire.node_id,
        author=author.login,
        state=wire.state,
        body=(wire.body or "")[:BODY_CHARS],
        commit=wire.commit_id or "",
        at=wire.submitted_at.timestamp() if wire.submitted_at else 0.0,
        is_app=author.type == "Bot" or author.login.endswith("[bot]"),
    )


def _read_comments(text: str) -> list[tuple[tuple[int, str], InlineComment]]:
    """Each with the id of its review, and its author."""
    return [
        (
            (wire.pull_request_review_id or 0, wire.user.login if wire.user else ""),
            InlineComment(
                wire.path,
                wire.line or wire.original_line or 0,
                (wire.body or "")[:BODY_CHARS],
                wire.node_id,
            ),
        )
        for wire in msgspec.json.decode(text, type=list[WireInlineComment])
    ]


HANDLERS: dict[type[Call[Any]], Callable[[Session, Any], Awaitable[Any]]] = {
    ListChecks: list_checks,
    ListReviews: list_reviews,
    ReadConflict: read_conflict,
}
