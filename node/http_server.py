"""HTTP/1.1 for a port that every user of the machine can reach.

General servers work on all connections at once, so one user can block the node for seconds with headers, tiny chunks or
pipelined requests. Here every step is small, and users take turns.
"""

import contextlib
import os
import re
import socket
import time
from collections import Counter, defaultdict
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator, Mapping
from http import HTTPStatus
from typing import NamedTuple

import msgspec
import structlog
import trio

from node import clock
from node.clock import Slice
from node.identity import UNKNOWN_USER, user_of_tcp

log = structlog.get_logger("http")

CONNECTIONS = 512  # beyond that, the user with the most connections loses the oldest one
BACKLOG = 4_096  # connections that wait in the kernel; it drops further ones from all users
PAUSE = 1.0  # seconds after a connection could not be accepted
SECONDS = 60.0  # of a request; SDKs wait for 30
HEADERS, HEADER_BYTES = 64, 8_192  # SDKs send about 8 headers with 400 bytes
REQUEST_LINE_BYTES, CHUNK_LINE_BYTES = 1_024, 64
SHARE = 0.5  # of the node's time, for all users of a port together
CREDIT = 0.05  # seconds of rest that a user may owe; enough for a large event
PRESENT = 1.0  # seconds after which an idle user has left the port
BUFFER_BYTES = 128 * 1024  # of a connection in the kernel, which would let tiny segments take 20 MiB
STRANGER = -2  # stands for the remote callers that have shown no key; the others are `UNKNOWN_USER`
READ_BYTES = 32 * 1024  # at once

_REQUEST_LINE = re.compile(r"([A-Z]+) ([^ ?]+)(?:\?([^ ]*))? HTTP/(1\.[01])")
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


class Turns(trio.abc.Instrument):
    """Shares the node's time between the users of a port. It measures every step of their tasks, so no work escapes.

    A user gets one slice at a time, and pays for all work with rest. So busy users get equal parts of `SHARE`.
    Other users never wait for that rest, because an SDK drops its events if answers come slowly.
    Short steps need no rest if the user is alone.
    """

    def __init__(self) -> None:
        self._users: dict[trio.lowlevel.Task, int] = {}
        self._began = 0.0  # CPU time up to which the running task has paid
        self._locks = defaultdict[int, trio.Lock](trio.Lock)  # by user
        self._in_round = defaultdict[int, float](float)  # by user: work in this round of the event loop
        self._rested_at: dict[int, float] = {}  # by user: when they owe no more rest

    @contextlib.contextmanager
    def charging(self, user: int) -> Generator[None]:
        """`user` pays for the work of this task. The task must `wait` for a turn, or `take` one, before each step."""
        task = trio.lowlevel.current_task()
        self._users[task], self._began = user, time.thread_time()
        try:
            yield
        finally:
            self._charge(self._users.pop(task))

    def change_user(self, user: int) -> None:
        """From now on, `user` pays for this task."""
        self._users[trio.lowlevel.current_task()] = user

    async def wait(self, user: int) -> None:
        """Return at once if the user has time left, because each round of a busy event loop delays the answer."""
        if self._find_rest(user) > 0:
            async with self.take(user):
                pass

    @contextlib.asynccontextmanager
    async def take(self, user: int) -> AsyncGenerator[None]:
        """Wait for a turn, and hold it: other tasks of the user cannot take one meanwhile."""
        lock = self._locks[user]
        try:
            lock.acquire_nowait()
        except trio.WouldBlock:
            await lock.acquire()
        try:
            if (rest := self._find_rest(user)) > 0:
                await trio.sleep(rest)
            yield
        finally:
            lock.release()

    def add(self, user: int, seconds: float) -> None:
        """`user` pays for work that has just ended."""
        now = trio.current_time()
        self._in_round[user] += seconds
        start = max(self._rested_at.pop(user, 0.0), now - seconds)
        others = self._rested_at = {
            each: at for each, at in self._rested_at.items() if at > now - PRESENT
        }
        if others or seconds > clock.SECONDS:
            seconds *= (1 + sum(at > now for at in others.values())) / SHARE
        self._rested_at[user] = min(start + seconds, now + clock.LONGEST_DEBT)

    def before_io_wait(self, timeout: float) -> None:
        self._in_round.clear()

    def before_task_step(self, task: trio.lowlevel.Task) -> None:
        if task in self._users:
            self._began = time.thread_time()

    def after_task_step(self, task: trio.lowlevel.Task) -> None:
        if task in self._users:
            self._charge(self._users[task])

    def _charge(self, user: int) -> None:
        began, self._began = self._began, time.thread_time()
        self.add(user, self._began - began)

    def _find_rest(self, user: int) -> float:
        """Seconds until the next step of `user`, whose task runs now."""
        self._charge(user)
        pause = clock.PAUSE if self._in_round[user] > clock.SECONDS else 0.0
        return max(pause, self._rested_at[user] - CREDIT - trio.current_time())


