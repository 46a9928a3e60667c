"""Keeps connections of a server from ending or blocking the node: one that fails, too many at once, and HTTP/2.

hypercorn lets every error of a connection climb up to its caller. An example is a client that disconnects in the middle
of a body while the application answers. It also accepts every connection, until the node can open no file any more.

A client can ask for HTTP/2. Then it can send thousands of requests or pings at once, which blocks the node for seconds.
No client of ours needs that.

h11 parses headers without a pause, and needs quadratic time for blanks: 64,000 of them block the node for 20 s.
"""

import socket
from collections import Counter
from typing import Any, cast

import structlog
import trio
from h11 import LocalProtocolError
from h11._receivebuffer import ReceiveBuffer
from hypercorn.events import Closed, RawData
from hypercorn.protocol.events import Body, Event
from hypercorn.protocol.h11 import H11Protocol
from hypercorn.protocol.http_stream import HTTPStream
from hypercorn.trio.tcp_server import TCPServer

from node.identity import NOBODY, user_of_tcp

_log = structlog.get_logger("control")
_run = TCPServer.run
_handle = HTTPStream.handle
_parse = H11Protocol.handle
_parsing = trio.Lock()
open_connections: dict[TCPServer, tuple[int, trio.CancelScope]] = {}  # with user id; the oldest first

# Over TCP, where all users can connect. Beyond that, the user with the most connections loses the oldest one.
CONNECTIONS = 256
# Seconds in which its event may still be counted. Then its tasks are cancelled: hypercorn would wait for ever to hand
# over a body that the application does not read.
LAST_SECONDS = 10.0
HEADERS, HEADER_BYTES = 64, 8_192  # of a request over TCP; SDKs send about 8 headers with 400 bytes
REQUEST_LINE_BYTES = 1_024
CHUNK_LINE_BYTES = 64
MANY_BLANKS = b" " * 64
TOO_LARGE = 431


class _CheckedBuffer(ReceiveBuffer):
    """Refuses costly lines before h11 parses them."""

    def maybe_extract_lines(self) -> list[bytearray] | None:
        start = self._data[:HEADER_BYTES].replace(b"\r\n", b"\n").replace(b"\t", b" ")
        head, end, _ = (b"\n" + start).partition(b"\n\n")  # a list of trailers may be empty
        if (
            (not end and len(self._data) > HEADER_BYTES)
            or head.count(b"\n") > HEADERS
            or start.find(b"\n") > REQUEST_LINE_BYTES
            or MANY_BLANKS in head
        ):
            raise LocalProtocolError("headers are too large", TOO_LARGE)
        return super().maybe_extract_lines()

    def maybe_extract_next_line(self) -> bytearray | None:
        line = super().maybe_extract_next_line()
        if line and len(line) > CHUNK_LINE_BYTES:
            raise LocalProtocolError("chunk header is too large", TOO_LARGE)
        return line


async def _limit_headers(protocol: H11Protocol) -> None:
    """In place of an empty method that runs before the first read."""
    if protocol.client:  # over TCP
        cast("Any", protocol.connection)._receive_buffer = _CheckedBuffer()


async def _run_alone(connection: TCPServer) -> None:
    scope = trio.CancelScope()
    sock = cast("trio.SocketStream", connection.stream).socket
    if sock.family != socket.AF_UNIX:
        try:
            user = user_of_tcp(sock.getpeername(), sock.getsockname())
        except OSError:  # the client has gone
            user = NOBODY
        open_connections[connection] = user, scope
        if len(open_connections) > CONNECTIONS:
            _displace_connection()
    try:
        with scope:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(_close_when_cancelled, connection)
                await _run(connection)
                nursery.cancel_scope.cancel()
    except* trio.BusyResourceError:
        _log.debug("client disconnected in the middle of a request")
    except* Exception as errors:
        reason = ", ".join(type(each).__name__ for each in errors.exceptions)
        _log.error("connection failed", reason=reason, exc_info=True)
    finally:
        open_connections.pop(connection, None)


def _displace_connection() -> None:
    ((greedy, _),) = Counter(user for user, _ in open_connections.values()).most_common(1)
    oldest = next(each for each, (user, _) in open_connections.items() if user == greedy)
    _, scope = open_connections.pop(oldest)
    scope.deadline = trio.current_time() + LAST_SECONDS
    cast("trio.SocketStream", oldest.stream).socket.close()


async def _close_when_cancelled(connection: TCPServer) -> None:
    """hypercorn shields its writes, so a client that reads nothing could keep the node from stopping."""
    async with connection.stream:
        await trio.sleep_forever()


async def _handle_in_turn(stream: HTTPStream, event: Event) -> None:
    """After an early answer, hypercorn skips thousands of tiny chunks without a pause for other tasks."""
    if stream.closed and isinstance(event, Body):
        await trio.lowlevel.checkpoint()
    await _handle(stream, event)


async def _parse_in_turn(protocol: H11Protocol, event: RawData | Closed) -> None:
    """All connections may send their headers at the same moment. The lock lets one pass in each round of the loop."""
    if protocol.client and protocol.stream is None and isinstance(event, RawData):
        await _parsing.acquire()
        _parsing.release()
    await _parse(protocol, event)


async def _stay_with_http_1(_protocol: H11Protocol, _request: object) -> None:
    """In place of the method that changes to HTTP/2."""


def isolate_connections() -> None:
    """Change the classes for the whole process. A second call changes nothing."""
    cast("Any", TCPServer).run = _run_alone
    cast("Any", HTTPStream).handle = _handle_in_turn
    cast("Any", H11Protocol)._check_protocol = _stay_with_http_1
    cast("Any", H11Protocol).initiate = _limit_headers
    cast("Any", H11Protocol).handle = _parse_in_turn
