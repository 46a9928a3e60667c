"""Reads a frame of JavaScript, and the lines that Node prints around an error."""

import re
from collections.abc import Sequence

from aggregator.output.raised import AT, BEFORE, Frame

# Node prints this between the frames of an error and those of the code that passed it on.
EMITTED = "Emitted 'error' event "
_IN_JAVASCRIPT = re.compile(
    r"^\s{1,40}at (?P<waits>async )?(?:(?P<function>[^()]{1,256}) \()?(?:file://)?(?P<file>[^()]{1,1024})"
    r":(?P<line>\d{1,9}):(?P<column>\d{1,9})\)?(?: \{)?$"
)
_SHOWN = re.compile(r"^(?:file://)?(?P<file>/.{1,1024}):(?P<line>\d{1,9})$")
_SAYS = re.compile(r"""[{,] (?:code|message|msg|error|reason): (['"`])(.{1,500}?)\1(?=,| \})""")
_ALIAS = re.compile(r" \[as [^\]]{1,99}\]$")


def read_frame(line: str) -> Frame | None:
    found = _IN_JAVASCRIPT.match(line)
    if not found:  # a built-in function, without a file
        return None
    # "?" as SDKs of Sentry write it
    function = _ALIAS.sub("", found["function"] or "?").replace("<anonymous>", "?")
    # Column 1 marks a top level that starts a program without waiting for it; see `signature.top_level`.
    column = 0 if found["waits"] and found["column"] == "1" and function == "?" else int(found["column"])
    return Frame(function, "", found["file"], int(found["line"]), column=column)


def find_shown_line(lines: list[str]) -> list[Frame]:
    """The place of a syntax error, which JavaScript shows before the message. The frames are those of the loader."""
    shown = [found for line in lines if (found := _SHOWN.match(line))]
    return [Frame("<module>", "", found["file"], int(found["line"])) for found in shown[-1:]]


def is_place(line: str) -> bool:
    """Whether `line` is a file and a line number, as Node prints them above the code that threw."""
    return ":" in line and line.rpartition(":")[2].isdecimal()


def is_pointer(line: str) -> bool:
    """Whether `line` points at the code above it."""
    return "^" in line and not line.strip("^ \t")


def find_thrown(lines: Sequence[str]) -> str:
    """The text or object that ended Node, if it is not an `Error` and so has no stack trace."""
    last = lines[-2 * BEFORE :]
    end = max((index for index, line in enumerate(last) if line.startswith("Node.js v")), default=0)
    start = max((index for index in range(end) if is_pointer(last[index])), default=end)
    shown = last[start + 1 : end]
    if any(AT.match(line) for line in shown):
        return ""
    text = " ".join(line.strip() for line in shown if line and not line.startswith("(Use `"))
    if text.startswith("["):  # an error without frames, whose message comes first
        return text
    # In quotes, these words would count as values.
    return ": ".join(found[2] for found in _SAYS.finditer(text)) or text
