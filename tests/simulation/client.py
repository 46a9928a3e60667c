"""A program that reports errors. Its transport is the real one, and so is the node's side of the connection."""

import struct
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, cast

import trio

from aggregator.client.connection import choose_codec
from aggregator.client.counters import Counters
from aggregator.client.transport import Transport
from node.clock import Slice
from node.ingest.receiver import Connection
from node.ingest.sockets import peer_of
from tests.simulation.truth import Truth
from tests.simulation.world import World
from tests.unit.factories import name

if TYPE_CHECKING:
    import socket

    from aggregator.client.capture import Answer
    from aggregator.client.connection import Connection as ClientConnection
    from tests.simulation.node import SimNode


CODEC = choose_codec()
FUNCTION = "train_one_epoch"  # in each stack trace


class SimClient(Transport):
    """One program that reports to one node."""

    def __init__(self, world: World, node: SimNode, title: str) -> None:
        super().__init__(lambda: None, Counters())  # pyright: ignore[reportArgumentType]  # it has no settings
        self.world = world
        self.node = node
        self.title = title
        self._reports = 0
        self._next_look = float("inf")

    @property
    def settled(self) -> bool:
        return not self.outbox.held()

    def report(self, number: int, count: int = 1, text: str = "", with_trace: bool = False) -> None:
        """Report occurrences of error `number`. `text` may name a cause."""
        record = {"message": f"{number} {text}", "count": count}
        if with_trace:
            record["exceptions"] = [{"type": "ValueError", "frames": [{"function": FUNCTION}]}]
        self.submit(record, name(number))

    def submit(self, record: dict[str, Any], signature: str) -> None:
        self._reports += 1
        uid = f"{self.title} #{self._reports}"
        record |= {"time": self.world.now, "uid": uid}
        self.node.truth.reported(uid, signature, record["count"])
        self.outbox.add(record, cast("Answer", Report(self.node.truth, uid)))
        self.go_on()

    def go_on(self) -> None:
        """Send and read what is possible, and come back when that is due."""
        if self.node.is_dismissed:
            return
        now = self.world.now
        self.exchange(now)
        if self._link or self.outbox.held():
            at = now + max(self.due(now), 0.01)
            if not now < self._next_look <= at:
                self._next_look = at
                self.world.after(at - now, self._look_again)

    def _look_again(self) -> None:
        if self.world.now >= self._next_look:
            self._next_look = float("inf")
            self.go_on()

    def _connect(self, now: float) -> None:
        if self.node.process.ready:
            self._link = cast("ClientConnection", Line(self))
            self._link.send(self.outbox.hello())
            self._progress_at = now
        else:
            self._lose(now)

    def _spool_directory(self) -> str:
        return ""  # everything stays in memory


class Report:
    """Learns whether the node has counted a record."""

    def __init__(self, truth: Truth, uid: str) -> None:
        self._truth, self._uid = truth, uid

    def give(self, accepted: bool, _known: object) -> None:
        assert accepted, f"{self._uid} was refused"
        self._truth.acknowledged(self._uid)


class Line:
    """A connection, as the program sees it. Some break before an answer arrives."""

    def __init__(self, client: SimClient) -> None:
        self.ready = False
        self.closed = ""
        self.client = client
        self.process = client.node.process
        self._draw = client.world.draw(f"client {client.title}")
        self._out = b""
        self._in = bytearray()
        self._session = client.outbox.session
        self._last = 0.0  # when the newest data arrives
        self._far = FarEnd(self)

    def send(self, frame: bytes) -> None:
        record = CODEC.load(frame)
        if "seq" in record:
            self.client.node.truth.numbers[self._session, record["seq"]] = record["uid"]
        self._out += frame

    def takes_more(self) -> bool:
        return not self.closed

    def exchange(self) -> list[dict[str, Any]]:
        if self._out:
            self._later(partial(self._far.receive, self._out))
            self._out = b""
        if not self.process.alive:
            self.closed = "the node has ended"
        return CODEC.split(self._in)

    def close(self) -> None:
        self.closed = "closed"
        self._later(self._far.end)

    def hear(self, data: bytes) -> None:
        """The node answers."""

        def arrive() -> None:
            if self._draw.random() < 0.02:
                self.closed = "it broke"
            if not self.closed:
                self._in.extend(data)
            self.client.go_on()

        self._later(arrive)

    def _later(self, action: Callable[[], None]) -> None:
        """Everything arrives in order."""
        now = self.client.world.now
        self._last = max(self._last, now + self._draw.uniform(0.001, 0.05))
        self.client.world.after(self._last - now, action)


def no_url(_group: str, _service: str) -> dict[str, None]:
    return {"issue": None}


class FarEnd:
    """The same connection in the process of the node. It replaces the socket and the loop of the receiver."""

    def __init__(self, line: Line) -> None:
        self._line = line
        self._batcher = line.client.node.batcher
        sock = cast("socket.socket", self)
        self._connection = Connection(sock, peer_of(sock), self._batcher, no_url, Connection.flush)
        self._unread = b""
        self._ended = False  # the program has closed its side
        self._turn = trio.Lock()

    def receive(self, data: bytes) -> None:
        """The kernel keeps the data, until the process reads it."""
        self._unread += data
        self._line.process.call(self._read)

    def end(self) -> None:
        """The process learns this after it has read all data, however long it was stopped."""
        self._ended = True
        self._line.process.call(self._read)

    async def _read(self) -> None:
        async with self._turn:
            await self._read_all()
            if self._ended:
                self._connection.leave()

    async def _read_all(self) -> None:
        self._batcher.begin_round()
        connection = self._connection
        data = connection.rest + self._unread
        self._unread = b""
        if data:
            connection.feed(bytearray(data), len(data), Slice())
        if connection.hello:
            [session] = await self._batcher.sessions.open([(connection.hello, connection.user)])
            connection.resume(session)
            connection.add({"hello": 1, "next": session.settled})
        connection.flush()

    # The interface of a socket.

    def fileno(self) -> int:
        return -1

    def getsockopt(self, *_: object) -> bytes:
        return struct.pack("3i", 1, 1000, 1000)

    def send(self, data: bytes) -> int:
        if self._line.process.alive:  # a task that is shielded from cancellation outlives the kill
            self._line.hear(bytes(data))
        return len(data)
