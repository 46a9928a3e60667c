"""HTTP/1.1 for a port that every user of the machine can reach: one request on each connection.

General servers work on all connections at once, so one user can block the node for seconds with headers, tiny chunks or
pipelined requests. Here every step is small, and each user gets one step in a round of the event loop.
"""

import contextlib
import re
import socket
from collections import Counter, defaultdict
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from http import HTTPStatus
from typing import NamedTuple

import msgspec
import structlog
import trio

from node.clock import Slice
from node.identity import user_of_tcp

log = structlog.get_logger("http")

CONNECTIONS = 512  # beyond that, the user with the most connections loses the oldest one
BACKLOG = 4_096  # connections that wait in the kernel; it drops further ones from all users
PAUSE = 1.0  # seconds after a connection could not be accepted
SECONDS = 60.0  # of a connection; SDKs wait for 30
HEADERS, HEADER_BYTES = 64, 8_192  # SDKs send about 8 headers with 400 bytes
REQUEST_LINE_BYTES, CHUNK_LINE_BYTES = 1_024, 64
SLOW, REST = 0.0005, 4  # seconds of a step; the rest after it is so many times as long
READ_BYTES = 32 * 1024  # at once

_REQUEST_LINE = re.compile(r"([A-Z]+) ([^ ?]+)(?:\?([^ ]*))? HTTP/1\.[01]")
_LENGTH = re.compile(r"[0-9]{1,12}")
_CHUNK_LINE = re.compile(r"([0-9a-fA-F]{1,16}) *(?:;.*)?")


class BadRequest(Exception):
    """A request that is refused, with the status of the answer."""

    def __init__(self, status: int, reason: str) -> None:
        super().__init__(reason)
        self.status = status


class Response(NamedTuple):
    status: int
    content: Mapping[str, str] | bytes  # a map is sent as JSON
    headers: Mapping[str, str] = {}


class Request:
    """Call `read_head` first. All reading raises `BadRequest`. `turn`: all connections of `user` share it."""

    def __init__(self, stream: trio.SocketStream, user: int, turn: trio.Lock) -> None:
        self.user = user
        self.method = self.path = self.query = ""
        self.headers: dict[str, str] = {}  # with names in lower case
        self._stream = stream
        self.turn = turn
        self._rest: bytes = b""

    async def read_head(self) -> None:
        first = _REQUEST_LINE.fullmatch(await self._read_line(REQUEST_LINE_BYTES))
        if not first:
            raise BadRequest(400, "request is not HTTP/1.1")
        self.method, self.path, self.query = first.groups("")
        self.headers = await self._read_headers()

    async def read_body(self) -> AsyncGenerator[bytes]:
        """The body in small pieces."""
        if self.headers.get("expect", "").lower() == "100-continue":
            await self._send(b"HTTP/1.1 100 Continue\r\n\r\n")
        is_chunked = self.headers.get("transfer-encoding", "").lower() == "chunked"
        length = self.headers.get("content-length", "0")
        if not _LENGTH.fullmatch(length):
            raise BadRequest(400, "request has an invalid Content-Length")
        left = await self._begin_chunk() if is_chunked else int(length)
        while left:
            if not self._rest:
                await self._receive()
            piece, self._rest = self._rest[:left], self._rest[left:]
            left -= len(piece)
            yield piece
            if is_chunked and not left:
                if await self._read_line(CHUNK_LINE_BYTES):
                    raise BadRequest(400, "request has a chunk of the wrong size")
                left = await self._begin_chunk()
        if is_chunked:
            await self._read_headers()  # the trailers

    async def respond(self, response: Response) -> None:
        """Send the answer, and wait until the client closes the connection."""
        content = response.content
        body = content if isinstance(content, bytes) else msgspec.json.encode(content)
        headers = {
            "Content-Type": "application/json",
            "Content-Length": len(body),
            "Connection": "close",
        }
        lines = "".join(
            f"{name}: {value}\r\n" for name, value in {**headers, **response.headers}.items()
        )
        status = HTTPStatus(response.status)
        await self._send(f"HTTP/1.1 {status.value} {status.phrase}\r\n{lines}\r\n".encode() + body)
        # With unread data, closing would reset the connection, and the client might never see the answer.
        with contextlib.suppress(trio.BrokenResourceError):
            await self._stream.send_eof()
            while await self._stream.receive_some(READ_BYTES):
                await self.wait_turn()

    async def wait_turn(self, spent: float = 0.0) -> None:
        """`spent`: seconds of the last step. After a slow one, all connections of this user rest."""
        async with self.turn:
            if spent > SLOW:
                await trio.sleep(REST * spent)

    async def _read_headers(self) -> dict[str, str]:
        headers: dict[str, str] = {}
        left = HEADER_BYTES
        for _ in range(HEADERS + 1):
            line = await self._read_line(left)
            if not line:
                return headers
            left -= len(line)
            name, _, value = line.partition(":")
            headers[name.lower()] = value.strip()
        raise BadRequest(431, f"request has too many headers: at most {HEADERS}")

    async def _begin_chunk(self) -> int:
        """Returns its size."""
        await self.wait_turn()
        line = _CHUNK_LINE.fullmatch(await self._read_line(CHUNK_LINE_BYTES))
        if not line:
            raise BadRequest(400, "request has a chunk without a size")
        return int(line[1], 16)

    async def _read_line(self, most: int) -> str:
        while (end := self._rest.find(b"\n", 0, most)) < 0:
            if len(self._rest) >= most:
                raise BadRequest(431, "request has headers that are too long")
            await self._receive()
        line, self._rest = self._rest[:end], self._rest[end + 1 :]
        return line.removesuffix(b"\r").decode("latin-1")

    async def _receive(self) -> None:
        data = b""
        with contextlib.suppress(trio.BrokenResourceError):
            data = await self._stream.receive_some(READ_BYTES)
        await self.wait_turn()
        if not data:
            raise BadRequest(400, "request is incomplete")
        self._rest += data

    async def _send(self, data: bytes) -> None:
        with contextlib.suppress(trio.BrokenResourceError):  # the client has gone
            await self._stream.send_all(data)


