"""Rewrites the tracebacks of rich (also Typer and structlog) and loguru as Python prints them.

The values of variables that they show are left out.
"""

import re

from aggregator.output.prefixes import Numbered
from aggregator.output.python import HEADERS

_TOP = re.compile(r"^( {0,40})[╭┌+][─\-]{1,300} Traceback [(a-z) ]{0,24}+[─\-]")
_PLACE = re.compile(r"^(?P<file>\S.{0,1024}?):(?P<line>\d{1,9}) ?in ?(?P<function>[\w<>.]{1,256})$")
_NO_FILE = re.compile(r"^in \S{1,256}:\d{1,9}$")
_REST_OF_NAME = re.compile(r"^ {0,40}[│|] \w{1,256}+ {1,256}+[│|]")
_MARKED = re.compile(r"^[❱>] {1,9}\d{1,9} (?P<source>.*)")
_VALUE = re.compile(r"^(?:  \|)? {4}[ │|]{0,300}+(?:└ |-> )")
# A frame and its source line, followed by loguru's values. A value may have several lines.
_FRAME_WITH_VALUES = re.compile(
    rf'^([ |>]{{2,44}}+File ".*+\n.*+)\n{_VALUE.pattern}.*+(?>(?:\n(?:  \|)? {{4}}.*+)*)', re.MULTILINE
)
_CAUGHT = re.compile(
    r'^((?: {2,40}\| )?)>(?= File ")'
)  # loguru marks the frame that caught the exception


def drop_values(text: str) -> str:
    """Return a log without the values of variables that loguru shows in its tracebacks."""
    return _FRAME_WITH_VALUES.sub(r"\1", text) if "└ " in text or "-> " in text else text


def make_plain(lines: Numbered) -> Numbered:
    plain: Numbered = []
    index = 0
    while index < len(lines):
        number, line = lines[index]
        if " Traceback " in line and (top := _TOP.match(line)):
            index = _read_box(lines, index, len(top[1]), plain)
            continue
        if '> File "' in line:
            plain.append((number, _CAUGHT.sub(r"\1 ", line)))
        elif not (("└ " in line or "-> " in line) and _VALUE.match(line)):
            plain.append(lines[index])
        index += 1
    return plain


def _read_box(lines: Numbered, start: int, indent: int, plain: Numbered) -> int:
    """Append the traceback that begins at `lines[start]` to `plain`. Returns the index after it."""
    plain.append((lines[start][0], HEADERS[0]))
    index = start + 1
    place = ""  # a long one has several lines
    while index < len(lines) and lines[index][1].startswith(("│", "|"), indent):
        number, line = lines[index]
        text = line.rstrip()[indent + 2 : -1].rstrip()
        index += 1
        if marked := _MARKED.match(text):
            source = (
                marked["source"].lstrip("│| ").partition(" │ ")[0].partition(" ╭")[0].partition(" ╰")[0]
            )
            plain.append((number, f"    {source.rstrip()}"))
        is_place = text and not text.startswith((*" ❱>│╭╰|+",)) and not _NO_FILE.match(text)
        place = place[-1024:] + text if is_place else ""
        is_broken = " " not in text and index < len(lines) and _REST_OF_NAME.match(lines[index][1])
        if not is_broken and (found := _PLACE.match(place)):
            plain.append(
                (number, '  File "{file}", line {line}, in {function}'.format(**found.groupdict()))
            )
            place = ""
    while index < len(lines) and lines[index][1].startswith((*"╰└+╭│",), indent):
        index += 1
    return _read_message(lines, index, indent, len(lines[start][1].rstrip()), plain)


def _read_message(lines: Numbered, index: int, indent: int, width: int, plain: Numbered) -> int:
    """Join the lines into which rich has broken the message."""
    parts: list[str] = []
    while index < len(lines):
        line, above = lines[index][1][indent:], lines[index - 1][1]
        is_full = len(above.rstrip()) + 1 + len(line.partition(" ")[0]) > width >= len(above.rstrip())
        if parts and not (
            line[:1].strip() and is_full and (above[-1:].isspace() or len(above) == width)
        ):
            break
        parts.append(line.rstrip())
        index += 1
    if parts:
        plain.append((lines[index - 1][0], " ".join(parts)))
    return index
