"""Reads the level and the message of a log line: JSON or logfmt, a line of the kernel, or one of the text formats."""

import re

from aggregator.output import kernel
from aggregator.output.formats import FORMATS
from aggregator.output.levels import Level, LogLine
from aggregator.output.structured import read_structured

__all__ = ["Level", "LogLine", "may_be_error", "read_log_line"]

_HINTS = (
    *("err", "eror", "fail", "fata", "ftl", "crit", "severe", "panic", "alert", "emerg", "exception"),
    *("priority", " # ", "role", "no server", "slurm", "traceback", "stack", *kernel.HINTS),
)
_OF_TIME = "0123456789-/:.,+TZ []|\t"
_NUMBER = re.compile(r"level\W{1,4}\d")
_LETTER = re.compile(r'[EFC](?<![A-Za-z].)(?:\d{3,8} |[ "!])')


def may_be_error(line: str) -> bool:
    """A quick test that passes each line of level error or with a stack trace in a field, and few others."""
    small = line.lower()
    for hint in _HINTS:  # several times as fast as one expression
        if hint in small:
            return True
    return line.startswith("<") or bool(_NUMBER.search(small) or _LETTER.search(line))


def read_log_line(line: str) -> LogLine | None:
    """None if `line` does not look like the line of a logger."""
    return read_structured(line) or kernel.read_kernel(line) or _read_text(line)


def _read_text(line: str) -> LogLine | None:
    """The first level mark decides, because a later one is part of the message."""
    first, reader, place = None, None, len(line) + 1
    for pattern, read, needle in FORMATS:
        if needle in line and (found := pattern.match(line)) and found.start("level") < place:
            first, reader, place = found, read, found.start("level")
            if not line[:place].strip(_OF_TIME):  # no other mark can stand before it
                break
    return reader(first) if reader and first else None