class Request:
    """Call `read_head` first. All reading raises `BadRequest`. `rest`: bytes that came with the previous request."""

    def __init__(
        self,
        stream: trio.SocketStream,
        user: int,
        turns: Turns,
        rest: bytes = b"",
        on_trust: Callable[[], None] = lambda: None,
    ) -> None:
        self.user = user
        self.method = self.path = self.query = ""
        self.headers: dict[str, str] = {}  # with names in lower case
        self.may_continue = False  # another request may follow on the connection
        self.is_answered = False
        self._kept = bytearray()  # the start of the body
        self._unread: AsyncGenerator[bytes] | None = None  # its rest
        self._stream = stream
        self._turns = turns
        self._on_trust = on_trust
        self._version = ""
        self._rest: bytes = rest

    def trust(self) -> None:
        """The caller has shown a key, so it does not wait with strangers any more."""
        if self.user == STRANGER:
            self.user = UNKNOWN_USER
            self._turns.change_user(self.user)
            self._on_trust()

    async def wait_turn(self) -> None:
        await self._turns.wait(self.user)

    def take_turn(self) -> contextlib.AbstractAsyncContextManager[None]:
        return self._turns.take(self.user)

    def charging(self) -> contextlib.AbstractContextManager[None]:
        """For another task that works on this request."""
        return self._turns.charging(self.user)

    async def read_head(self) -> None:
        await self.wait_turn()  # the request may have come with the previous one
        first = _REQUEST_LINE.fullmatch(await self._read_line(REQUEST_LINE_BYTES))
        if not first:
            raise BadRequest(400, "request is not HTTP/1.1")
        self.method, self.path, self.query, self._version = first.groups("")
        self.headers = await self._read_headers()

    async def keep_body(self, most: int) -> bytes | None:
        """Receive the body, so that it can be read after the answer. Returns it, or None if it is too large."""
        self._unread = self._receive_body()
        async for piece in self._unread:
            self._kept += piece
            if len(self._kept) > most:
                return None
        return bytes(self._kept)

    @property
    def size(self) -> int:
        """The bytes that the request holds."""
        return sum(map(len, (self._kept, self._rest, *self.headers, *self.headers.values())))

    async def read_body(self) -> AsyncGenerator[bytes]:
        """The body in small pieces."""
        async with contextlib.aclosing(self._unread or self._receive_body()) as pieces:
            for start in range(0, len(self._kept), READ_BYTES):
                yield bytes(self._kept[start : start + READ_BYTES])
            async for piece in pieces:
                yield piece

    async def _receive_body(self) -> AsyncGenerator[bytes]:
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
        is_last = self._version == "1.0" or "close" in self.headers.get("connection", "").lower()
        self.may_continue = not is_last

    async def respond(self, response: Response, keep_alive: bool) -> Request | None:
        """Send the answer. Then wait for the next request, or until the client closes the connection."""
        await self.wait_turn()  # many requests may run out of time at once
        self.is_answered = True
        content = response.content
        body = content if isinstance(content, bytes) else msgspec.json.encode(content)
        headers = {
            "Content-Type": "application/json",
            "Content-Length": len(body),
            "Connection": "keep-alive" if keep_alive else "close",
        }
        lines = "".join(
            f"{name}: {value}\r\n" for name, value in {**headers, **response.headers}.items()
        )
        status = HTTPStatus(response.status)
        await self._send(f"HTTP/1.1 {status.value} {status.phrase}\r\n{lines}\r\n".encode() + body)
        if keep_alive:
            rest = self._rest or await self._read_some()
            return Request(self._stream, self.user, self._turns, rest) if rest else None
        if self.may_continue and not self._rest:  # all is read
            return None
        # With unread data, closing would reset the connection, and the client might never see the answer.
        with contextlib.suppress(trio.BrokenResourceError):
            await self._stream.send_eof()
        while await self._read_some():
            pass
        return None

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
        data = await self._read_some()
        if not data:
            raise BadRequest(400, "request is incomplete")
        self._rest += data

    async def _read_some(self) -> bytes:
        """Empty if the client has gone. Reading needs a turn, too, because tiny segments make it slow."""
        handle = self._stream.socket.fileno()
        while True:
            await self.wait_turn()
            try:
                return os.read(handle, READ_BYTES)
            except BlockingIOError:
                pass
            except OSError:
                return b""
            await trio.lowlevel.wait_readable(handle)

    async def _send(self, data: bytes) -> None:
        with contextlib.suppress(
            OSError
        ):  # an answer usually fits, which saves a round of the event loop
            data = data[os.write(self._stream.socket.fileno(), data) :]
        with contextlib.suppress(trio.BrokenResourceError):  # the client has gone
            if data:
                await self._stream.send_all(data)


