"""Reads the panics of Go."""

import re

from aggregator.output.raised import BEFORE, Frame, Raised, Read, reverse_frames

_GO = re.compile(
    r"^(?:archive|bufio|bytes|compress|container|context|crypto|database|encoding|errors|fmt|html|image"
    r"|internal|io|iter|log"
    r"|maps|math|mime|net|os|path|reflect|regexp|runtime|slices|sort|strconv|strings|sync|syscall|testing|text"
    r"|time|unicode"
    r"|unsafe)(?:/|$)"
)
_GO_HEADS = ("panic: ", "fatal error: ")
_GO_STACK = re.compile(r"^goroutine \d{1,18} (?:gp=[^\[]{1,99})?\[")
_GO_FRAME = re.compile(
    r"^(?P<module>(?>[^()\s]{0,512}/)?[^()./\s]{1,256})\.(?P<function>\S{1,256}?)\((?:[^()]{0,1024})\)$"
)
_GO_PLACE = re.compile(
    r"^\t(?P<file>.{1,1024}?):(?P<line>\d{1,9})(?: \+0x[0-9a-f]{1,16})?(?: fp=.{1,99})?$"
)
_GO_END = re.compile(r" \[recovered(?:, repanicked)?\]$")
_SERVED = re.compile(r"http2?: panic serving \S{1,99}: ")  # the web server recovers, and logs this


def is_start(line: str) -> bool:
    return line.startswith(_GO_HEADS) or (": panic serving " in line and bool(_SERVED.search(line)))


def read_go(lines: list[str], start: int) -> Read:
    """A panic, and the goroutine that panicked. `lines[start]` has the message."""
    index = start + 1
    served = _SERVED.search(lines[start])
    while index < len(lines) and not _GO_STACK.match(lines[index]):
        if index - start > 2 * BEFORE:
            return None, start + 1
        index += 1
    if index == len(lines) and index - start > 2:  # a line of another program
        return None, start + 1
    # a function that handled a panic may have panicked again
    said = [
        lines[start],
        *(line for line in lines[start + 1 : index] if line and not line.startswith("[signal ")),
    ]
    if served:
        said[0] = f"panic: {said[0][served.end() :]}"
    last = max(number for number, line in enumerate(said) if line.lstrip().startswith(_GO_HEADS))
    kind, _, text = said[last].lstrip().partition(": ")
    message = "\n".join([_GO_END.sub("", text), *said[last + 1 :]]).partition("\nruntime stack:")[0]
    raised = Raised(kind, "", message)
    raised.frames, index = _read_goroutine(lines, index + 1)
    reverse_frames(raised)
    # the other goroutines
    while index < len(lines) and (not lines[index] or _GO_STACK.match(lines[index])):
        _, index = _read_goroutine(lines, index + 1)
    return raised, index


def _read_goroutine(lines: list[str], index: int) -> tuple[list[Frame], int]:
    frames: list[Frame] = []
    while index < len(lines):
        if lines[index].startswith("panic("):
            frames = []  # what came later handled the panic
        found = _GO_FRAME.match(lines[index])
        if not found and not lines[index].startswith(("\t", "panic(", "created by ", "...")):
            break
        place = _GO_PLACE.match(lines[index + 1]) if found and index + 1 < len(lines) else None
        if found and place:
            in_app = False if _GO.match(found["module"]) else None
            frames.append(
                Frame(found["function"], found["module"], place["file"], int(place["line"]), in_app)
            )
        index += 1
    return frames, index
