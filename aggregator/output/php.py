"""Reads the uncaught exceptions of PHP. It prints the cause first, and each function beside the place of its call."""

import re

from aggregator.output.raised import BEFORE, Frame, Raised, Read, reverse_frames

_START = re.compile(r"^(?:\[[^\]]{1,60}\] )?(?:PHP )?Fatal error: {1,2}Uncaught ")
_NEXT = re.compile(r"^Next ")
_HEAD = re.compile(
    r"\A(?P<type>[\w\\]{1,256}+)(?:: (?P<message>.*))? in (?P<file>[^\n]{1,400}):(?P<line>\d{1,9})\Z",
    re.DOTALL,
)
_CALL = re.compile(
    r"^#\d{1,9} (?:(?P<file>.{1,400}?)\((?P<line>\d{1,9})\)|\[internal function\]): (?P<function>[^(]{1,256})"
)


def is_start(line: str) -> bool:
    return "Uncaught " in line and bool(_START.match(line))


def read_php(lines: list[str], start: int) -> Read:
    raised, end = _read_exception(lines, start, _START)
    if not raised:
        return None, end
    while True:
        outer, after = _read_exception(lines, end + 1, _NEXT)
        if not outer:
            break
        outer.children.append(("cause", raised))
        raised, end = outer, after
    return raised, end + (end < len(lines) and lines[end].startswith("  thrown in "))


def _read_exception(lines: list[str], start: int, lead: re.Pattern[str]) -> Read:
    near = lines[start : start + BEFORE]
    if "Stack trace:" not in near or not (found := lead.match(near[0])):
        return None, start + 1
    count = near.index("Stack trace:")
    head = _HEAD.match("\n".join(near[:count])[found.end() :])
    if not head:
        return None, start + 1
    raised = Raised(head["type"], "", head["message"] or "")
    place, index = head, start + count + 1
    while index < len(lines) and lines[index].startswith("#"):
        call = _CALL.match(lines[index])
        if file := place["file"]:  # a built-in function has none
            function = call["function"].replace("->", "::") if call else "<module>"
            owner, _, function = function.partition("{closure:")[0].rpartition("::")
            module = owner.replace("\\", ".")
            raised.frames.append(Frame(function or "{closure}", module, file, int(place["line"])))
        index += 1
        if not call:
            break
        place = call
    reverse_frames(raised)
    return raised, index
