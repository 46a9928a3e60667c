"""The words of a person for the coding agent. They are read from GitHub when a round begins.

The agent follows them, so they must be that person's own: no quotation, nothing that a reader cannot see, nothing that
an app has sent or another account has edited.
"""

import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from aggregator.base.text import truncate
from aggregator.github.calls import Call, ReadRights, Steps, ask, try_ask
from aggregator.pulls.calls import ListReviews, Review
from aggregator.redact import redact_public
from aggregator.state.conversation import RoundRequest

WORDS_BYTES = 16_000  # of one request
MOST_REMARKS = 100  # of one review
_CODE = re.compile(r"(?ms)^ {0,3}(```|~~~).*?(?:^ {0,3}\1|\Z)")
_COMMAND = re.compile(r"(?i)\A[\s\ufeff]*/fix(?!\S)")
_FENCE = re.compile(r" {0,3}(`{3,}(?!.*`)|~{3,})")
_QUOTED = re.compile(r"\s*(?:(?:[-*+]|\d{1,9}[.)])\s+){0,9}>")
_MARKUP = re.compile(r"(?i)(`[^`]+`|<!--|-->|<blockquote\b|</blockquote>)")
# A reply by e-mail has the earlier message below such a line.
_MAIL = re.compile(r"On .{5,200} wrote:|-+ ?Original Message ?-+|From: .{0,200}@.*")


class Remark(NamedTuple):
    """A comment, the text of a review, or one of its inline comments."""

    node_id: str
    body: str
    place: str = ""  # `cart.py:12`
    is_edited: bool = False  # as far as its dates show
    by_app: bool = False  # in the name of the person


class Words(NamedTuple):
    author: str
    text: str


class ReadRemark(Call[Remark], frozen=True):
    """A comment of an issue or a pull request. Raises `Rejected` if it was deleted."""

    repository: str
    number: int
    id: int


class ReadEditors(Call[dict[str, set[str]] | None], frozen=True):
    """The logins of all who have edited each text. None: the server does not say."""

    repository: str
    node_ids: tuple[str, ...]


def has_command(review: Review) -> bool:
    """A review often begins with a remark, so any line counts, unless it is quoted or code."""
    for each in (review, *review.comments):
        lines = _CODE.sub("", own_words(each.body)).splitlines()
        if _COMMAND.match(each.body) or any(
            _COMMAND.match(line) for line in lines if line.startswith("/")
        ):
            return True
    return False


def own_words(body: str) -> str:
    """The text without the command, quotations and hidden parts. Code stays as it is."""
    kept, fence, ends = list[str](), "", list[str]()
    for line in re.split(r"\r\n?|\n", _COMMAND.sub("", body)):
        if fence:
            kept.append(line)
            fence = "" if line.strip().startswith(fence) else fence
        elif not ends and (found := _FENCE.match(line)):
            kept.append(line)
            fence = found[1]
        elif _MAIL.fullmatch(line.strip()):
            break
        elif ends or not _QUOTED.match(line):
            kept.append(_drop_markup(line, ends))
    return "\n".join(kept).strip()


def _drop_markup(line: str, ends: list[str]) -> str:
    """`ends`: the closing tags that are due, which this updates."""
    kept = list[str]()
    for part in _MARKUP.split(line):
        if end := {"<!--": "-->", "<blockquote": "</blockquote>"}.get(part.lower()):
            ends.append(end)
        elif not ends:
            kept.append(part)
        elif part.lower() == ends[-1]:
            ends.pop()
    return "".join(kept)


def read_words(repository: str, requests: Iterable[RoundRequest]) -> Steps[list[Words]]:
    """A request that was deleted or dismissed has none, nor has a person who has lost write access."""
    found, seen = list[Words](), set[Remark]()
    for request in requests:
        remarks = yield from _read_remarks(repository, request)
        remarks = [each for each in remarks if each not in seen and own_words(each.body)][:MOST_REMARKS]
        seen.update(remarks)
        if not remarks or not (yield from ask(ReadRights(repository, request.author, fresh=True))).write:
            continue
        editors = yield from ask(ReadEditors(repository, tuple(each.node_id for each in remarks)))
        parts = [
            (f"About {each.place}:\n" if each.place else "") + own_words(each.body)
            for each in remarks
            if _is_own(each, request.author, editors)
        ]
        if parts:
            text = redact_public(truncate("\n\n".join(parts), 2 * WORDS_BYTES))
            found.append(Words(request.author, truncate(text, WORDS_BYTES)))
    return found


def _is_own(remark: Remark, author: str, editors: dict[str, set[str]] | None) -> bool:
    if remark.by_app:
        return False
    return not remark.is_edited if editors is None else editors.get(remark.node_id, set()) <= {author}


def _read_remarks(repository: str, request: RoundRequest) -> Steps[list[Remark]]:
    reviews = list[Review]()
    if request.is_review or request.carried:
        listed = yield from try_ask(ListReviews(repository, request.pull))
        reviews = [each for each in listed or () if each.state != "DISMISSED"]
    if request.is_review:
        return _find_remarks(reviews, request)
    remark = yield from try_ask(ReadRemark(repository, request.number, request.id))
    return (
        [remark, *_list_inline(each for each in reviews if each.id in request.carried)] if remark else []
    )


def _find_remarks(reviews: Sequence[Review], request: RoundRequest) -> list[Remark]:
    """The person's single comments on the same commit belong to a review, even if they come a moment later."""
    review = next((each for each in reviews if each.id == request.id), None)
    if review is None:
        return []
    kin = (review.author, review.commit, "COMMENTED")
    others = [
        each
        for each in reviews
        if each is not review
        and (each.id in request.carried or (each.author, each.commit, each.state) == kin)
    ]
    return [Remark(review.node_id, review.body), *_list_inline([review, *others])]


def _list_inline(reviews: Iterable[Review]) -> list[Remark]:
    return [
        Remark(each.node_id, each.body, f"{each.path}:{each.line}" if each.line else each.path)
        for review in reviews
        for each in review.comments
    ]
