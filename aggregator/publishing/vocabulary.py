"""The two lists of words that may be published. The scripts in `tools/word_lists` generate them.

A capital in a list marks a word that is also a name, such as `Mark`. The lists are read at their first use, so the
library and a node that publishes nothing never load them.
"""

from enum import IntEnum
from functools import cache
from pkgutil import get_data
from typing import NamedTuple


class Allowed(IntEnum):
    """The words that may stay at a place in a text, besides the words of the code. Each includes those before it."""

    # A value is certain here, so a word must not be in an ordinary dictionary: `bf16`.
    JARGON = 0
    # A value is likely here, but so is the message of another error: `connection refused`.
    TECHNICAL = 1
    ORDINARY = 2


# These ordinary words are constants, types and log levels, so they count as jargon.
_KEYWORDS = frozenset(
    """
    true false none null array boolean bytes complex decimal float function integer list number object set string type
    debug error warning critical fatal
    """.split()  # noqa: SIM905
)


class _Vocabulary(NamedTuple):
    """All words are in lower case."""

    english: frozenset[str]
    technical: frozenset[str]
    names: frozenset[str]


@cache
def _load() -> _Vocabulary:
    english, technical = (
        (get_data("aggregator.publishing", name) or b"").decode().split()
        for name in ("english.txt", "technical.txt")
    )
    names = (word.lower() for word in (*english, *technical) if word[0].isupper())
    return _Vocabulary(
        frozenset(map(str.lower, english)), frozenset(map(str.lower, technical)), frozenset(names)
    )


def is_listed(word: str, allowed: Allowed) -> bool:
    english, technical, names = _load()
    word = word.lower()
    if word in technical:
        is_jargon = word in _KEYWORDS or not (word in english or word in names)
        return is_jargon or allowed >= Allowed.TECHNICAL
    return allowed is Allowed.ORDINARY and word in english


def is_name(word: str) -> bool:
    """Whether a listed word is also the name of a person or a place."""
    return word.lower() in _load().names
