"""The body of a request of a Sentry SDK, read piece by piece.

An envelope is a line of JSON, and then for each item another such line and its payload. An attachment or a replay may
have many megabytes, so payloads that nobody reads are dropped while they arrive. A piece is small, so a bomb neither
fills memory nor blocks the node.
"""

import zlib
from collections.abc import AsyncGenerator, Callable, Iterator
from contextlib import aclosing, suppress
from functools import partial
from importlib import import_module
from importlib.util import find_spec
from itertools import islice
from typing import Any
from urllib.parse import unquote

import msgspec
import trio

from aggregator.base.text import UNREADABLE
from node.http_server import BadRequest, Request

# The extra `light` lacks Brotli, but then the port for SDKs stays closed.
brotli: Any = import_module("brotli") if find_spec("brotli") else None
PIECE = 32 * 1024  # bytes that are decompressed at once
THREAD_PIECES = 8  # that a thread decompresses at once
BODY_BYTES = 20 * 1024 * 1024  # of a request
UNPACKED_BYTES = 100 * 1024 * 1024  # of the same after decompression
EVENT_BYTES = 1024 * 1024  # of all wanted items; SDKs send one event at a time, and keep it smaller
HEADER_BYTES = 2_048  # of an item; it may name a file
FIRST_LINE_BYTES = 16 * 1024  # that are read without a key
LINES = 1_000  # of an envelope, without payloads; SDKs send a few items at a time
SMALL_BROTLI_BYTES = 128 * 1024  # are decompressed without a thread
NOT_BROTLI = "body cannot be decompressed: it is not valid Brotli"
WANTED = ("event", "client_report", "check_in")

Unpack = Callable[[bytes], Iterator[bytes]]


class _ItemHeader(msgspec.Struct, frozen=True):
    type: str = ""
    length: int | None = None  # None: the payload ends with the line


class _Header(msgspec.Struct, frozen=True):
    dsn: str = ""


class Body:
    """The decompressed body of a request."""

    def __init__(self, pieces: AsyncGenerator[bytes]) -> None:
        self._pieces = pieces
        self._rest = b""
        self._kept = 0

    async def read_line(self, keep: bool = True) -> bytes:
        """The rest of the line, without its end. It is empty if not wanted."""
        line = bytearray()
        while await self.has_more():
            part, end, self._rest = self._rest.partition(b"\n")
            self._keep(line, part, keep)
            if end:
                break
        return bytes(line)

    async def peek_line(self, most: int) -> bytes:
        """Up to `most` bytes of the line, which stays unread."""
        while b"\n" not in self._rest and len(self._rest) < most:
            piece = await anext(self._pieces, None)
            if piece is None:
                break
            self._rest += piece
        return self._rest[:most].partition(b"\n")[0]

    async def read(self, size: int, keep: bool = True) -> bytes:
        """The next `size` bytes."""
        data = bytearray()
        while size > 0:
            if not await self.has_more():
                raise BadRequest(400, f"envelope ends {size} bytes too early")
            part, self._rest = self._rest[:size], self._rest[size:]
            size -= len(part)
            self._keep(data, part, keep)
        return bytes(data)

    async def read_all(self) -> bytes:
        data = bytearray()
        while await self.has_more():
            part, self._rest = self._rest, b""
            self._keep(data, part, keep=True)
        return bytes(data)

    async def has_more(self) -> bool:
        while not self._rest:
            try:
                self._rest = await anext(self._pieces)
            except StopAsyncIteration:
                return False
        return True

    def _keep(self, data: bytearray, part: bytes, keep: bool) -> None:
        if keep:
            data += part
            self._kept += len(part)
            if self._kept > EVENT_BYTES:
                raise BadRequest(413, f"event is too large: at most {EVENT_BYTES} bytes")


async def read_dsn(body: Body, deadline: float) -> str:
    """The DSN in the header of an envelope, or an empty text."""
    with trio.move_on_at(deadline), suppress(*UNREADABLE):
        return unquote(msgspec.json.decode(await body.peek_line(FIRST_LINE_BYTES), type=_Header).dsn)
    return ""


