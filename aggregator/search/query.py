"""The words of a search, and those among them that look like filters."""

import re
from collections.abc import Iterable
from itertools import takewhile
from typing import NamedTuple

from aggregator.base.text import BREAK
from aggregator.search.filters import ERROR_FILTERS

FILTERS = tuple(name for name, each in ERROR_FILTERS.items() if each.in_text)
WORDS = 12  # a text with more was pasted, not typed
COMPARED = 48  # words of a long text that an error must contain
PAIRS = 8  # of one search

_PAIR = re.compile(r'\A([^\W\d][\w.\-]{0,100}+):(?!//|:)(?:["“]([^"“”]++)["”]|([^\s"“”]++))\Z')
_WORD = re.compile(r'(?<!\S)[\w.\-]{1,100}+:"[^"]++"(?!\S)|["“]([^"“”]++)["”]|[^\s"“”]++')
_PHRASE = re.compile(r'\A"([^"\s]*+\s[^"]*+)"\Z')
_LINE = re.compile(r"(\.[a-z]{1,5})(?::\d++){1,2}$")  # as in cart.py:31, which changes with each release
_DIGIT = re.compile(r"\d")


class Pair(NamedTuple):
    """A word such as `service:billing`. Only the known errors tell whether it is a filter or a part of a message."""

    key: str  # in lower case
    value: str
    start: int = 0  # in the text of the search
    end: int = 0

    @property
    def word(self) -> str:
        value = self.value.casefold()
        return f'{self.key}:"{value}"' if " " in value else f"{self.key}:{value}"

    @property
    def stem(self) -> str:
        """The beginning that other occurrences of a message share."""
        return _DIGIT.split(self.word, 1)[0]


def tidy(text: str) -> str:
    return text.replace(BREAK, "").strip()  # people copy it from an issue


def unwrap(text: str) -> str:
    """`text` without the quotes that the command line puts around an argument with spaces."""
    return _PHRASE.sub(r"\1", text)


def read_words(text: str) -> list[str]:
    """Words and phrases in lower case. Those that are likely to be rare come first.

    A word with `…` was copied from an issue, which has left out its value. The error has other text in that place.
    """
    words = {each[1] or _LINE.sub(r"\1", each[0]) for each in _WORD.finditer(text.casefold())}
    words = {word for word in words if "…" not in word} or words
    return sorted(words, key=lambda word: (-len(word) - 3 * len(_DIGIT.findall(word)), word))[:COMPARED]


def read_pair(word: str) -> Pair | None:
    found = _PAIR.match(word)
    if not found or not (value := found[2] or found[3]).strip():
        return None
    return Pair(found[1].casefold(), value)


def find_pairs(text: str, *, is_pasted: bool) -> list[Pair]:
    """The possible filters. In a pasted text or a phrase, they stand only at the beginning or the end."""
    inner = unwrap(text)
    offset, pairs = int(inner != text), list[Pair | None]()
    for word in _WORD.finditer(inner):
        pair = None if _LINE.search(word[0]) else read_pair(word[0])
        pairs.append(pair and pair._replace(start=word.start() + offset, end=word.end() + offset))
    if (is_pasted or offset) and not all(pairs):
        pairs = [*takewhile(bool, pairs), *takewhile(bool, reversed(pairs))]
    return sorted(filter(None, pairs), key=lambda pair: pair.key not in FILTERS)[:PAIRS]


def remove_issue_filters(given: str) -> str:
    """The text for a search among occurrences, which would take a word such as `assignee:ann` for a tag."""
    text = tidy(given)
    return remove_pairs(text, _find_issue_filters(text))


def turn_issue_filters_into_tags(given: str) -> str:
    """Rewrite a word such as `assignee:ann` as `tags.assignee:ann`."""
    text = tidy(given)
    for pair in sorted(_find_issue_filters(text), key=lambda each: -each.start):
        text = f"{text[: pair.start]}tags.{text[pair.start :]}"
    return text


def _find_issue_filters(text: str) -> list[Pair]:
    pairs = find_pairs(text, is_pasted=False)
    return [each for each in pairs if each.key in FILTERS and ERROR_FILTERS[each.key].about_issue]


def remove_pairs(text: str, pairs: Iterable[Pair]) -> str:
    rest = text
    for pair in sorted(pairs, key=lambda each: -each.start):
        rest = rest[: pair.start] + rest[pair.end :]
    if rest != text and unwrap(text) != text:
        phrase = rest[1:-1].strip()
        return phrase and f'"{phrase}"'
    return rest.strip()
