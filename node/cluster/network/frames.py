"""The frame of a question or an answer, on a stream of a link or on a call.

    length of the payload, 4 bytes, big endian │ status, 1 byte │ payload │ SHA-256 of status and payload

A stream that a peer resets reads like one that ended. So a frame has its length in front and a checksum at the end.
"""

import hashlib
import struct
from collections.abc import Awaitable, Callable
from enum import IntEnum
from typing import Protocol

from node.cluster import NetworkError

MAX_PAYLOAD = 1024 * 1024  # bytes; larger answers are asked for in pages
WRITE_BYTES = 16 * 1024  # larger pieces break on links that deliver tiny segments
READ_BYTES = 64 * 1024
DIGEST_BYTES = 32
HEAD = struct.Struct(">IB")

Handler = Callable[[str, bytes], Awaitable[bytes]]


class ByteStream(Protocol):
    async def read(self, most: int, /) -> bytes: ...

    async def write(self, data: bytes, /) -> None: ...


class Status(IntEnum):
    """The kind of a frame: a question, or one of two answers."""

    OK = 0
    REQUEST = 1
    FAILED = 2


def encode_frame(status: Status, payload: bytes) -> bytes:
    return HEAD.pack(len(payload), status) + payload + _digest(status, payload)


async def write_frame(stream: ByteStream, status: Status, payload: bytes) -> None:
    frame = encode_frame(status, payload)
    for start in range(0, len(frame), WRITE_BYTES):
        await stream.write(frame[start : start + WRITE_BYTES])


async def read_frame(stream: ByteStream, most: int = MAX_PAYLOAD) -> tuple[int, bytes]:
    """Status and payload. Raises `EOFError` or the stream's own error at its end, NetworkError for a damaged frame."""
    length, status = HEAD.unpack(await _read(stream, HEAD.size))
    if length > most:
        raise NetworkError(f"the frame has {length} bytes: at most {most}")
    body = await _read(stream, length + DIGEST_BYTES)
    payload = body[:length]
    if body[length:] != _digest(status, payload):
        raise NetworkError("a frame does not match its checksum")
    return status, payload


async def exchange_frames(stream: ByteStream, question: bytes, most: int = MAX_PAYLOAD) -> bytes:
    """Send a question and return its answer. Raises like `read_frame`."""
    await write_frame(stream, Status.REQUEST, question)
    status, answer = await read_frame(stream, most)
    if status != Status.OK:
        raise NetworkError("the peer could not answer")
    return answer


def _digest(status: int, payload: bytes) -> bytes:
    return hashlib.sha256(bytes([status]) + payload).digest()


async def _read(stream: ByteStream, count: int) -> bytes:
    found = bytearray()
    while len(found) < count:
        piece = await stream.read(min(READ_BYTES, count - len(found)))
        if not piece:
            raise EOFError
        found += piece
    return bytes(found)
