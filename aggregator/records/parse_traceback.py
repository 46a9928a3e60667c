"""Finds the stack trace in a text that a program printed, and reads it: Python, JavaScript, Java, Go, Rust and Ruby.

The text may contain other lines before and after the stack trace. Only a stack trace near its end says why a program
ended. `traceback_text` does the opposite.
"""

import re
from collections.abc import Callable
from typing import NamedTuple

from aggregator import limits
from aggregator.records.python_traceback import Raised, is_other, is_start, read_python, split_type
from aggregator.records.record import ExceptionInfo, Frame, Link

HALF = limits.FRAMES // 2
LINES = 1_000  # that are read, from the end
LATER_LINES = 10  # that may follow a stack trace, for example those of `make`
BEFORE = 20  # lines before the first frame in which the message may begin

# Code that comes with the language. The program's own code matters more.
_JAVA = re.compile(
    r"^(?:javax?|jdk|(?:com\.)?sun|kotlinx?|scala|groovy|org\.(?:springframework|apache|junit|eclipse|hibernate))\."
)
_GO = re.compile(
    r"^(?:archive|bufio|bytes|compress|container|context|crypto|database|encoding|errors|fmt|html|image|internal|io|iter|log"
    r"|maps|math|mime|net|os|path|reflect|regexp|runtime|slices|sort|strconv|strings|sync|syscall|testing|text|time|unicode"
    r"|unsafe)(?:/|$)"
)
_RUST = ("std", "core", "alloc", "__rustc", "test", "proc_macro", "panic_unwind", "rust_panic")
_RUBY = re.compile(r"^<internal:|/(?:gems|lib/ruby)/")

# JavaScript and Java: `Type: message`, then lines that begin with `at`.
_AT = re.compile(r"^\s{1,40}at (?=\S)")
_HEAD = re.compile(
    r"^(?P<before>Exception in thread \"[^\"]{0,256}\" |Uncaught |Caused by: |\s{1,16}\[cause\]: )?"
    r"(?:<ref \*\d{1,9}> )?"  # Node marks an error that refers to itself
    r"(?P<type>[A-Za-z_$][\w.$]{0,255})(?: \[\w{1,99}\])?(?::(?: (?P<message>.*)|$)|$)"
)
# Node prints this between the frames of an error and those of the code that passed it on.
_EMITTED = "Emitted 'error' event "
_IN_JAVA = re.compile(
    r"^\s{1,40}at (?:[\w.@\-]{0,200}/){0,2}(?P<module>[\w.$]{1,512})\.(?P<function>[\w$<>]{1,256})"
    r"\((?P<file>[^():]{0,256})(?::(?P<line>\d{1,9}))?\)$"
)
_IN_JAVASCRIPT = re.compile(
    r"^\s{1,40}at (?:async )?(?:(?P<function>[^()]{1,256}) \()?(?:file://)?(?P<file>[^()]{1,1024}):(?P<line>\d{1,9}):\d{1,9}\)?"
    r"(?: \{)?$"
)
_SHOWN = re.compile(r"^(?:file://)?(?P<file>/.{1,1024}):(?P<line>\d{1,9})$")
_MORE = re.compile(r"^\s{1,16}\.\.\. (?P<count>\d{1,9}) (?:more|common frames omitted)$")
_ALIAS = re.compile(r" \[as [^\]]{1,99}\]$")
_LAMBDA = re.compile(r"^lambda\$(\w{1,256})\$\d{1,9}$")

_GO_HEADS = ("panic: ", "fatal error: ")
_GO_STACK = re.compile(r"^goroutine \d{1,18} \[")
_GO_FRAME = re.compile(
    r"^(?P<module>(?>[^()\s]{0,512}/)?[^()./\s]{1,256})\.(?P<function>\S{1,256}?)\((?:[^()]{0,1024})\)$"
)
_GO_PLACE = re.compile(r"^\t(?P<file>.{1,1024}?):(?P<line>\d{1,9})(?: \+0x[0-9a-f]{1,16})?$")
_GO_END = re.compile(r" \[recovered(?:, repanicked)?\]$")

