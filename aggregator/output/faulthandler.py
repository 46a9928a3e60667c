"""Reads the stacks that Python prints when the interpreter crashes. Only the thread that crashed counts."""

import re

from aggregator.output.raised import Frame, Raised, Read, reverse_frames

START = "Fatal Python error: "

_FRAME = re.compile(
    r'^  File "(?P<file>[^"]{0,4096})", line (?P<line>\d{1,9}) in (?P<function>.{1,512})$'
)
_CRASHED = ("Current thread", "Stack (most recent call first)")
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
