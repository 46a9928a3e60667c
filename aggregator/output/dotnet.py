"""Reads a frame of .NET."""

import re

from aggregator.output.raised import Frame

_FRAME = re.compile(
    r"^ {3,9}at (?P<name>[^\s()]{1,512})\([^()]{0,1024}\)(?: in (?P<file>.{1,1024}):line (?P<line>\d{1,9}))?$"
)


def read_frame(line: str) -> Frame | None:
    found = _FRAME.match(line)
    if not found:
        return None
    module, _, function = found["name"].rpartition(".")
    in_app = False if module.startswith(("System.", "Microsoft.")) else None
    return Frame(function, module, found["file"] or "", int(found["line"] or 0), in_app)