_RUST_HEAD = re.compile(r"^thread '(?P<thread>[^']{0,99})' (?:\(\d{1,18}\) )?panicked at (?P<rest>.*)$")
_RUST_PLACE = re.compile(r"^(?P<file>[^\s'][^']{0,1024}?):(?P<line>\d{1,9}):\d{1,9}:?$")
_RUST_OLD = re.compile(r"^'(?P<message>.{0,8192})', (?P<place>[^']{1,1024})$")
_RUST_FRAME = re.compile(r"^\s{0,4}\d{1,5}: (?:\s{0,20}0x[0-9a-f]{1,16} - )?(?P<name>\S.{0,1024})$")
_RUST_NOISE = re.compile(
    r"::h[0-9a-f]{16}$|\[[0-9a-f]{8,16}\]|(?:::\{\{closure\}\}|::\{closure#\d{1,9}\}){1,9}$"
)
_RUST_CRATE = re.compile(r"\b[A-Za-z_]\w{0,99}(?=::)")

_RUBY_HEAD = re.compile(
    r"^(?P<file>\S.{0,1024}?):(?P<line>\d{1,9}):in [`'](?P<function>[^']{1,256})': (?P<message>.*)$"
)
_RUBY_FRAME = re.compile(
    r"^\s{1,16}from (?P<file>\S.{0,1024}?):(?P<line>\d{1,9}):in [`'](?P<function>[^']{1,256})'$"
)
_RUBY_TYPE = re.compile(r" ?\((?P<type>[A-Z][\w:]{0,256})\)$")
_RUBY_AROUND = re.compile(r"^(?:(?:block(?: \(\d{1,3} levels\))?|rescue|ensure) in ){1,9}")


class StackTrace(NamedTuple):
    """The exceptions that a text tells of, as in a record."""

    exceptions: list[ExceptionInfo]
    messages: list[str]  # one for each exception


Read = tuple[Raised | None, int]  # the exception, and the number of the line after it
Reader = Callable[[list[str], int], Read]


def parse_traceback(text: str) -> StackTrace | None:
    """The last stack trace in `text`, or None if there is none near its end."""
    tail = text.split("\n")[-LINES:]
    lines = [line.rstrip("\r") for line in tail if not line.startswith(_EMITTED)]
    last: Raised | None = None
    index = end = 0
    while index < len(lines):
        reader = _choose_reader(lines[index])
        if reader is None:
            index += 1
            continue
        raised, index = reader(lines, index)
        if raised is None:
            continue
        end = index
        # A Rust program may only say that one of its threads panicked. The panic of the thread says why.
        is_about_thread = raised.type == "panic" and raised.message.endswith("value: Any { .. }")
        if last is None or not is_about_thread:
            last = raised
    later = sum(1 for line in lines[end:] if line.strip())
    return _flatten(last) if last and later <= LATER_LINES else None


def _choose_reader(line: str) -> Reader | None:
    if is_start(line):
        return read_python
    if line.startswith(_GO_HEADS):
        return _read_go
    if line.startswith("thread '") and " panicked at " in line:
        return _read_rust
    if " at " in line[:20] or line.startswith("\tat "):
        return _read_at if _AT.match(line) else None
    if ":in " in line and _RUBY_HEAD.match(line):
        return _read_ruby
    return None


def _flatten(raised: Raised) -> StackTrace:
    """All exceptions in one list. Each one comes after the one that it belongs to."""
    trace = StackTrace([], [])
    todo: list[tuple[Raised, Link, int]] = [(raised, "", 0)]
    while todo and len(trace.exceptions) < limits.EXCEPTIONS:
        raised, link, parent = todo.pop()
        todo.extend((child, how, len(trace.exceptions)) for how, child in reversed(raised.children))
        del raised.frames[HALF:-HALF]  # a record with more frames is refused
        kind = raised.type or "Error"  # the text of a cause or a member may be cut off
        trace.exceptions.append(ExceptionInfo(kind, raised.module, link, parent, raised.frames))
        trace.messages.append(raised.message)
    return trace


