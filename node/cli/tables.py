"""Text for a terminal: tables, lists of fields, and times.

Titles and services may come from a hostile program. So no text can move the cursor or colour the screen.
"""

import os
import shutil
import sys
from collections.abc import Iterable, Sequence
from itertools import zip_longest

from aggregator.base.width import cut, display_width, pad, wrap_lines
from node.api.words.answers import safe

BOLD = "1"
SEVERITIES = {"critical": "1;31", "high": "31"}  # ANSI styles
GAP = "  "
LABEL = 15  # columns that the name of a field usually takes at most
LONG_LABEL = 24  # the same for a name that a program has chosen
NARROW = 20  # columns that the last column always has


def table(
    columns: Sequence[str], rows: Iterable[Sequence[object]], empty: str, severities: Sequence[str] = ()
) -> str:
    """A table, or `empty` if it has no row. On a terminal, the last column is cut at the right border.

    `severities`: one for each row, which colours its last cell.
    """
    lines = [[safe(cell) for cell in row] for row in rows]
    if not lines:
        return empty
    widths = [max(map(display_width, column)) for column in zip(columns, *lines, strict=True)]
    widths[-1] = 0
    room = sys.maxsize
    if sys.stdout.isatty():
        used = sum(widths) + len(GAP) * (len(widths) - 1)
        room = max(shutil.get_terminal_size().columns - used, NARROW)
    shown = [paint(join_cells(columns, widths), BOLD)]
    for cells, severity in zip_longest(lines, severities, fillvalue=""):
        *first, last = cells
        shown.append(join_cells([*first, paint(cut(last, room), SEVERITIES.get(severity, ""))], widths))
    return "\n".join(shown)


def join_cells(cells: Sequence[str], widths: Sequence[int]) -> str:
    return GAP.join(pad(cell, width) for cell, width in zip(cells, widths, strict=True)).rstrip()


def fields(pairs: Iterable[tuple[str, object]]) -> str:
    """Names and values, one pair a line."""
    shown = [(safe(name) if name else "", safe(value)) for name, value in pairs]
    width = max((display_width(name) for name, _ in shown), default=0)
    return "\n".join(f"{paint(pad(name, width), BOLD)}{GAP}{value}" for name, value in shown)


def wrap(text: str, indent: int) -> list[str]:
    """Lines that fit the terminal. In a pipe, the text stays one line, for `grep`."""
    if not sys.stdout.isatty():
        return [text]
    width = max(shutil.get_terminal_size().columns - indent, NARROW)
    return wrap_lines(text, width, break_long_words=False)


def wrap_fields(pairs: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """For `fields`: a long value continues on lines without a name."""
    return [
        pair for name, text in pairs for pair in zip_longest([name], wrap(text, LABEL), fillvalue="")
    ]


def indented_fields(pairs: Iterable[tuple[str, str]]) -> str:
    """The wrapped fields below a heading. A very long name gets a line of its own, so that it moves no other value."""
    shown = [(safe(name), safe(text.replace("\n", "\\n"))) for name, text in pairs]
    widths = [display_width(name) for name, _ in shown]
    width = max((each for each in widths if each <= LONG_LABEL), default=0)
    lines: list[str] = []
    for (name, text), name_width in zip(shown, widths, strict=True):
        values = wrap(text, width + 2 * len(GAP))
        rows = zip_longest([name], ["", *values] if name_width > width else values, fillvalue="")
        lines += [GAP + join_cells(row, (width, 0)) for row in rows]
    return "\n".join(lines)


def paint(text: str, style: str) -> str:
    """`text` in this ANSI style if standard output is a terminal."""
    is_coloured = style and sys.stdout.isatty() and "NO_COLOR" not in os.environ
    return f"\x1b[{style}m{text}\x1b[0m" if is_coloured else text
