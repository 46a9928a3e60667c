"""Reads the backtraces of Ruby."""

import re

from aggregator.output.noise import is_other
from aggregator.output.raised import Frame, Raised, Read, reverse_frames

_RUBY = re.compile(r"^<internal:|/(?:gems|lib/ruby)/")
_RUBY_HEAD = re.compile(
    r"^(?P<file>\S.{0,1024}?):(?P<line>\d{1,9}):in [`'](?P<function>[^']{1,256})': (?P<message>.*)$"
)
_RUBY_FRAME = re.compile(
    r"^\s{1,16}from (?P<file>\S.{0,1024}?):(?P<line>\d{1,9}):in [`'](?P<function>[^']{1,256})'$"
)
_RUBY_TYPE = re.compile(r" ?\((?P<type>[A-Z][\w:]{0,256})\)$")
_RUBY_AROUND = re.compile(r"^(?:(?:block(?: \(\d{1,3} levels\))?|rescue|ensure) in ){1,9}")


def is_start(line: str) -> bool:
    return ":in " in line and bool(_RUBY_HEAD.match(line))


def read_ruby(lines: list[str], start: int) -> Read:
    first = raised = Raised()
    index = start
    while index < len(lines) and (head := _RUBY_HEAD.match(lines[index])):
        if index > start:
            cause = Raised()
            raised.children.append(("context", cause))
            raised = cause
        index += 1
        kind = _RUBY_TYPE.search(head["message"])
        if not kind:
            break
        message = [head["message"][: kind.start()]]
        raised.type = kind["type"]
        raised.frames = [_make_ruby_frame(head)]
        while index < len(lines) and not _RUBY_HEAD.match(lines[index]):
            frame = _RUBY_FRAME.match(lines[index])
            if frame:
                raised.frames.append(_make_ruby_frame(frame))
            elif len(raised.frames) == 1 and not is_other(lines[index]):
                message.append(lines[index])
            elif not lines[index].endswith(" levels..."):
                break
            index += 1
        # after an empty line, Ruby shows the code
        raised.message = "\n".join(message).partition("\n\n")[0]
    reverse_frames(first)
    return (first if first.type else None), max(index, start + 1)


def _make_ruby_frame(found: re.Match[str]) -> Frame:
    function = _RUBY_AROUND.sub("", found["function"]).rpartition("#")[2]
    in_app = False if _RUBY.search(found["file"]) else None
    return Frame(
        "<module>" if function == "<main>" else function, "", found["file"], int(found["line"]), in_app
    )
