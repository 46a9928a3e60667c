"""Reads the stack traces of .NET. All messages come first, and then the frames of the innermost exception."""

import re

from aggregator.output.raised import BEFORE, Frame, Raised, Read, reverse_frames

_FRAME = re.compile(
    r"^ {3,12}at (?P<name>[^\s()]{1,512})\([^()]{0,1024}\)(?:\+MoveNext\(\))?"
    r"(?: in (?P<file>.{1,1024}):line (?P<line>\d{1,9}))?$"
)
_HEAD = re.compile(
    r"^ {0,12}(?:Unhandled [Ee]xception[.:] |(?P<inner>---> ))?(?P<type>[A-Z][\w.+`]{0,255})"
    r"(?: \(\w{1,12}\))?(?:: (?P<message>.*))?$"
)
_JAVA = re.compile(
    r"\((?:\S{1,255}\.(?:java|kt|scala|groovy)|[^()]{0,255}:\d{1,9}|Native Method|Unknown Source|<\w{1,20}>)\)$"
)
_RUNTIME = ("System.", "Microsoft.", "Interop.")
_OVERFLOW = "Stack overflow."


def find_head(lines: list[str], first: int, frame: int) -> int | None:
    """The line, from `first` on, with the outermost exception. None if `lines[frame]` is no frame of .NET."""
    if not _FRAME.match(lines[frame]) or _JAVA.search(lines[frame]):
        return None
    for index in reversed(range(max(first, frame - 2 * BEFORE), frame)):
        line = lines[index]
        found = _HEAD.match(line)
        is_head = (
            found
            and not found["inner"]
            and ("Exception" in found["type"] or line.startswith("Unhandled "))
        )
        if is_head or line == _OVERFLOW:
            return index
    return None


def read_dotnet(lines: list[str], head: int, index: int) -> Read:
    """The exception that begins at `lines[head]`, and whose first frame is `lines[index]`."""
    chain = _read_messages(lines[head:index])
    raised = chain[0]
    while index < len(lines):
        line = lines[index].strip()
        if line.startswith("--- End of inner") and len(chain) > 1:
            chain.pop()
        elif frame := read_frame(lines[index].removesuffix("<---")):
            chain[-1].frames.append(frame)
        elif line.startswith("---> (Inner"):  # further members of an AggregateException do not count
            chain = [Raised()]
        elif line.startswith("-----") and lines[head] == _OVERFLOW:
            raised.frames = raised.frames[-BEFORE:] * 3  # the cycle is printed only once
        elif not line.startswith(("--- End of", "at ", "Repeat")):
            break
        index += 1
    reverse_frames(raised)
    return raised, index


def _read_messages(lines: list[str]) -> list[Raised]:
    if lines[0] == _OVERFLOW:
        return [Raised("System.StackOverflowException")]
    chain: list[Raised] = []
    for line in lines:
        found = _HEAD.match(line)
        if found and (found["inner"] or not chain):
            raised = Raised(found["type"], "", found["message"] or "")
            if chain:
                chain[-1].children.append(("cause", raised))
            chain.append(raised)
        else:
            chain[-1].message += f"\n{line}"
    return chain


def read_frame(line: str) -> Frame | None:
    found = _FRAME.match(line)
    if not found:
        return None
    module, _, function = found["name"].replace("..", ".").rpartition(".")  # `Silo..ctor`
    in_app = False if found["name"].startswith(_RUNTIME) else None
    return Frame(function, module, found["file"] or "", int(found["line"] or 0), in_app)
