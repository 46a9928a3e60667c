"""Reads a message as the program's own filters and processors have left it.

A program may mask values in a filter of a handler or sink, or in a processor of structlog. The library never calls
these functions, because they may have side effects. It looks at their result instead.

What only a formatter, a level or a dropping filter hides is not masked, because another handler may write it.
"""

from __future__ import annotations

import logging
import re
from json.encoder import encode_basestring, encode_basestring_ascii

from aggregator.redact.gaps import GAP

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

# A renderer of structlog writes a message as JSON, as logfmt, or as Python does.
_QUOTINGS = (encode_basestring_ascii, encode_basestring, repr)


class GivenRecord:
    """The parts of a record of `logging` that a handler may change, as they were before the handlers ran."""

    __slots__ = ("args", "end_writing", "error", "exc_info", "is_stray", "levelname", "msg")

    getMessage: Any = logging.LogRecord.getMessage  # noqa: N815 - It reads only `msg` and `args`.

    def __init__(self, record: logging.LogRecord) -> None:
        self.msg, self.args, self.exc_info = record.msg, record.args, record.exc_info
        self.levelname = record.levelname
        self.error: logging.LogRecord | None = None  # Only the record of an error is copied whole.
        self.end_writing: Callable[[], None] | None = None
        self.is_stray = False  # An event loop logs the error.


def copy_record(record: logging.LogRecord) -> logging.LogRecord:
    """`copy.copy` takes five times as long, and calls methods of the program's own class of records."""
    copy = logging.LogRecord.__new__(logging.LogRecord)
    vars(copy).update(vars(record))
    return copy


def read_text(record: logging.LogRecord | GivenRecord) -> str:
    try:
        return record.getMessage()
    except Exception:  # `logging` complains about wrong arguments only if a handler formats the line.
        return f"{str(record.msg)[:200]} <with arguments that do not match>"


def choose_text(given: str, changed: object) -> str:
    """A handler that only adds a colour or a prefix has masked nothing, and must not rename the error."""
    return changed if isinstance(changed, str) and given not in changed else given


def is_unmasked(format: str, text: str) -> bool:
    """Whether the text shows all that the format has between its gaps."""
    return all(part in text for each in format.split("%%") for part in GAP().split(each))


def is_rendered(text: str, rendered: str) -> bool:
    return text in rendered or any(quote(text)[1:-1] in rendered for quote in _QUOTINGS)


def keep_rendered_words(text: str, rendered: str) -> str:
    """Return `text` with `…` for each word that structlog's rendered line lacks.

    Punctuation and capitals do not count, because a renderer may change them without masking anything.
    """
    if is_rendered(text, rendered):
        return text
    rendered = re.sub(r"\\u([0-9a-f]{4})", lambda escape: chr(int(escape[1], 16)), rendered)
    # After a backslash, `n` may be an escaped line break, or begin a word of a Windows path.
    unescaped = re.sub(r"\\[nrt]|(?:\x1b|\\x1b)\[[\d;]*+m", " ", rendered)
    shown = set(re.findall(r"\w+", f"{rendered} {unescaped}".casefold()))

    def keep(chunk: re.Match[str]) -> str:
        return chunk[0] if shown.issuperset(re.findall(r"\w+", chunk[0].casefold())) else "…"

    return re.sub(r"…(?: …)+", "…", re.sub(r"\S+", keep, text))
