"""Completes the names of functions in a traceback that a Python program has printed.

Python prints `total`, but an error is recognised by `shop.cart` and `Cart.total`. The program's files say the rest. So
an error has the same signature, whether the library reports it or `aggregator exec` reads its traceback.
"""

from __future__ import annotations

import os
import re
import stat

from aggregator.client.build import working_directory
from aggregator.output.statement import is_unfinished, join_statement

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

HEADERS = ("Traceback (most recent call last):", "Exception Group Traceback (most recent call last):")
FILE_BYTES = 1024 * 1024  # larger files are not read
FILES = 100
FRAMES = 500  # the functions of further ones keep their short names
STATEMENT_LINES = 100  # that are searched for the beginning of a statement
REPEATS = 3  # of a frame in one traceback; a recursion has a thousand

_FRAME = re.compile(r'^([ |]{2,80}File "([^"]{1,4096})", line (\d{1,9}), in )([\w<>]{1,256})$')
# The beginning of a block. Other lines do not count, because texts of several lines may begin at any column.
_BLOCK = re.compile(
    r"^([ \t]*)(?:(?:async +)?(def|class) +(\w+)"
    r"|(?:if|elif|else|try|except|finally|with|for|while|match|case|async)\b[^\n]*:\s*(?:#.*)?$)"
)
_PACKAGES = re.compile(r"^.*/(?:site-packages|dist-packages|lib(?:64)?/python3\.\d+t?)/")


def complete_names(lines: Sequence[str]) -> list[str]:
    """`lines`, in which each frame names its function as `shop.cart:Cart.total` if its file can be read."""
    names = _Names(*_find_main(lines))
    completed: list[str] = []
    seen: dict[str, int] = {}
    is_quoted = False  # the traceback of another process, as a message
    has_frames = is_left_out = False
    for before, line in zip(("", *lines), lines, strict=False):
        text = line.lstrip(" |+")
        is_quoted = is_quoted != (line == '"""')
        if text in HEADERS and not is_quoted:
            has_frames = True
            seen.clear()
        elif not has_frames or not line.startswith(" "):  # the type and message follow the frames
            has_frames = is_left_out = False
        elif frame := _FRAME.match(line):
            seen[line] = seen.get(line, 0) + 1
            is_left_out = seen[line] > REPEATS
            line = frame[1] + names.complete(frame[2], int(frame[3]), frame[4])
        elif is_unfinished(text) and (frame := _FRAME.match(before)):
            line = line.removesuffix(text) + names.complete_statement(frame[2], int(frame[3]), text)
        if not is_left_out:
            completed.append(line)
    return completed


def _find_main(lines: Sequence[str]) -> tuple[str, bool]:
    """The file of the main program, and whether it was started with `python -m`."""
    starts = [number for number, line in enumerate(lines) if line.lstrip(" +") in HEADERS]
    is_module = False
    for line in lines[starts[-1] :] if starts else ():
        frame = _FRAME.match(line)
        if frame and frame[4] == "<module>":
            return frame[2], is_module
        is_module = is_module or bool(frame)  # frames of `runpy` come first
    return "", False


class Source:
    """The lines of a file, and the blocks that begin in it."""

    def __init__(self, text: str) -> None:
        self.lines = text.split("\n")
        # number of the line, its indentation, `def` or `class`, name
        self.blocks: list[tuple[int, int, str, str]] = []
        for number, line in enumerate(self.lines, 1):
            if found := _BLOCK.match(line):
                self.blocks.append((number, len(found[1]), found[2] or "", found[3] or ""))


class _Names:
    """The names of functions and modules in the files of a program."""

    def __init__(self, main: str, is_module: bool) -> None:
        self._main = main
        # where Python looks first
        self._root = working_directory() if is_module else os.path.dirname(main)
        self._files: dict[str, Source | None] = {}
        self._left = FRAMES

    def complete(self, file: str, line: int, function: str) -> str:
        self._left -= 1
        if file not in self._files and len(self._files) < FILES:
            text = _read_text(file)
            self._files[file] = Source(text) if text else None
        source = self._files.get(file)
        is_readable = source and 0 < line <= len(source.lines) and self._left >= 0
        is_below = self._root and file.startswith(f"{self._root}/")
        is_placed = is_below or file == self._main or _PACKAGES.match(file)
        if not is_readable and not is_placed:
            return function
        if source and is_readable and function != "<module>":
            function = qualify(source, line, function)
        module = "__main__" if file == self._main else name_module(file, self._root)
        return f"{module}:{function}"

    def complete_statement(self, file: str, line: int, text: str) -> str:
        """Python may print only the first line, `text`. The file must agree, because output can name any file."""
        source = self._files.get(file)
        lines = source.lines[line - 1 :] if source and file.endswith(".py") else []
        return join_statement(text, lines[1:]) if lines and lines[0].strip() == text else text


def _read_text(path: str) -> str:
    """The text of an ordinary file. The path comes from the output of a program, so it may name anything."""
    if not os.path.isfile(path):  # merely opening a device can rewind a tape, or restart the machine
        return ""
    try:
        with open(
            os.open(path, os.O_RDONLY | os.O_NONBLOCK), encoding="utf-8", errors="replace"
        ) as file:
            status = os.fstat(file.fileno())
            if stat.S_ISREG(status.st_mode) and status.st_size <= FILE_BYTES:
                return file.read(FILE_BYTES)
    except OSError, ValueError:
        pass
    return ""


def name_module(file: str, root: str) -> str:
    """The name under which a program imports `file`. `root` is the folder in which it looks first."""
    path = file.removesuffix(".py").removesuffix("/__init__")
    packages = _PACKAGES.match(path)
    if packages:
        path = path[packages.end() :]
    elif root and path.startswith(root.rstrip("/") + "/"):
        path = path[len(root.rstrip("/")) + 1 :]
    else:
        above = os.path.dirname(path)
        while len(above) > 1 and os.path.exists(f"{above}/__init__.py"):
            above = os.path.dirname(above)
        path = path[len(above.rstrip("/")) + 1 :]
    return path.replace("/", ".")


def qualify(source: Source, number: int, function: str) -> str:
    """`Cart.total` for the function `total` that contains line `number`."""
    is_inline = function.startswith("<")  # a lambda or comprehension
    name = function if is_inline else ""
    # indentation of the last block that was found
    inner = _statement_indent(source, number) if is_inline else -1
    for start, indent, kind, block in reversed(source.blocks):
        if start > number or (block != function if inner < 0 else indent >= inner):
            continue
        inner = indent
        if kind:
            around = f"{block}.<locals>" if kind == "def" else block
            name = f"{around}.{name}" if name else block
        if not indent:
            break
    return name or function


def _statement_indent(source: Source, number: int) -> int:
    """The indentation of line `number`, or of the line that opens the brackets around it."""
    *before, line = source.lines[max(0, number - STATEMENT_LINES) : number]
    inner = len(line) - len(line.lstrip())
    for line in reversed(before):
        indent = len(line) - len(line.lstrip())
        if line.strip() and indent < inner:
            if not line.rstrip().endswith(("(", "[", "{")):
                break
            inner = indent
    return inner