class ReplayedRequest(Request):
    """A request that an earlier run of the node has answered. It has no connection, and its user is not charged."""

    def __init__(self, user: int, encoding: str, body: bytes) -> None:  # pyright: ignore[reportMissingSuperCall]
        self.user, self.headers, self.is_answered = user, {"content-encoding": encoding}, True
        self._body = body

    async def wait_turn(self) -> None:
        await trio.lowlevel.checkpoint()

    def take_turn(self) -> contextlib.AbstractAsyncContextManager[None]:
        return contextlib.nullcontext()

    def charging(self) -> contextlib.AbstractContextManager[None]:
        return contextlib.nullcontext()

    async def read_body(self) -> AsyncGenerator[bytes]:
        yield self._body


class HttpServer:
    """Use `run`. `answer` gets each request when its headers have arrived. `most` limits the connections.

    `is_remote`: the callers are not users of this machine. Each is a `STRANGER` until `answer` trusts it.
    """

    def __init__(
        self,
        answer: Callable[[Request], Awaitable[Response]],
        most: int = CONNECTIONS,
        is_remote: bool = False,
    ) -> None:
        self._answer = answer
        self._most = most
        self._is_remote = is_remote
        self._displaced: dict[int, float] = {}  # by user: when they last lost a connection
        self._connections: dict[trio.CancelScope, int] = {}  # with user id; the oldest first
        self._turns = Turns()

    async def run(
        self, listening: socket.socket, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED
    ) -> None:
        """Answer on `listening` until cancelled, and then close it."""
        with listening, contextlib.ExitStack() as stack:
            trio.lowlevel.add_instrument(self._turns)
            stack.callback(trio.lowlevel.remove_instrument, self._turns)
            listening.setblocking(False)  # the socket from systemd blocks
            listening.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
            listening.listen(BACKLOG)
            async with trio.open_nursery() as nursery:
                task_status.started()
                while True:
                    await trio.lowlevel.wait_readable(listening)
                    try:
                        self._accept(listening, nursery)
                        await trio.sleep(clock.PAUSE)  # the queue is not empty yet
                    except BlockingIOError:
                        continue
                    except OSError as error:  # most likely no descriptors are left
                        log.warning("could not accept a connection", reason=error.strerror)
                        await trio.sleep(PAUSE)

    def _accept(self, listening: socket.socket, nursery: trio.Nursery) -> None:
        """Accept connections for a slice of time, because all users share the queue of the kernel.

        A task costs more than a connection does. So a displaced user gets no new connection in this slice.
        """
        accepting, greedy = Slice(), set[int]()
        while not accepting.is_over():
            sock, _ = listening.accept()
            user = STRANGER if self._is_remote else user_of_tcp(sock)
            if user in greedy:
                sock.close()
                continue
            scope = trio.move_on_after(SECONDS)
            self._connections[scope] = user
            nursery.start_soon(self._serve, sock, user, scope)
            if len(self._connections) > self._most:
                greedy.add(self._displace_connection())
        for user in greedy:  # their flood has taken this slice
            self._turns.add(user, clock.SECONDS)

    async def _serve(self, sock: socket.socket, user: int, scope: trio.CancelScope) -> None:
        def on_trust() -> None:
            if scope in self._connections:
                self._connections[scope] = UNKNOWN_USER

        with self._turns.charging(user), scope, trio.socket.from_stdlib_socket(sock) as connection:
            request = Request(trio.SocketStream(connection), user, self._turns, on_trust=on_trust)
            while request:
                response = await self._find_response(request)
                scope.deadline = trio.current_time() + SECONDS
                request = await request.respond(
                    response, request.may_continue and self._is_victim(request.user)
                )
        self._connections.pop(scope, None)

    def _is_victim(self, user: int) -> bool:
        """Whether other users flood the port, but `user` does not. A new connection may then wait for seconds.

        At other times, kept connections would only do harm: forked workers share them, and idle ones fill the port.
        """
        since = trio.current_time() - SECONDS
        flooding = {each for each, at in self._displaced.items() if at > since}
        return bool(flooding) and user not in flooding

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
        if greedy not in self._displaced:
            who = "remote callers have" if self._is_remote else f"account {greedy} has"
            reason = f"{who} the most connections, and the port allows {self._most}"
            log.warning("closing connections", reason=reason)
        self._displaced[greedy] = trio.current_time()
        return greedy
