"""Turns the bytes of a command into the lines that a terminal would show, in bounded memory."""

import re

from aggregator.base.decoding import UTF16, OutputDecoder, choose_encoding
from aggregator.output.line_ends import ESCAPES, LineEnds

LINE_BYTES = 64 * 1024  # the rest of a line is dropped; a line of JSON may hold a whole stack trace
END_BYTES = 4_096  # of a longer line of JSON, because its level may come last
TAIL_BYTES = 512 * 1024  # Java prints 1,024 frames for each exception
TAIL_LINES = 5_000

_FIELD = re.compile(r', ?"[\w.@\-]{1,64}+":')
_BAR = re.compile(r"\d ?%|\d/\d|(?:it|B)/s|^\W*+$")
_AFTER_BAR = re.compile(r"^[^|]{0,99}%\|[^|]{0,300}\|[^\]]{0,200}\](?=\S)")  # tqdm does not end its line


def clean(line: str) -> str:
    """`line` without colours, and without the progress bars that it has overwritten."""
    if "\x1b" in line:
        line = ESCAPES.sub("", line)
    if "\r" in line:
        parts = line.rstrip("\r").split("\r")
        line = (
            parts[-1] if parts[-1].strip() else next((p for p in parts[::-1] if not _BAR.search(p)), "")
        )
    if "%|" in line:
        line = _AFTER_BAR.sub("", line)
    if line.startswith("\u00a0"):  # a stack trace that was copied from a web page
        line = line.replace("\u00a0", " ")
    return line.removeprefix("\ufeff")  # `cat` and log collectors leave the marks of further files.


class LineSplitter:
    """Returns clean lines. `line_bytes` limits the size of a line in UTF-8."""

    def __init__(self, line_bytes: int = LINE_BYTES) -> None:
        self._most = line_bytes
        self._rest = b""
        self._ends = LineEnds()
        self._decoder = OutputDecoder()

    def feed(self, data: bytes) -> list[str]:
        """The lines that `data` completes."""
        data = self._decoder.decode(data).encode()
        mended = self._ends.mend(self._rest.decode("latin-1"), data.decode("latin-1"))  # keeps each byte
        *lines, rest = mended.encode("latin-1").split(b"\n")
        self._rest = self._cut(rest)
        return [
            _decode(self._mend(self._cut(line)) if len(line) >= self._most else line) for line in lines
        ]

    def close(self) -> list[str]:
        """The last line, if no `\\n` ended it."""
        rest, self._rest = self._rest + self._decoder.decode(b"", final=True).encode(), b""
        return [_decode(self._mend(rest))] if rest else []

    def _cut(self, line: bytes) -> bytes:
        if len(line) > self._most:
            line = line[line.rfind(b"\r", 0, -1) + 1 :]
        if len(line) > self._most and self._is_json(line):
            return line[: self._most - END_BYTES] + line[-END_BYTES:]
        return line[: self._most]

    def _mend(self, line: bytes) -> bytes:
        """Join the two ends of a cut line of JSON between words, because half a secret is not recognised."""
        if len(line) < self._most or not self._is_json(line):
            return line
        start = line[:-END_BYTES]
        start = start[: max(start.rfind(mark) for mark in b' ,"') + 1].rstrip(b"\\")
        field = _FIELD.search(line[-END_BYTES:].decode("latin-1"))
        return start + b'..."' + (line[field.start() - END_BYTES :] if field else b"}")

    def _is_json(self, line: bytes) -> bool:
        return self._most > 2 * END_BYTES and b'{"' in line[:500]


def _decode(line: bytes) -> str:
    return clean(line.decode(errors="replace"))  # The limit may have cut a character in two.


class Tail:
    """The end of an output. It is decoded only when somebody asks for the lines."""

    def __init__(self) -> None:
        self._start = b""
        self._data = bytearray()
        self._is_cut = False

    def feed(self, data: bytes) -> None:
        self._start += data[: 2 - len(self._start)]
        self._data += data
        if (extra := (len(self._data) - TAIL_BYTES) // 2 * 2) > 0:  # even, for UTF-16
            del self._data[:extra]
            self._is_cut = True

    def keep_last(self, size: int) -> Tail:
        """Return a tail with only the last `size` bytes."""
        if size >= len(self._data):
            return self
        shorter = Tail()
        shorter.feed(bytes(self._data[len(self._data) - size :]))
        return shorter

    def lines(self) -> list[str]:
        splitter = LineSplitter()
        if self._is_cut and choose_encoding(self._start) == UTF16:
            splitter.feed(self._start)
        lines: list[str] = []
        for start in range(0, len(self._data), LINE_BYTES):
            lines = lines[-TAIL_LINES:] + splitter.feed(bytes(self._data[start : start + LINE_BYTES]))
        lines += splitter.close()
        # Half a line may hold half a secret, which redaction does not recognise.
        return (lines[1:] if self._is_cut and len(lines) > 1 else lines)[-TAIL_LINES:]
