"""Restores a Python traceback that a logger has indented. RichHandler also breaks its lines, and pads them."""

import re

from aggregator.output.python import HEADERS, LINKS
from aggregator.output.raised import AT

_START = re.compile(r"^[ \t]{1,60}+(?=Traceback \(most recent(?: call(?: last\):)?)?\s*+$)")
_RAISED = re.compile(
    r"^(?:\w{1,99}\.){0,9}(?:[A-Z]\w{0,99}:(?: |$)|\w{0,99}(?:[Ee]rror|Interrupt)(?::|$))"
)


def is_start(line: str) -> bool:
    return "Traceback (" in line and bool(_START.match(line))


def restore(lines: list[str], start: int) -> list[str]:
    """One line for each line of the block that begins at `lines[start]`."""
    margin = lines[start].partition("Traceback")[0]
    block: list[str] = []
    for index in range(start, len(lines)):
        line = lines[index]
        if line.strip() and (not line.startswith(margin) or AT.match(line)):
            break
        block.append(line[len(margin) :].rstrip())
    return _join_broken(block) if lines[start][-1].isspace() else block


def _join_broken(block: list[str]) -> list[str]:
    """Empty lines take the place of the parts that were joined."""
    width, is_message = max(map(len, block)), False
    groups: list[list[str]] = []
    for above, line in zip(["", *block], block, strict=False):
        is_full = len(above) + 1 + len(line.partition(" ")[0]) > width
        begins_message = not is_message and bool(_RAISED.match(line))
        if above and line[:1].strip() and not begins_message and (is_full or not is_message):
            is_in_word = len(above) == width and " " not in above and not above.endswith((",", ":"))
            groups[-1].append(line if is_in_word else f" {line}")
        else:
            groups.append([line])
            is_heading = len(line) > 9 and any(each.startswith(line) for each in (*HEADERS, *LINKS))
            is_message = begins_message or (is_message and not is_heading)
    return [line for parts in groups for line in ("".join(parts), *[""] * (len(parts) - 1))]
