"""An exception as the readers of all languages return it."""

import re
from typing import Literal, NamedTuple

from aggregator.base import limits

BEFORE = 20  # lines before the first frame in which a message usually begins
AT = re.compile(r"^\s{1,40}at (?=\S)")
CAUSE = "The above exception was the direct cause of the following exception:"
CONTEXT = "During handling of the above exception, another exception occurred:"

Link = Literal["", "cause", "context", "member"]


class Frame(NamedTuple):
    """The fields are those of a frame in a record."""

    function: str
    module: str
    file: str
    line: int
    in_app: bool | None = None
    source: str = ""
    column: int = 0


class Raised:
    def __init__(self, type: str = "", module: str = "", message: str = "") -> None:
        self.type = type
        self.module = module
        self.message = message
        self.frames: list[Frame] = []  # outermost first
        self.children: list[tuple[Link, Raised]] = []  # causes, contexts and members


Read = tuple[Raised | None, int]  # the exception, and the number of the line after it


def split_type(name: str) -> tuple[str, str]:
    """Module and name of a type. Names of modules do not begin with a capital letter."""
    parts = name.split(".")
    start = 0
    while start < len(parts) - 1 and not parts[start][:1].isupper():
        start += 1
    return ".".join(parts[:start]), ".".join(parts[start:])


def reverse_frames(raised: Raised) -> None:
    """Only Python prints the outermost frame first."""
    todo = [raised]
    while todo:
        raised = todo.pop()
        raised.frames = raised.frames[: limits.FRAMES][::-1]
        todo += [child for _, child in raised.children]


def flatten(raised: Raised) -> list[tuple[Raised, Link, int]]:
    """As many exceptions and frames as a record may have. Each exception has the index of its parent."""
    found: list[tuple[Raised, Link, int]] = []
    todo: list[tuple[Raised, Link, int]] = [(raised, "", 0)]
    while todo and len(found) < limits.EXCEPTIONS:
        raised, link, parent = todo.pop()
        todo.extend((child, how, len(found)) for how, child in reversed(raised.children))
        del raised.frames[limits.FRAMES // 2 : -limits.FRAMES // 2]
        raised.type = raised.type or "Error"  # the text of a cause or a member may be cut off
        found.append((raised, link, parent))
    return found
