"""Reads the panics of Rust."""

import re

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


def is_start(line: str) -> bool:
    return line.startswith("thread '") and " panicked at " in line


def is_echo(raised: Raised) -> bool:
    """Whether a panic only says that another thread panicked. The panic of that thread says why."""
    return raised.type == "panic" and raised.message.endswith(
        ("Any { .. }", "a scoped thread panicked", "PoisonError { .. }")
    )


def read_rust(lines: list[str], start: int, is_running: bool) -> Read:
    """A panic. Without `RUST_BACKTRACE=1` it names only a file and a line."""
    head = _RUST_HEAD.match(lines[start])
    if not head:
        return None, start + 1
    old = _RUST_OLD.match(head["rest"])  # before Rust 1.73
    place = _RUST_PLACE.match(old["place"] if old else head["rest"])
    index = start + 1
    while index < len(lines) and lines[index] and index - start <= BEFORE:
        if lines[index].startswith(("stack backtrace:", "note: run with ", "thread '")) or is_other(
            lines[index]
        ):
            break
        index += 1
    is_ended = index < len(lines) and lines[index].startswith(("stack backtrace:", "note: "))
    if is_running and not is_ended:  # only the first panic of a process ends with a note
        later = range(start + (1 if old else 2), index)
        index = next((number for number in later if not lines[number].startswith(" ")), index)
    below = "\n".join(lines[start + 1 : index]).strip()
    raised = Raised("panic", "", old["message"] if old else below)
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
