"""Text for a terminal: tables, lists of fields, and times.

Titles and services may come from a hostile program. So no text can move the cursor or colour the screen.
"""

import os
import shutil
import sys
import time
import unicodedata
from bisect import bisect
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from itertools import accumulate, zip_longest
from typing import Any, cast

from aggregator.reason import Reason

BOLD = "1"
SEVERITIES = {"critical": "1;31", "high": "31"}  # ANSI styles
GAP = "  "
NAME = 11  # characters of the name of an error that people see
NARROW = 20  # characters that the last column always has
UNITS = (("d", 86_400), ("h", 3_600), ("min", 60))


def safe(value: object) -> str:
    """`value` as text without control characters."""
    if value is None:
        return "-"
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, Mapping):
        items = cast("Mapping[Any, Any]", value).items()
        return ", ".join(f"{safe(name)}: {safe(each)}" for name, each in items) or "-"
    if isinstance(value, list | tuple):
        return ", ".join(safe(each) for each in cast("Sequence[Any]", value)) or "-"
    text = f"{value:,}" if isinstance(value, int) else str(value)
    if not text.isprintable():
        text = "".join(printable(each) for each in text)
    return text or "-"


def printable(character: str) -> str:
    """Nothing for an invisible character, such as those that keep a word on GitHub from becoming a link."""
    if character.isprintable():
        return character
    return "" if unicodedata.category(character) == "Cf" else "\ufffd"


def literal(value: object) -> str:
    """The value of a setting as `config set` takes it."""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, Mapping):
        items = cast("Mapping[Any, Any]", value).items()
        return ",".join(f"{name}={literal(each)}" for name, each in items)
    if isinstance(value, list | tuple):
        return ",".join(literal(each) for each in cast("Sequence[Any]", value))
    return str(value)


def table(
    columns: Sequence[str], rows: Iterable[Sequence[object]], empty: str, severities: Sequence[str] = ()
) -> str:
    """A table, or `empty` if it has no row. On a terminal, the last column is cut at the right border.

    `severities`: one for each row, which colours its last cell.
    """
    lines = [[safe(cell) for cell in row] for row in rows]
    if not lines:
        return empty
    widths = [max(map(len, column)) for column in zip(columns, *lines, strict=True)]
    widths[-1] = 0
    room = sys.maxsize
    if sys.stdout.isatty():
        used = sum(widths) + len(GAP) * (len(widths) - 1)
        room = max(shutil.get_terminal_size().columns - used, NARROW)
    shown = [paint(join_cells(columns, widths), BOLD)]
    for cells, severity in zip_longest(lines, severities, fillvalue=""):
        *first, last = cells
        if 2 * len(last) > room:  # a Chinese character or an emoji takes two columns
            ends = list(accumulate(1 + (unicodedata.east_asian_width(each) in "WF") for each in last))
            if ends[-1] > room:
                last = last[: bisect(ends, room - 1)] + "…"
        shown.append(join_cells([*first, paint(last, SEVERITIES.get(severity, ""))], widths))
    return "\n".join(shown)


def join_cells(cells: Sequence[str], widths: Sequence[int]) -> str:
    return GAP.join(cell.ljust(width) for cell, width in zip(cells, widths, strict=True)).rstrip()


def fields(pairs: Iterable[tuple[str, object]]) -> str:
    """Names and values, one pair a line."""
    shown = [(safe(name) if name else "", safe(value)) for name, value in pairs]
    width = max((len(name) for name, _ in shown), default=0)
    return "\n".join(f"{paint(name.ljust(width), BOLD)}{GAP}{value}" for name, value in shown)


def paint(text: str, style: str) -> str:
    """`text` in this ANSI style if standard output is a terminal."""
    is_coloured = style and sys.stdout.isatty() and "NO_COLOR" not in os.environ
    return f"\x1b[{style}m{text}\x1b[0m" if is_coloured else text


def why(reason: str) -> str:
    """The text of a reason by its name."""
    return Reason[reason].value if reason in Reason.__members__ else reason


def ago(moment: str) -> str:
    """`5 min ago` for a time in RFC 3339; empty for an empty one."""
    if not moment:
        return ""
    seconds = time.time() - datetime.fromisoformat(moment).timestamp()
    for unit, length in UNITS:
        if seconds >= length:
            return f"{seconds // length:.0f} {unit} ago"
    return "just now"