def _read_at(lines: list[str], start: int) -> Read:
    """An error of JavaScript or Java. `lines[start]` is its first frame, and the message is before it."""
    head = _find_head(lines, start)
    first = raised = _read_head(lines[head:start])
    outer: list[Frame] = []  # the frames of the exception that `raised` is the cause of
    is_open = False  # JavaScript prints the properties of an error in braces
    index = start
    while index < len(lines):
        line = lines[index]
        index += 1
        found = _HEAD.match(line)
        if found and (found["before"] or "").endswith(": "):
            end = index
            while end < len(lines) and not _AT.match(lines[end]) and end - index < BEFORE:
                end += 1
            cause = _read_head(lines[index - 1 : end])
            raised.children.append(("cause", cause))
            outer, raised, index = raised.frames, cause, end
        elif more := _MORE.match(line):
            shared = min(int(more["count"]), limits.FRAMES - len(raised.frames))
            raised.frames += outer[len(outer) - shared :] if 0 < shared <= len(outer) else []
        elif line.startswith("    ... ") and line.endswith(" lines matching cause stack trace ..."):
            continue
        elif _AT.match(line):
            frame = _read_java(line) or _read_javascript(line)
            raised.frames += [frame] if frame else []
            is_open = is_open or line.endswith(" {")
        elif line == "}" and is_open:
            break
        elif not is_open and not line.startswith("\t"):  # Java indents suppressed exceptions
            index -= 1
            break
    if first.type == "SyntaxError":
        first.frames = _find_shown_line(lines[max(0, head - BEFORE) : head]) or first.frames
    _reverse_frames(first)
    return first, index


def _find_head(lines: list[str], frame: int) -> int:
    """The number of the line in which the message before a frame begins."""
    begin = frame
    while begin > max(0, frame - BEFORE):
        above = lines[begin - 1]
        if not above.strip() or _AT.match(above):
            break
        begin -= 1
    typed = [(index, found) for index in range(begin, frame) if (found := _HEAD.match(lines[index]))]
    for index, found in typed:
        if found["before"] or _is_type(found["type"]):
            return index
    for index, found in typed:
        if found["type"][0].isupper():
            return index
    return max(begin, frame - 1)


def _is_type(name: str) -> bool:
    last = name.rpartition(".")[2]
    return last.endswith(("Error", "Exception", "Throwable", "Rejection")) or (
        last != name and last[:1].isupper()
    )


def _read_head(lines: list[str]) -> Raised:
    found = _HEAD.match(lines[0]) if lines else None
    if not found:
        return Raised("Error", "", "\n".join(lines))
    module, type = split_type(found["type"].replace("$", "."))
    message = "\n".join([found["message"] or "", *lines[1:]])
    return Raised(type, module, message.strip())


def _read_java(line: str) -> Frame | None:
    found = _IN_JAVA.match(line)
    if not found:
        return None
    function = _LAMBDA.sub(r"\1", found["function"])
    module = found["module"].replace("$", ".")  # a class within a class
    in_app = False if _JAVA.match(module) else None
    return Frame(function, module, found["file"], int(found["line"] or 0), in_app)


def _read_javascript(line: str) -> Frame | None:
    found = _IN_JAVASCRIPT.match(line)
    if not found:  # a built-in function, without a file
        return None
    # "?" as SDKs of Sentry write it
    function = _ALIAS.sub("", found["function"] or "?").replace("<anonymous>", "?")
    return Frame(function, "", found["file"], int(found["line"]))


def _find_shown_line(lines: list[str]) -> list[Frame]:
    """The place of a syntax error, which JavaScript shows before the message. The frames are those of the loader."""
    shown = [found for line in lines if (found := _SHOWN.match(line))]
    return [Frame("<module>", "", found["file"], int(found["line"])) for found in shown[-1:]]


def _reverse_frames(raised: Raised) -> None:
    """Only Python prints the outermost frame first."""
    todo = [raised]
    while todo:
        raised = todo.pop()
        raised.frames = raised.frames[: limits.FRAMES][::-1]
        todo += [child for _, child in raised.children]


