"""The words of a search by which single occurrences are found: ids, numbers, tags and `user:ID`."""

from collections.abc import Sequence
from typing import NamedTuple

from aggregator.occurrences.findings import CONDITIONS
from aggregator.occurrences.terms import find_ids, tag_term, user_term, word_term
from aggregator.records.sentry import hash_user
from aggregator.search.filters import ERROR_FILTERS
from aggregator.search.query import FILTERS, Pair, find_pairs, remove_pairs, tidy

NAMES = ("s1-", "m1-", "p1-", "c1-")  # of errors
# An occurrence has no issue, so `assignee:ann` can only mean one of its tags.
_FILTERS = {name for name in FILTERS if not ERROR_FILTERS[name].about_issue}


class Keys(NamedTuple):
    terms: list[list[int]]  # an occurrence must have one of each list
    words: list[str]  # that they stand for, in lower case
    filters: list[Pair]
    rest: str  # the other words, which no index has
    is_guess: bool = False  # the text is one plain word, which may be the value of a tag


def read_keys(given: str, salts: Sequence[bytes]) -> Keys:
    """`salts`: those with which nodes hash the users of SDKs."""
    text = tidy(given)
    pairs = find_pairs(text, is_pasted=False)
    keys = {each.word: _list_terms(each, salts) for each in pairs if each.key not in _FILTERS}
    rest: list[str] = []
    for word in remove_pairs(text, pairs).replace('"', " ").split():
        ids = [] if word.startswith(NAMES) else list(find_ids(word))
        keys |= {each.casefold(): [word_term(each)] for each in ids}
        rest += [] if ids else [word]
    filters = [each for each in pairs if each.key in _FILTERS]
    if not keys and len(rest) == 1 and not rest[0].startswith(NAMES):
        return Keys([[word_term(rest[0])]], [rest[0].casefold()], filters, "", is_guess=True)
    return Keys(list(keys.values())[:CONDITIONS], list(keys), filters, " ".join(rest))


def _list_terms(pair: Pair, salts: Sequence[bytes]) -> list[int]:
    terms = [tag_term(pair.key, pair.value)]
    if pair.key.startswith("tags."):  # This prefix finds a tag that has the name of a filter.
        terms.append(tag_term(pair.key.removeprefix("tags."), pair.value))
    elif pair.key == "user":  # our library has no salt, and people may paste a hash
        hashes = (hash_user({"id": pair.value}, salt) for salt in (b"", *salts))
        terms += map(user_term, (pair.value, *hashes))
    elif pair.key in ("id", "trace"):
        terms.append(word_term(pair.value))
    return terms