class HttpServer:
    """Use `run`. `answer` gets each request when its headers have arrived. `most` limits the connections."""

    def __init__(
        self, answer: Callable[[Request], Awaitable[Response]], most: int = CONNECTIONS
    ) -> None:
        self._answer = answer
        self._most = most
        self._warned: set[int] = set()  # users who lost a connection
        self._connections: dict[trio.CancelScope, int] = {}  # with user id; the oldest first
        self._turns = defaultdict[int, trio.Lock](trio.Lock)  # by user

    async def run(
        self, listening: socket.socket, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED
    ) -> None:
        """Answer on `listening` until cancelled, and then close it."""
        with listening:
            listening.setblocking(False)  # the socket from systemd blocks
            listening.listen(BACKLOG)
            async with trio.open_nursery() as nursery:
                task_status.started()
                while True:
                    await trio.lowlevel.wait_readable(listening)
                    try:
                        self._accept(listening, nursery)
                    except BlockingIOError:
                        continue
                    except OSError as error:  # most likely no descriptors are left
                        log.warning("could not accept a connection", reason=error.strerror)
                        await trio.sleep(PAUSE)

    def _accept(self, listening: socket.socket, nursery: trio.Nursery) -> None:
        """Accept connections for a slice of time, because all users share the queue of the kernel.

        A task costs more than a connection does. So a displaced user gets no new connection in this slice.
        """
        time, greedy = Slice(), set[int]()
        while not time.is_over():
            sock, _ = listening.accept()
            user = user_of_tcp(sock)
            if user in greedy:
                sock.close()
                continue
            scope = trio.move_on_after(SECONDS)
            self._connections[scope] = user
            nursery.start_soon(self._serve, sock, user, scope)
            if len(self._connections) > self._most:
                greedy.add(self._displace_connection())

    async def _serve(self, sock: socket.socket, user: int, scope: trio.CancelScope) -> None:
        with scope, trio.socket.from_stdlib_socket(sock) as connection:
            request = Request(trio.SocketStream(connection), user, self._turns[user])
            await request.respond(await self._find_response(request))
        self._connections.pop(scope, None)

    async def _find_response(self, request: Request) -> Response:
        try:
            await request.read_head()
            return await self._answer(request)
        except BadRequest as error:
            return Response(error.status, {"detail": str(error)})
        except Exception as error:  # a bug in one request must not end the others
            log.error("request failed", reason=type(error).__name__, exc_info=True)
            return Response(500, {"detail": "the node failed: see its log"})

    def _displace_connection(self) -> int:
        """Returns its user."""
        ((greedy, _),) = Counter(self._connections.values()).most_common(1)
        oldest = next(scope for scope, user in self._connections.items() if user == greedy)
        del self._connections[oldest]
        oldest.cancel()
        if greedy not in self._warned:
            self._warned.add(greedy)
            reason = f"user {greedy} has the most connections, and the port allows {self._most}"
            log.warning("closing connections", reason=reason)
        return greedy
