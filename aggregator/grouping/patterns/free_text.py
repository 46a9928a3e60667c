"""The fixed beginning of messages that quote free text, such as `Unknown string format: ⋯`.

Such messages differ in any number of words, so `*` cannot stand for the difference. Each exception of a chain has its
own line and its own beginning, so the fixed text of a wrapper never hides the reason of its cause.

A pattern is learned when 50 errors of one stack trace share their first three words and their quoted names. It keeps
the longest beginning that 40 of them share, and takes over the learned patterns that have this beginning.
If a dependency has worded the messages, five errors are enough, of which four must share the beginning.
"""

import re
from collections.abc import Container, Sequence
from itertools import count, islice
from math import ceil

from msgspec.structs import replace

from aggregator.counts.tally import TITLE_BYTES, clip
from aggregator.grouping.patterns.postal_addresses import ADDRESS, mask_address
from aggregator.grouping.patterns.words import EQUAL_WORDS, OPEN_END, find_word_ends
from aggregator.state.patterns import BEFORE_NUMBER, PREFIX, Pattern

FLOOD = 50  # A pattern with an open end is learned from this many errors.
SHARING = 40  # This many of those errors must share the beginning that the pattern keeps.
FEW = 5  # This many errors are enough if a dependency has worded their messages.

_OPEN = f" {OPEN_END}"
# Masking keeps a quoted name only if it tells bugs apart, as in `has no attribute 'total'`.
_QUOTED_NAME = re.compile(r"""(?<!\w)(?:'[^'\s]{1,200}+'|"[^"\s]{1,200}+")""")
_PUNCTUATION = re.compile(r"""[^\w\s<'"]*+""")
_WITHIN_WORD = re.compile(r"\w\w")
_WORD_OR_SIGN = re.compile(r"\w+|\S")
_LETTERS = re.compile(r"<[a-z]{1,8}>|([^\W\d_]++)")  # A placeholder matches without the group.
# These are surely codes, unlike `JSON` or `DataFrame`: `NOT_FOUND`, `[Errno <n>]` and `(AccessDenied)`.
_SURE_CODE = re.compile(r"\b[A-Z]{2,40}+_[A-Z_]++|\bErrno\b|(?<=\s)\([A-Z][a-z]++[A-Z]\w*+\)")
_PLACE = re.compile(r" in \S++\Z")


def make_flood_key(message: str) -> tuple[str, ...]:
    """The parts that messages must share to count as free text: the first words of each line, and quoted names."""
    starts: list[str] = []
    for line in message.split("\n"):
        ends = list(islice(find_word_ends(line), EQUAL_WORDS))
        starts.append(line[: ends[-1]] if len(ends) == EQUAL_WORDS else line)
    return *starts, *_QUOTED_NAME.findall(message)


def make_open_text(messages: Sequence[str]) -> str:
    """The text of a pattern for messages with the same key."""
    columns = zip(*(each.split("\n") for each in messages), strict=False)
    return "\n".join(_shorten_to_shared(lines, _OPEN) for lines in columns)


def make_early_text(messages: Sequence[str], titles: Sequence[str]) -> str:
    """The text of a pattern for `FEW` messages. It is empty if the pattern must wait for more errors.

    So few errors may all quote one customer, and issues show the text. So it has only words that the titles show.
    """
    shown = {word for title in titles for word in _LETTERS.findall(title)}
    lines = [_cut_to_shown(line, shown) for line in make_open_text(messages).split("\n")]
    if None in lines:
        return ""
    text = "\n".join(line or "" for line in lines)
    # `Failed to upload ⋯` would also match other codes than the `(AccessDenied)` that follows the name of the file.
    shared = set[str].intersection(*(set(_SURE_CODE.findall(each)) for each in messages))
    return text if all(code.strip("()") in text for code in shared) else ""


def _cut_to_shown(line: str, shown: Container[str]) -> str | None:
    """End an open line before its first word that is not `shown`. Return None if the line cannot end there."""
    hidden = next((each for each in _LETTERS.finditer(line) if each[1] and each[1] not in shown), None)
    if hidden is None:
        return line
    ends = [end for end in find_word_ends(line) if end <= hidden.start()]
    return line[: ends[-1]] + _OPEN if line.endswith(_OPEN) and len(ends) >= EQUAL_WORDS else None


def make_open_title(titles: Sequence[str]) -> str:
    """The beginning and the place that most titles share, so the result publishes nothing that they do not."""
    places = [split_place(each)[1] for each in titles]
    place = next((each for each in places if places.count(each) >= _count_sharing(titles)), "")
    start = _shorten_to_shared([each.removesuffix(place) for each in titles], " …")
    return clip(start + place, TITLE_BYTES)


def split_place(title: str) -> tuple[str, str]:
    """The title without its place, and that place, such as ` in money.total`."""
    found = _PLACE.search(title)
    return (title[: found.start()], found[0]) if found else (title, "")


def make_open(pattern: Pattern) -> Pattern:
    """Append a number to the `frames` of a learned pattern, so that narrower patterns can join it.

    All releases name a group after its smallest member, so a pattern can only join one with a smaller name. The names
    of learned patterns begin with `p1-800` to `p1-fff`, and this function finds one whose beginning grows with the
    length of the text. So a wider open pattern sorts before a narrower one, and a short one sorts before more than 99 %
    of the patterns with `*`. It takes about 2,000 hashes, and gives the same name on all nodes.
    """
    length = min(len(_WORD_OR_SIGN.findall(pattern.text)), 0xFF)
    numbered = (replace(pattern, frames=f"{pattern.frames}{BEFORE_NUMBER}{each}") for each in count())
    start = f"{PREFIX}8{length:02x}"
    return next(each for each in numbered if each.name.startswith(start))


def match_open(text: str, message: str) -> bool:
    """Whether each line of the message equals its line of `text`, or continues it if that line has an open end."""
    return all(map(_match_line, text.split("\n"), message.split("\n"), strict=False))


def _match_line(text: str, line: str) -> bool:
    if text.endswith(ADDRESS):
        return line.startswith(text.removesuffix(ADDRESS)) and mask_address(line) == text
    if not text.endswith(_OPEN):
        return line == text
    start = text.removesuffix(_OPEN)
    return line.startswith(start) and not _WITHIN_WORD.match(line, len(start) - 1)


def _count_sharing(lines: Sequence[str]) -> int:
    """How many of the lines must agree: 40 of 50, or 4 of 5."""
    return ceil(len(lines) * SHARING / FLOOD)


def _shorten_to_shared(lines: Sequence[str], mark: str) -> str:
    """The line that most lines equal, or else their longest common beginning followed by `mark`."""
    ordered = sorted(lines)
    # Sorted lines share every beginning that the first and the last of them share.
    pairs = list(zip(ordered, ordered[_count_sharing(lines) - 1 :], strict=False))
    if equal := [first for first, last in pairs if first == last]:
        return equal[0]
    return max((_find_beginning(*each) for each in pairs), key=len) + mark


def _find_beginning(first: str, last: str) -> str:
    """The whole words with which both lines begin, and the punctuation that directly follows in both."""
    differences = (at for at, (a, b) in enumerate(zip(first, last, strict=False)) if a != b)
    common = first[: next(differences, len(last))]
    ends = set(find_word_ends(first)).intersection(find_word_ends(last))
    end = max((each for each in ends if each <= len(common)), default=0)
    punctuation = _PUNCTUATION.match(common, end)
    return common[: punctuation.end() if punctuation else end]
