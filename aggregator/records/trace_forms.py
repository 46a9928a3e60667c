"""Prints exceptions in the form and order of their language. Source lines and variables stand below their frames.

A form leaves out what a record does not keep, such as arguments and the name of a thread.
"""

from collections.abc import Iterable, Iterator
from itertools import groupby
from typing import NamedTuple

from aggregator.base.text import plural
from aggregator.output.raised import CAUSE, CONTEXT
from aggregator.records.languages import PYTHON
from aggregator.records.record import MESSAGE, ErrorRecord, Frame, Link


class FoldedFrame(Frame, frozen=True):
    """A frame of a library. Neighbouring frames of this type are printed as one line."""


class Thrown(NamedTuple):
    """An exception with its causes and members."""

    name: str
    message: str
    link: Link
    frames: list[Frame]  # innermost first
    children: list[Thrown]

    @property
    def heading(self) -> str:
        if self.name == MESSAGE:
            return self.message
        return f"{self.name}: {self.message}" if self.message else self.name


def read_thrown(record: ErrorRecord, index: int = 0) -> Thrown:
    exception = record.exceptions[index]
    module, name = exception.module, exception.type
    # The type may name its module itself. As the module, .NET sends the full name of an assembly.
    is_complete = name.startswith((f"{module}.", f"{module}::", "System.", "*"))
    if not (is_complete or module in ("", "builtins") or "," in module):
        name = f"{module}.{name}"
    children = [
        read_thrown(record, later)
        for later, each in enumerate(record.exceptions)
        if later > index and each.parent == index
    ]
    return Thrown(name, record.message_of(index), exception.link, exception.frames[::-1], children)


class TraceForm:
    """The most common order: the exception, its frames from the innermost one, and then its causes."""

    lead = "    "  # before a frame; `{}` is its number
    member = "Contains: "

    def frame(self, frame: Frame) -> str:
        name, place = _qualify(frame), _locate(frame)
        return f"at {name} ({place})" if name and place else f"at {name or place}"

    def head(self, thrown: Thrown) -> str:
        return thrown.heading

    def stack(self, frames: Iterable[Frame]) -> Iterator[str]:
        return self._list_frames(
            (frame, self.lead.format(number) + self.frame(frame)) for number, frame in enumerate(frames)
        )

    def _list_frames(self, described: Iterable[tuple[Frame, str]]) -> Iterator[str]:
        for is_folded, run in groupby(described, lambda pair: isinstance(pair[0], FoldedFrame)):
            if is_folded:
                indent = self.lead.removesuffix(self.lead.lstrip())
                yield indent + _describe_folded([frame for frame, _ in run])
            else:
                for frame, text in run:
                    yield from (text, *self.details(frame))

    def details(self, frame: Frame) -> Iterator[str]:
        indent = " " * (len(self.lead.format(0).expandtabs()) + 2)
        if frame.source.strip():
            yield indent + frame.source.strip()
        for name, value in frame.variables.items():
            yield f"{indent}  {name} = {value}"

    def lines(self, thrown: Thrown) -> Iterator[str]:
        yield self.head(thrown)
        yield from self.stack(thrown.frames)
        for child in thrown.children:
            yield from _begin(
                self.member if child.link == "member" else "Caused by: ", self.lines(child)
            )


class _Python(TraceForm):
    lead = "  "

    def frame(self, frame: Frame) -> str:
        place = f'File "{frame.file}", line {frame.line}' if frame.file else frame.module
        return f"{place}, in {frame.function}".removeprefix(", ") if frame.function else place

    def lines(self, thrown: Thrown) -> Iterator[str]:
        for child in thrown.children:
            if child.link != "member":
                yield from self.lines(child)
                yield from ("", CAUSE if child.link == "cause" else CONTEXT, "")
        if thrown.frames:
            yield "Traceback (most recent call last):"
        yield from self.stack(reversed(thrown.frames))
        yield thrown.heading
        members = [child for child in thrown.children if child.link == "member"]
        for number, member in enumerate(members, 1):
            yield f"  +---------------- {number} ----------------"
            yield from (f"  | {line}" for line in self.lines(member))


class _JavaScript(TraceForm):
    def frame(self, frame: Frame) -> str:
        place = _locate(frame) or frame.module or "<anonymous>"
        if frame.function in ("", "?", "<module>"):
            return f"at {place}"
        return f"at {frame.function.replace('?', '<anonymous>')} ({place})"

    def lines(self, thrown: Thrown) -> Iterator[str]:
        yield thrown.heading
        yield from self.stack(thrown.frames)
        for child in thrown.children:
            label = "[errors]: " if child.link == "member" else "[cause]: "
            yield from (f"  {line}" for line in _begin(label, self.lines(child)))


class _Java(TraceForm):
    lead = "\t"
    member = "Suppressed: "

    def frame(self, frame: Frame) -> str:
        return f"at {_qualify(frame)}({_locate(frame) or 'Unknown Source'})"


