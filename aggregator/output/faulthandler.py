"""Reads the stacks that Python prints when the interpreter crashes. Only the thread that crashed counts."""

import re
from itertools import takewhile

from aggregator.output.raised import Frame, Raised, Read, reverse_frames

START = "Fatal Python error: "

_FRAME = re.compile(
    r'^  File "(?P<file>[^"]{0,4096})", line (?P<line>\d{1,9}) in (?P<function>.{1,512})$'
)
_CRASHED = ("Current thread", "Stack (most recent call first)")
_HEADING = re.compile(
    r"^(?:Current thread 0x[\da-f]{1,16}+(?: \[.{1,64}\])?|Stack) \(most recent call first\):$"
)
_OTHER = ("Thread 0x", "Python runtime state: ", "Extension modules: ")


def read_crash(lines: list[str], start: int) -> Read:
    raised = Raised("FatalError", "", lines[start].removeprefix(START))
    has_crashed, end = False, start + 1
    for index in range(end, len(lines)):
        line = lines[index]
        if not line:
            continue
        if line.startswith((*_CRASHED, *_OTHER)):
            has_crashed = line.startswith(_CRASHED)
        elif not line.startswith("  "):
            break
        elif has_crashed and (frame := _FRAME.match(line)):
            raised.frames.append(Frame(frame["function"], "", frame["file"], int(frame["line"])))
        end = index + 1
    reverse_frames(raised)
    return (raised if raised.frames else None), end


def find_current_stack(lines: list[str]) -> list[str]:
    """The heading and the frames of the thread that crashed, if exactly one process has printed them.

    Ranks that crash together write into each other's lines, and such frames would give each crash another name.
    """
    headings = [index for index, line in enumerate(lines) if _HEADING.match(line)]
    if len(headings) != 1 or sum(line.count(START) for line in lines) != 1:
        return []
    stack = takewhile(lambda line: line.startswith("  "), lines[headings[0] + 1 :])
    frames = [line for line in stack if _FRAME.match(line)]
    return [lines[headings[0]], *frames] if frames else []
