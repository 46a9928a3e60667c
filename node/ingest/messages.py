"""Messages on the ingest socket, in both forms: MessagePack frames and JSON lines."""

import re
import struct
from typing import Any

import msgspec

from aggregator.base import limits, shapes
from aggregator.base.text import UNREADABLE, brief
from aggregator.records.record import REPEAT_BYTES, BadRecord, Head
from aggregator.records.typed import BOM, tidy

LENGTH = struct.Struct(">I")
JSON_STARTS = b"{ \t\r\n" + BOM[:1]  # no frame and no map of MessagePack begins with one of these bytes

Answer = dict[str, Any]


class Sent(Head, frozen=True, kw_only=True, gc=False):
    """The head of a record as a client sends it."""

    seq: int | None = None
    want: bool = False  # answer with signature and issue
    dropped: int = 0  # errors that the program dropped since it last said so
    # Unix seconds. The record does not count if another reporter has sent the same error since then.
    unless_since: float = 0.0
    shape: msgspec.Raw = msgspec.Raw()  # a version of `aggregator.base.shapes`; anything else is ignored
    counted: bool = False  # with `unless_since`: it counts nothing, and only makes a recent error worse

    def asks_shape(self, json: bool) -> bool:
        """Whether the answer should say which values are free."""
        return self.asks_version(shapes.VERSION, json) or self.asks_version(1, json)

    def asks_version(self, version: int, json: bool) -> bool:
        return self.want and bytes(self.shape) == (b"%d" if json else b"%c") % version


class _Hello(msgspec.Struct, frozen=True):
    """The first map of a session. In JSON, the session is written as hex digits."""

    hello: int
    session: bytes


class _JsonHello(msgspec.Struct, frozen=True):
    hello: int
    session: str


class _Numbered(msgspec.Struct, frozen=True):
    seq: int


class _Named(msgspec.Struct, frozen=True):
    service: str = ""


decode = msgspec.msgpack.Decoder(Sent).decode
_decode_json = msgspec.json.Decoder(Sent).decode
_RAW_FIELDS = [(name, msgspec.Raw, msgspec.Raw()) for name in Sent.__struct_fields__]
_decode_fields = msgspec.json.Decoder(msgspec.defstruct("Raw", _RAW_FIELDS, omit_defaults=True)).decode


def decode_json(line: bytes | memoryview) -> Sent:
    try:
        return _decode_line(line)
    except msgspec.DecodeError:
        return _decode_line(tidy(line))


def _decode_line(line: bytes | memoryview) -> Sent:
    """If a long line repeats a field, only its last value is parsed."""
    return _decode_json(msgspec.json.encode(_decode_fields(line)) if len(line) > REPEAT_BYTES else line)


def find_frame(buffer: bytearray, start: int, end: int) -> tuple[int, int]:
    """Begin and end of the frame at `start`. It is complete if its end is not after `end`."""
    begin = start + LENGTH.size
    if begin > end:
        return start, end + 1
    return begin, begin + LENGTH.unpack_from(buffer, start)[0]


def find_line(buffer: bytearray, start: int, end: int) -> tuple[int, int]:
    """The same for a line with its line end."""
    return start, buffer.find(b"\n", start, end) + 1 or end + 1


def session_in(frame: memoryview, json: bool) -> bytes | None:
    """The session that a hello names; None if the frame is not a hello. Raises `BadRecord`."""
    try:
        if json:
            hello = msgspec.json.decode(bytes(frame).removeprefix(BOM), type=_JsonHello)
            session = (
                bytes.fromhex(hello.session) if re.fullmatch(r"[0-9a-fA-F]{32}", hello.session) else b""
            )
        else:
            hello = msgspec.msgpack.decode(frame, type=_Hello)
            session = hello.session
    except UNREADABLE:
        return None
    if len(session) != limits.SESSION_BYTES:
        raise BadRecord(f"session: expected {limits.SESSION_BYTES} bytes, in JSON as hex digits")
    if hello.hello != 1:
        raise BadRecord(f"hello is {brief(hello.hello)}: this node supports only version 1")
    return session


def number_in(frame: memoryview, json: bool) -> int | None:
    """The number of a refused record, if it can be read."""
    try:
        return (msgspec.json if json else msgspec.msgpack).decode(frame, type=_Numbered).seq
    except UNREADABLE:
        return None


def service_in(frame: memoryview, json: bool) -> str:
    """The service that a refused record names, or an empty text."""
    try:
        return (msgspec.json if json else msgspec.msgpack).decode(frame, type=_Named).service
    except UNREADABLE:
        return ""


def is_json(line: bytes) -> bool:
    """Whether the line is complete."""
    try:
        msgspec.json.decode(line.lstrip().removeprefix(BOM), type=msgspec.Raw)
    except UNREADABLE:
        return False
    return True


def encode(answer: Answer, json: bool) -> bytes:
    """An answer with its length or line end."""
    if json:
        return msgspec.json.encode(answer) + b"\n"
    body = msgspec.msgpack.encode(answer)
    return LENGTH.pack(len(body)) + body
