"""Reads the message of Ray's `RayTaskError`, which holds the traceback of a worker.

Ray replaces each line `Traceback (most recent call last):` with a header such as `ray::fetch() (pid=81, ip=10.0.0.7)`.
"""

import re

MESSAGE_CHARS = 7_000  # This leaves room in a record for the marks of redaction.
HEADER_CHARS = 1_000

_HEADER = re.compile(r"(?:\)|ray[_:][\w:.]{1,99}+)(?:\x1b\[39m)? \(pid=\d{1,9}, (?:ip|host)=")
_FORWARDED = re.compile(r"^\((?:raylet|.{0,200}?pid=\d)")
_BARE_TYPE = re.compile(r"^[\w.]{1,255}+$")
_FRAME = re.compile(r'(?m)^(  File ".*+\n(?>(?:    .*+\n)*))')


def has_header(text: str) -> bool:
    """Whether the first line of `text` announces the frames of a worker."""
    return " (pid=" in text and bool(_HEADER.search(text[:HEADER_CHARS].partition("\n")[0]))


def ends_message(message: list[str], line: str) -> bool:
    """Whether `line` is later output: Ray forwards it from a worker, or it follows an exception without a text."""
    is_complete = len(message) > 1 and message[-2].startswith("  ") and _BARE_TYPE.match(message[-1])
    return bool(line and (is_complete or _FORWARDED.match(line)))


def restore_traceback(message: str) -> list[str]:
    """The worker's traceback as Python prints it, without the tasks that only waited for that worker."""
    lines: list[str] = []
    waiting = None  # the index of a header that only frames have followed so far
    for line in message.split("\n"):
        if has_header(line):
            waiting = len(lines) if waiting is None else waiting
            lines[waiting:] = ["Traceback (most recent call last):"]
            continue
        lines.append(line)
        if not line.startswith("  "):
            waiting = None
    return lines


def shorten_message(message: str) -> str:
    """Remove frames until the worker's exception fits into a record. The outer frames of libraries go first."""
    surplus = len(message) - MESSAGE_CHARS
    if surplus <= 0 or not has_header(message):
        return message
    parts: list[str] = _FRAME.split(message)  # Frames alternate with the text between them.
    callers = [index for index in range(1, len(parts), 2) if not parts[index + 1]]
    for index in sorted(callers, key=lambda index: "-packages/" not in parts[index]):
        if surplus <= 0:
            break
        surplus -= len(parts[index])
        parts[index] = ""
    return "".join(parts)
