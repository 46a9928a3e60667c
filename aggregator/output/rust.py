"""Reads the panics of Rust, and the causes that anyhow prints below the message of an error."""

import re
from collections.abc import Sequence

from aggregator.output.noise import is_other
from aggregator.output.raised import AT, BEFORE, Frame, Raised, Read, reverse_frames

_RUST = ("std", "core", "alloc", "__rustc", "test", "proc_macro", "panic_unwind", "rust_panic")
_RUST_HEAD = re.compile(r"^thread '(?P<thread>[^']{0,99})' (?:\(\d{1,18}\) )?panicked at (?P<rest>.*)$")
_RUST_PLACE = re.compile(r"^(?P<file>[^\s'][^']{0,1024}?):(?P<line>\d{1,9}):(?P<column>\d{1,9}):?$")
_RUST_OLD = re.compile(r"^'(?P<message>.{0,8192})', (?P<place>[^']{1,1024})$")
_RUST_FRAME = re.compile(r"^\s{0,4}\d{1,5}: (?:\s{0,20}0x[0-9a-f]{1,16} - )?(?P<name>\S.{0,1024})$")
_RUST_NOISE = re.compile(
    r"::h[0-9a-f]{16}$|\[[0-9a-f]{8,16}\]|(?:::\{\{closure\}\}|::\{closure#\d{1,9}\}){1,9}$"
)
_RUST_CRATE = re.compile(r"\b[A-Za-z_]\w{0,99}(?=::)")
_CAUSE_NUMBER = re.compile(r"^ {3,8}\d{1,2}: ")
_CAUSE_LINES = 200

ANYHOW_BACKTRACE = "Stack backtrace:"  # A panic writes these words in small letters.
_AFTER_MESSAGE = ("stack backtrace:", "note: run with ", "thread '")


def is_start(line: str) -> bool:
    return line.startswith("thread '") and " panicked at " in line


def is_echo(raised: Raised) -> bool:
    """Whether a panic only says that another thread panicked. The panic of that thread says why."""
    if raised.type != "panic":
        return False
    endings = ("Any { .. }", "a scoped thread panicked", "PoisonError { .. }")
    return raised.message.endswith(endings) or is_joined_panic(raised)


def is_joined_panic(raised: Raised) -> bool:
    """Whether a panic only says that a task of tokio has panicked."""
    return raised.type == "panic" and "JoinError::Panic(" in raised.message


def read_cause(lines: Sequence[str], start: int) -> tuple[str, int]:
    """The innermost cause of the error whose message ends before `start`, and the index after its last line.

    For `Caused by:`, `0: cannot read the file` and `1: Permission denied`, the cause is `Permission denied`. Only the
    first line of a cause counts, because its further lines often quote the input.
    """
    heading = _find_heading(lines, start, "Caused by:")
    if heading is None:
        return "", skip_backtrace(lines, start)
    # env_logger indents the whole block. Cargo indents its own causes by only two spaces.
    margin = lines[heading].partition("C")[0] + "   "
    causes: list[str] = []
    end = heading + 1
    for index, line in enumerate(lines[end : end + _CAUSE_LINES], end):
        if line.startswith(margin) and line.strip():
            causes.append(line)
            end = index + 1
        elif line.strip():
            break
    if not causes:
        return "", start
    numbered = [each for each in causes if _CAUSE_NUMBER.match(each)]
    innermost = numbered[-1] if _CAUSE_NUMBER.match(causes[0]) else causes[0]
    return _CAUSE_NUMBER.sub("", innermost).strip(), skip_backtrace(lines, end)


def join_cause(message: str, cause: str) -> str:
    return f"{message.rstrip(' :.')}: {cause}" if cause else message


def skip_backtrace(lines: Sequence[str], start: int) -> int:
    """The index after anyhow's backtrace, or `start` if none begins there.

    The frames do not name the error, so that it has the same name with and without `RUST_BACKTRACE=1`.
    """
    heading = _find_heading(lines, start, ANYHOW_BACKTRACE)
    if heading is None or not "".join(lines[heading + 1 : heading + 2]).lstrip().startswith("0: "):
        return start
    margin, end = lines[heading].partition("S")[0] + " ", heading + 1
    while end < len(lines) and lines[end].startswith(margin):
        end += 1
    return end


def _find_heading(lines: Sequence[str], start: int, heading: str) -> int | None:
    """An empty line precedes a heading, unless the journal has dropped it."""
    index = start + 1 if start < len(lines) and not lines[start].strip() else start
    return index if index < len(lines) and lines[index].strip() == heading else None


def read_rust(lines: list[str], start: int, is_running: bool) -> Read:
    """A panic. Without `RUST_BACKTRACE=1` it names only a file and a line."""
    head = _RUST_HEAD.match(lines[start])
    if not head:
        return None, start + 1
    old = _RUST_OLD.match(head["rest"])  # before Rust 1.73
    place = _RUST_PLACE.match(old["place"] if old else head["rest"])
    index = start + 1
    while index < len(lines) and lines[index] and index - start <= BEFORE:
        if lines[index].startswith(_AFTER_MESSAGE) or is_other(lines[index]):
            break
        index += 1
    is_ended = index < len(lines) and lines[index].startswith(("stack backtrace:", "note: "))
    if is_running and not is_ended:  # only the first panic of a process ends with a note
        later = range(start + (1 if old else 2), index)
        index = next((number for number in later if not lines[number].startswith(" ")), index)
    below = "\n".join(lines[start + 1 : index]).strip()
    cause, index = read_cause(lines, index)
    raised = Raised("panic", "", join_cause(old["message"] if old else below, cause))
    if index < len(lines) and lines[index].startswith("stack backtrace:"):
        raised.frames, index = _read_backtrace(lines, index + 1)
        reverse_frames(raised)
    if place and not raised.frames:
        raised.frames = [Frame("", "", place["file"], int(place["line"]), column=int(place["column"]))]
    is_note = index < len(lines) and lines[index].startswith("note: ")
    return raised, index + is_note


def _read_backtrace(lines: list[str], index: int) -> tuple[list[Frame], int]:
    frames: list[Frame] = []
    while index < len(lines):
        found = _RUST_FRAME.match(lines[index])
        if not found and not AT.match(lines[index]):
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
        column=int(place["column"]) if place else 0,
    )