def _read_go(lines: list[str], start: int) -> Read:
    """A panic, and the goroutine that panicked. `lines[start]` has the message."""
    index = start + 1
    while index < len(lines) and not _GO_STACK.match(lines[index]):
        if index - start > BEFORE:
            return None, start + 1
        index += 1
    # a function that handled a panic may have panicked again
    said = [line for line in lines[start:index] if line and not line.startswith("[signal ")]
    last = max(number for number, line in enumerate(said) if line.lstrip().startswith(_GO_HEADS))
    kind, _, text = said[last].lstrip().partition(": ")
    message = "\n".join([_GO_END.sub("", text), *said[last + 1 :]])
    raised = Raised(kind, "", message)
    raised.frames, index = _read_goroutine(lines, index + 1)
    _reverse_frames(raised)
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
        if not found and not lines[index].startswith(("\t", "panic(", "created by ")):
            break
        place = _GO_PLACE.match(lines[index + 1]) if found and index + 1 < len(lines) else None
        if found and place:
            in_app = False if _GO.match(found["module"]) else None
            frames.append(
                Frame(found["function"], found["module"], place["file"], int(place["line"]), in_app)
            )
        index += 1
    return frames, index


def _read_rust(lines: list[str], start: int) -> Read:
    """A panic. Without `RUST_BACKTRACE=1` it names only a file and a line."""
    head = _RUST_HEAD.match(lines[start])
    if not head:
        return None, start + 1
    old = _RUST_OLD.match(head["rest"])  # before Rust 1.73
    place = _RUST_PLACE.match(old["place"] if old else head["rest"])
    index = start + 1
    while index < len(lines) and lines[index] and index - start <= BEFORE:
        if lines[index].startswith(("stack backtrace:", "note: run with ")) or is_other(lines[index]):
            break
        index += 1
    below = "\n".join(lines[start + 1 : index]).strip()
    raised = Raised("panic", "", old["message"] if old else below)
    if index < len(lines) and lines[index].startswith("stack backtrace:"):
        raised.frames, index = _read_backtrace(lines, index + 1)
        _reverse_frames(raised)
    if place and not raised.frames:
        raised.frames = [Frame("", "", place["file"], int(place["line"]))]
    is_note = index < len(lines) and lines[index].startswith("note: ")
    return raised, index + is_note


def _read_backtrace(lines: list[str], index: int) -> tuple[list[Frame], int]:
    frames: list[Frame] = []
    while index < len(lines):
        found = _RUST_FRAME.match(lines[index])
        if not found and not _AT.match(lines[index]):
            break
        index += 1
        if found and "__rust_end_short_backtrace" in found["name"]:
            frames = []  # what came later handled the panic
        elif found:
            below = lines[index].strip().removeprefix("at ") if index < len(lines) else ""
            frames.append(_make_rust_frame(found["name"], _RUST_PLACE.match(below)))
    return [frame for frame in frames if frame.in_app is None] or frames, index


def _make_rust_frame(name: str, place: re.Match[str] | None) -> Frame:
    for _ in range(2):  # a hash after the name, and a closure before the hash
        name = _RUST_NOISE.sub("", name)
    crate = _RUST_CRATE.search(name)
    in_app = None if crate and crate[0] not in _RUST else False
    module, _, function = name.rpartition("::")
    if name.startswith("<"):  # `<shop::Cart as core::fmt::Display>::fmt`
        module = module[1:].partition(" as ")[0].rstrip(">")
    return Frame(
        function,
        module.replace("::", "."),
        place["file"] if place else "",
        int(place["line"]) if place else 0,
        in_app,
    )


def _read_ruby(lines: list[str], start: int) -> Read:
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
    _reverse_frames(first)
    return (first if first.type else None), max(index, start + 1)


def _make_ruby_frame(found: re.Match[str]) -> Frame:
    function = _RUBY_AROUND.sub("", found["function"]).rpartition("#")[2]
    in_app = False if _RUBY.search(found["file"]) else None
    return Frame(
        "<module>" if function == "<main>" else function, "", found["file"], int(found["line"]), in_app
    )
