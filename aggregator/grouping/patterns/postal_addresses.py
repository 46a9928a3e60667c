"""Finds the customer's address at the end of a message, as in `Cannot ship to Ada Okafor, <n> Mill Lane, Leeds`.

Each customer would make a new error, so three such errors teach the pattern `Cannot ship to <address>`. Unlike an open
end, `<address>` matches only another address. So a different reason from the same line stays a separate error.
A node of 0.37.0 takes `<address>` for ordinary text, and matches nothing with it.
"""

import re
from functools import lru_cache

from aggregator.grouping.patterns.words import EQUAL_WORDS, PLACEHOLDER, find_word_ends
from aggregator.publishing.phrases import reads_like_error
from aggregator.publishing.vocabulary import Allowed, is_listed, is_name
from aggregator.signature.values import N

ADDRESS = "<address>"
_SHORT = 3  # letters of a word that need not be capitalised, such as `van` or `USA`
# These technical terms also end the names of streets, towns and countries.
_PLACES = frozenset({"street", "road", "court", "drive", "place", "square", "way", "city", "states"})

_PIECE = re.compile(r"\A[\w<>,.'\u2019/&#\-]++")
_WORD = re.compile(r"[^\W\d_]{3,}+")  # Shorter ones, such as `St` or `CA`, are also technical terms.


@lru_cache(maxsize=1_024)
def mask_address(line: str) -> str:
    """Return a line of a masked message with `ADDRESS` in place of its address, or else unchanged.

    An address has a number, a comma and capitalised words, and it ends with a name that is no technical term.
    """
    if N not in line:
        return line
    pieces = line.split(" ")
    start = len(pieces)
    while start and _may_be_in_address(pieces[start - 1]):
        start -= 1
    while pieces[start:] and pieces[start][:1].islower():  # `to` belongs to the program's words.
        start += 1
    head, tail = " ".join(pieces[:start]), " ".join(pieces[start:])
    is_address = len(list(find_word_ends(head))) >= EQUAL_WORDS and _is_address(tail)
    return f"{head} {ADDRESS}" if is_address else line


def mask_addresses(message: str) -> str:
    """`message` has a line for each exception of a chain."""
    return "\n".join(map(mask_address, message.split("\n")))


def _may_be_in_address(piece: str) -> bool:
    if not _PIECE.fullmatch(piece) or "_" in piece:
        return False
    words = _WORD.findall(PLACEHOLDER.sub("", piece))
    return all(len(word) <= _SHORT or word[0].isupper() for word in words)


def _is_address(text: str) -> bool:
    """The parts after the street must be places, so `<n> Main Street, Leeds, Printer Jammed` is no address."""
    parts = text.split(", ")
    street = next((at for at, part in enumerate(parts) if N in part), None)
    if street is None or len(parts) < 2 or reads_like_error(text):
        return False
    places = (_WORD.findall(PLACEHOLDER.sub("", part)) for part in parts[street + 1 :] or parts[street:])
    names = [words[-1] for words in places if words]
    return bool(names) and all(map(_may_name_place, names))


def _may_name_place(word: str) -> bool:
    is_term = is_listed(word, Allowed.TECHNICAL) and not is_name(word) and word.lower() not in _PLACES
    return not is_term and not word.lower().endswith("ed")
