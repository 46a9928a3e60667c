"""Chooses the log lines of a finding's record. The entry's own lines get the room first, and earlier lines the rest.

A long line is redacted before it is cut, because half a secret is not recognised. The node redacts more before it
publishes, so a cut is also between words.
"""

import re
from collections.abc import Callable, Iterator
from functools import lru_cache

from aggregator.base import limits
from aggregator.output.entries import read_head, remove_data
from aggregator.output.finding import Finding
from aggregator.output.lines import LINE_BYTES
from aggregator.output.structured import remove_locals
from aggregator.redact import hide_multiline

LOG_CHARS = 500  # of an earlier line
OWN_BYTES = 10_000
ALL_BYTES = 14_000  # an issue shows the last 15,000
FIELD_CHARS = (4_000, 2_000, 500, 100)  # the first limit that makes a line fit applies
WORD_CHARS = 200  # a longer word may be cut

_QUOTED = re.compile(r'"((?>(?:[^"\\]++|\\.)*))("?)')


class Excerpts:
    """`redact` removes the secrets of a line of any length. `most`: how many lines a record may have."""

    def __init__(self, redact: Callable[[str], str], most: int, with_stack: bool) -> None:
        self._most, self._with_stack = most, with_stack
        self._redact = lru_cache(maxsize=32)(redact)  # findings share their earlier lines

    def choose(self, finding: Finding) -> list[str]:
        lines = hide_multiline([remove_locals(line) for line in finding.logs])
        if not self._with_stack:
            lines = [_remove_stack(line) for line in lines]
        start = len(lines) - finding.own
        chosen = list(self._fit_own(lines[start:]))[: self._most]
        room = ALL_BYTES - sum(map(_size, chosen))
        for line in reversed(remove_data(lines[:start])):
            short = line if len(line) <= LOG_CHARS else _cut(self._redact(line), LOG_CHARS)
            room -= _size(short)
            if room < 0 or len(chosen) >= self._most:
                break
            chosen.insert(0, short)
        return chosen

    def _fit_own(self, lines: list[str]) -> Iterator[str]:
        share = _find_share([_size(line) for line in lines], OWN_BYTES)
        for line in lines:
            size = _size(line)
            if size <= min(share, limits.LOG_LINE_CHARS):
                yield line
                continue
            text = self._redact(line)
            if size >= LINE_BYTES:  # it was cut when it was read
                text = _cut(text, max(len(text) - WORD_CHARS, WORD_CHARS))
            yield from _wrap(_shorten(text, share))


def _remove_stack(line: str) -> str:
    logged = read_head(line)
    return logged.message if logged and logged.stack else line


def _size(line: str) -> int:
    return len(line.encode(errors="replace")) + 1


def _find_share(sizes: list[int], room: int) -> int:
    """The largest size that each line may keep. Short lines leave their room to the long ones."""
    for done, size in enumerate(sorted(sizes)):
        if size > (share := room // (len(sizes) - done)):
            return share
        room -= size
    return room + max(sizes, default=0)


def _shorten(line: str, size: int) -> str:
    """Long fields are cut first, so that a request's body does not displace the stack trace behind it."""
    for chars in FIELD_CHARS:
        if _size(line) <= size:
            return line
        line = _QUOTED.sub(lambda field, chars=chars: f'"{_cut(field[1], chars)}{field[2]}', line)
    return _cut(line, len(line.encode(errors="replace")[:size].decode(errors="ignore")))


def _wrap(line: str) -> Iterator[str]:
    while len(line) > limits.LOG_LINE_CHARS:
        end = _find_break(line, limits.LOG_LINE_CHARS)
        yield line[:end]
        line = line[end:]
    yield line


def _cut(text: str, chars: int) -> str:
    return text if len(text) <= chars else text[: _find_break(text, chars - 1)] + "…"


def _find_break(text: str, chars: int) -> int:
    end = max(text.rfind(mark, max(1, chars - WORD_CHARS), chars) for mark in ' \t,"\\')
    return end if end > 0 else chars