async def read_items(body: Body) -> list[tuple[str, bytes]]:
    """Type and payload of each wanted item of an envelope. Raises `BadRequest`."""
    items: list[tuple[str, bytes]] = []
    await body.read_line()  # its id and time, which the event has as well
    lines = 0
    while await body.has_more():
        line = await body.read_line()
        lines += 1
        if lines > LINES:
            raise BadRequest(413, f"envelope has too many lines: at most {LINES}")
        if not line:
            continue
        if len(line) > HEADER_BYTES:
            raise BadRequest(
                413, f"envelope has a header that is too long: at most {HEADER_BYTES} bytes"
            )
        try:
            header = msgspec.json.decode(line, type=_ItemHeader)
        except UNREADABLE as error:
            raise BadRequest(400, f"envelope cannot be read: {error}") from None
        keep = header.type in WANTED
        if header.length is None:
            payload = await body.read_line(keep)
        else:
            payload = await body.read(header.length, keep)
        if keep:
            items.append((header.type, payload))
    return items


async def read_pieces(request: Request) -> AsyncGenerator[bytes]:
    """The decompressed body in small pieces, with pauses for the other tasks of the node. Raises `BadRequest`."""
    encoding = request.headers.get("content-encoding", "").strip().lower()
    unpack = _find_unpacker(encoding)
    received = unpacked = 0
    needs_thread = False
    try:
        async with aclosing(request.read_body()) as stream:
            async for data in stream:
                if not received:
                    needs_thread = encoding == "br" and not is_small_brotli(data)
                received += len(data)
                pieces = unpack(data)
                while some := await _unpack_some(pieces, needs_thread, request):
                    unpacked += sum(map(len, some))
                    if received > BODY_BYTES or unpacked > UNPACKED_BYTES:
                        raise BadRequest(
                            413,
                            f"request is too large: at most {BODY_BYTES} bytes, or {UNPACKED_BYTES} unpacked",
                        )
                    for piece in some:
                        await request.wait_turn()
                        yield piece
                    if not some[-1]:  # an empty piece is the last one
                        break
    except zlib.error as error:
        raise BadRequest(400, f"body cannot be decompressed: {error}") from None
    except brotli.error:
        raise BadRequest(400, NOT_BROTLI) from None


def is_small_brotli(start: bytes) -> bool:
    """Whether a stream is one small block, as that of an ordinary event is. The decoder refuses to make more of it.

    RFC 7932, 9.1 and 9.2: it begins with the size of the window, two flags, and the length of the block.
    """
    bits = int.from_bytes(start[:5], "little")
    bits >>= 1 if not bits & 1 else 4 if bits & 0b1110 else 7
    is_last, nibbles = bits & 0b11 == 0b01, 4 + (bits >> 2 & 0b11)
    return (
        len(start) >= 5 and is_last and nibbles <= 5 and (bits >> 4) % 16**nibbles < SMALL_BROTLI_BYTES
    )


async def _unpack_some(pieces: Iterator[bytes], needs_thread: bool, request: Request) -> list[bytes]:
    if not needs_thread:
        return list(islice(pieces, 1))
    # Brotli fills its whole window before it returns a piece. So 24 bytes can take 0.15 s.
    async with request.take_turn():
        some = await trio.to_thread.run_sync(_take_brotli, pieces)
    if some is None:
        raise BadRequest(400, NOT_BROTLI)
    return some


def _take_brotli(pieces: Iterator[bytes]) -> list[bytes] | None:
    """None if the body is invalid. An exception from a thread forms a cycle, which would keep the window alive."""
    try:
        return list(islice(pieces, THREAD_PIECES))
    except brotli.error:
        return None


def _find_unpacker(encoding: str) -> Unpack:
    match encoding:
        case "" | "identity":
            return lambda data: iter((data,))
        case "gzip" | "deflate":
            stream = zlib.decompressobj(wbits=zlib.MAX_WBITS | 32)  # finds out whether it is gzip
            return partial(_unpack_zlib, stream)
        case "br":
            return partial(_unpack_brotli, brotli.Decompressor())
        case _:
            raise BadRequest(415, "encoding is not supported: use gzip, deflate or br")


def _unpack_zlib(stream: Any, data: bytes) -> Iterator[bytes]:
    while not stream.eof:  # after the end, zlib keeps a copy of its input at each call
        piece = stream.decompress(data, PIECE)
        yield piece
        data = stream.unconsumed_tail
        if not data and len(piece) < PIECE:
            return
    yield b""  # the caller checks the size of the request at each piece


def _unpack_brotli(stream: Any, data: bytes) -> Iterator[bytes]:
    while piece := stream.process(data, output_buffer_limit=PIECE):
        yield piece
        data = b""
    yield b""  # the caller checks the size of the request at each piece
