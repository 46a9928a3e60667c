"""The one policy for turning bytes into text: UTF-16 after its byte order mark, and otherwise UTF-8.

Notepad and PowerShell write such marks. The mark is no part of the text, and no other encoding is guessed. `exec` and
`follow` run without dependencies, so this module uses only the standard library's codecs.
"""

import codecs

_UTF16_MARKS = (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)
# The lookup loads both codecs now, because a running `exec` must need no further files.
UTF8, UTF16 = codecs.lookup("utf-8-sig").name, codecs.lookup("utf-16").name


def choose_encoding(start: bytes) -> str:
    """Return the codec for data that begins with `start`. The first two bytes decide."""
    return UTF16 if start.startswith(_UTF16_MARKS) else UTF8


def decode_text(data: bytes, errors: str = "strict") -> str:
    """Use `errors="replace"` for a program's output. Otherwise invalid bytes raise `UnicodeDecodeError`."""
    return data.decode(choose_encoding(data), errors)


class OutputDecoder:
    """Decodes a program's output that arrives in pieces, and replaces invalid bytes."""

    def __init__(self) -> None:
        self._start = b""
        self._decoder: codecs.IncrementalDecoder | None = None

    def decode(self, data: bytes, final: bool = False) -> str:
        if self._decoder is None:
            data = self._start = self._start + data
            if not final and data in (b"", b"\xff", b"\xfe"):  # The next byte may complete a mark.
                return ""
            self._start, self._decoder = (
                b"",
                codecs.getincrementaldecoder(choose_encoding(data))("replace"),
            )
        return self._decoder.decode(data, final)
