"""Makes patterns: from ten errors that differ in one word, or from an operator's text."""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence

from aggregator.counts.tally import clip
from aggregator.patterns.book import PatternBook, would_end_rule
from aggregator.patterns.index import StatementIndex
from aggregator.patterns.statement import Statement
from aggregator.rule import Rule
from aggregator.signature.title import make_title
from aggregator.signature.values import Q
from aggregator.state.patterns import TEXT_CHARS, VALUE_CHARS, VALUES, Pattern

ERRORS = 10  # from which a pattern is learned
TEXT_BYTES = 3_000  # with the type; other nodes refuse a decision of more than 4,096
# Decisions are never deleted, so learning stops at so many patterns.
LEARNED = 1_000
LEARNED_FOR_SERVICE = 200


def learn(
    statement: Statement,
    index: StatementIndex,
    is_free: Callable[[Statement], bool],
    now: float,
    rules: Sequence[Rule] = (),
) -> tuple[Pattern, list[Statement]] | None:
    """The pattern that a statement of the index completes, and its members. `is_free`: whether an error may join."""
    if not statement.is_learnable or index.count(statement.scope) < ERRORS or not is_free(statement):
        return None
    for text, alike in index.find_alike(statement, ERRORS):
        if len(text) > TEXT_CHARS or len(f"{statement.type}{text}".encode()) > TEXT_BYTES:
            continue
        members = {value: each for value, each in alike.items() if is_free(each)}
        if len(members) < ERRORS:
            continue
        title = _generalise_title(members) or name_text(statement.type, text)
        members = {
            value: each for value, each in members.items() if not would_end_rule(rules, each, title)
        }
        if len(members) >= ERRORS:
            pattern = Pattern(
                text,
                title,
                statement.service,
                statement.type,
                statement.frames,
                choose_values(members),
                int(now),
            )
            return pattern, list(members.values())
    return None


def has_room(book: PatternBook, service: str) -> bool:
    """Whether a further pattern may be learned."""
    return book.learned.total() < LEARNED and book.learned[service] < LEARNED_FOR_SERVICE


def choose_values(values: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted({clip(each, VALUE_CHARS) for each in values if each})[:VALUES])


def name_text(kind: str, text: str) -> str:
    """A title for the text of a pattern."""
    return make_title(kind, text.partition("\n")[0].replace(Q, "'…'"), "")


def _generalise_title(members: Mapping[str, Statement]) -> str:
    """The members' title with `*`, if several agree. It has the place and the codes that masking has removed."""
    titles = [
        re.sub(rf"(?<!\w){re.escape(value)}(?!\w)", "*", each.title) for value, each in members.items()
    ]
    common = max(titles, key=titles.count)
    return common if titles.count(common) > 1 else ""
