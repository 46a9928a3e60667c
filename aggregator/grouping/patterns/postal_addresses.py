"""Finds the customer's address at the end of a message, as in `Cannot ship to Ada Okafor, <n> Mill Lane, Leeds`.

Each customer would make a new error, so three such errors teach the pattern `Cannot ship to <address>`. Unlike an open
end, `<address>` matches only another address. So a different reason from the same line stays a separate error.
A node of 0.37.0 takes `<address>` for ordinary text, and matches nothing with it.
"""

import re
from functools import lru_cache

from aggregator.grouping.patterns.words import EQUAL_WORDS, PLACEHOLDER, find_word_ends
from aggregator.publishing.phrases import reads_like_error
from aggregator.publishing.text import Reducer
from aggregator.redact.gaps import OMITTED
from aggregator.signature.values import N

ADDRESS = "<address>"
_SHORT = 3  # letters of a word that need not be capitalised, such as `van` or `USA`

_PIECE = re.compile(r"\A[\w<>,.'\u2019/&#\-]++")
_WORD = re.compile(r"[^\W\d_]{3,}+")  # Shorter ones, such as `St` or `CA`, are also technical terms.


@lru_cache(maxsize=1_024)
def mask_address(line: str) -> str:
    """Return a line of a masked message with `ADDRESS` in place of its address, or else unchanged.

    An address has a number and capitalised words, and an issue would show none of these words.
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
    if N not in tail or len(list(find_word_ends(head))) < EQUAL_WORDS or reads_like_error(tail):
        return line
    published = Reducer().reduce(tail)
    is_private = OMITTED in published and not _WORD.search(PLACEHOLDER.sub("", published))
    return f"{head} {ADDRESS}" if is_private else line


def mask_addresses(message: str) -> str:
    """`message` has a line for each exception of a chain."""
    return "\n".join(map(mask_address, message.split("\n")))


def _may_be_in_address(piece: str) -> bool:
    if not _PIECE.fullmatch(piece) or "_" in piece:
        return False
    words = _WORD.findall(PLACEHOLDER.sub("", piece))
    return all(len(word) <= _SHORT or (word[0].isupper() and not word.isupper()) for word in words)