class _Go(TraceForm):
    lead = ""

    def head(self, thrown: Thrown) -> str:
        return thrown.heading + ("\n" if thrown.frames else "")

    def frame(self, frame: Frame) -> str:
        return f"{_qualify(frame)}(...)\n\t{_locate(frame)}".rstrip()

    def details(self, frame: Frame) -> Iterator[str]:
        return (f"\t{line}" for line in super().details(frame))


class _Rust(TraceForm):
    lead = "{:4}: "

    def frame(self, frame: Frame) -> str:
        name = frame.function if "::" in frame.function else _qualify(frame, "::")
        return f"{name}\n{'at':>15} {_locate(frame)}".lstrip() if frame.file else name

    def head(self, thrown: Thrown) -> str:
        own = [each for each in thrown.frames if each.file and each.in_app is not False]
        if thrown.name == "panic" and own:
            return f"panicked at {_locate(own[0])}:\n{thrown.message}"
        return thrown.heading

    def stack(self, frames: Iterable[Frame]) -> Iterator[str]:
        if named := [each for each in frames if each.function or each.source]:
            yield "stack backtrace:"
            yield from super().stack(named)


class _Ruby(TraceForm):
    lead = "\tfrom "

    def frame(self, frame: Frame) -> str:
        function = frame.function.replace("<module>", "<main>")
        return f"{_locate(frame)}:in '{function}'" if function else _locate(frame)

    def lines(self, thrown: Thrown) -> Iterator[str]:
        first, *more = thrown.message.split("\n")
        yield ": ".join([*map(self.frame, thrown.frames[:1]), f"{first} ({thrown.name})".lstrip()])
        yield from more
        if thrown.frames:
            yield from self.details(thrown.frames[0])
        yield from self.stack(thrown.frames[1:])
        for child in thrown.children:
            yield from self.lines(child)


class _Php(TraceForm):
    """The cause comes first. Each function stands beside the place of its call."""

    def frame(self, frame: Frame) -> str:
        return f"{self._call(frame)} in {_locate(frame)}"

    def _call(self, frame: Frame) -> str:
        if frame.function in ("", "<module>"):
            return "{main}"
        owner = "" if "::" in frame.function else frame.module.replace(".", "\\")
        return f"{owner}::{frame.function}()".removeprefix("::")

    def lines(self, thrown: Thrown) -> Iterator[str]:
        for child in thrown.children:
            yield from (*self.lines(child), "")
        frames = thrown.frames
        heading = f"Next {thrown.heading}" if thrown.children else thrown.heading
        if not frames:
            yield heading
            return
        yield f"{heading} in {_locate(frames[0])}"
        yield from self.details(frames[0])
        yield "Stack trace:"
        yield from self._list_frames(
            (caller, f"#{number} {caller.file}({caller.line}): {self._call(frames[number])}")
            for number, caller in enumerate(frames[1:])
        )
        yield f"#{len(frames) - 1} {self._call(frames[-1])}"


class _DotNet(TraceForm):
    lead = "   "

    def frame(self, frame: Frame) -> str:
        call = frame.function if "(" in frame.function else f"{_qualify(frame)}()"
        return f"at {call} in {frame.file}:line {frame.line}" if frame.file else f"at {call}"

    def lines(self, thrown: Thrown) -> Iterator[str]:
        yield thrown.heading
        for child in thrown.children:
            yield from _begin(" ---> ", self.lines(child))
            yield "   --- End of inner exception stack trace ---"
        yield from self.stack(thrown.frames)


class _Native(TraceForm):
    """As GDB prints it."""

    lead = "#{:<2} "

    def frame(self, frame: Frame) -> str:
        function = "??" if frame.function in ("", "?") else frame.function
        if frame.file:
            return f"{function} at {_locate(frame)}"
        return f"{function} from {frame.module}" if frame.module else function


FORMS: dict[str, TraceForm] = {
    PYTHON: _Python(),
    "javascript": _JavaScript(),
    "java": _Java(),
    "go": _Go(),
    "rust": _Rust(),
    "ruby": _Ruby(),
    "php": _Php(),
    "dotnet": _DotNet(),
    "native": _Native(),
    "other": TraceForm(),
}


def _describe_folded(frames: list[Frame]) -> str:
    """Name the modules at both ends, as in `... 12 library frames (uvicorn.server to fastapi.routing)`."""
    ends = dict.fromkeys(each.module for each in (frames[0], frames[-1]) if each.module)
    return f"... {plural(len(frames), 'library frame')}" + (f" ({' to '.join(ends)})" if ends else "")


def _locate(frame: Frame) -> str:
    """`file:line:column`, as far as they are known."""
    if not frame.file or frame.line <= 0:
        return frame.file
    return f"{frame.file}:{frame.line}" + (f":{frame.column}" if frame.column > 0 else "")


def _qualify(frame: Frame, separator: str = ".") -> str:
    return separator.join(filter(None, [*frame.module.split("."), frame.function]))


def _begin(label: str, lines: Iterator[str]) -> Iterator[str]:
    yield label + next(lines)
    yield from lines
