"""A node for the client's tests, with a Unix socket, one thread, and the session rules of docs/internals/protocols.md.

`records` contains each counted record once. `Manners` makes the node misbehave.
"""

import contextlib
import json
import math
import selectors
import socket
import threading
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import msgspec

Map = dict[str, Any]
PATIENCE = 60.0  # seconds for an operation on a busy machine


@dataclass
class Manners:
    """The faults of the node from now on."""

    hang: bool = False  # accept connections and bytes, but never answer
    # this number of batches is counted, but not acknowledged, and the connection closed
    lose_acks: int = 0
    # this number of connections is closed at the first record, which is not counted
    drop_connections: int = 0
    error: Map | None = None  # sent instead of an acknowledgement, before the connection is closed
    errors: float = math.inf  # this number of times; then the node works again
    refuse: str = ""  # refuse every record with this reason
    hold_acks: bool = False  # count records without an answer
    known: Map = field(default_factory=lambda: {"signature": "s1-" + "0" * 32, "issue": None})


class Peer:
    """One connection."""

    def __init__(self, sock: socket.socket) -> None:
        self.socket = sock
        self.buffer = b""
        self.json: bool | None = None
        self.session: bytes | None = None

    def messages(self) -> list[Map]:
        if self.json is None and self.buffer:
            self.json = self.buffer[:1] == b"{"
        found: list[Map] = []
        if self.json:
            *lines, self.buffer = self.buffer.split(b"\n")
            return [json.loads(line) for line in lines]
        while len(self.buffer) >= 4 and len(self.buffer) >= (
            end := 4 + int.from_bytes(self.buffer[:4], "big")
        ):
            found.append(unpack(self.buffer[4:end]))
            self.buffer = self.buffer[end:]
        return found

    def say(self, message: Map) -> None:
        body = json.dumps(message).encode() + b"\n" if self.json else frame(message)
        with contextlib.suppress(OSError):
            self.socket.sendall(body)


class FakeNode:
    """A context manager. `stop` and `start` remove and create the socket; the counted records stay."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.manners = Manners()
        self.keeps_requests = False
        self.records: list[Map] = []
        self.marks: dict[bytes, int] = {}  # session -> highest accepted number
        # all received records, with repeats, as (session, record)
        self.seen: list[tuple[bytes, Map]] = []
        self.bytes = bytearray()  # all received bytes
        self.connections = 0
        self._changed = threading.Condition()
        self._thread: threading.Thread | None = None

    def __enter__(self) -> FakeNode:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        self.path.unlink(missing_ok=True)
        self._listener = socket.socket(socket.AF_UNIX)
        self._listener.bind(str(self.path))
        self._listener.listen(16)
        self._end, self._wake = socket.socketpair()
        self._thread = threading.Thread(target=self._serve, daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Stop like a killed node: close the connections, and leave the socket file."""
        if self._thread is not None:
            self._wake.close()
            self._thread.join()
            self._thread = None

    def forget_sessions(self) -> None:
        """Forget all sessions, like a node that lost its database."""
        self.marks.clear()

    def wait_records(self, count: int, seconds: float = PATIENCE) -> list[Map]:
        """Wait until there are `count` records, and return all."""
        self.wait(lambda: len(self.records) >= count, seconds)
        return self.records

    def wait(self, condition: Any, seconds: float = PATIENCE) -> None:
        with self._changed:
            assert self._changed.wait_for(condition, seconds), (
                f"{len(self.records)} records after {seconds} s"
            )

    def _serve(self) -> None:
        with selectors.DefaultSelector() as selector, self._listener, self._end:
            selector.register(self._listener, selectors.EVENT_READ)
            selector.register(self._end, selectors.EVENT_READ)
            while True:
                for key, _ in selector.select():
                    if key.fileobj is self._end:
                        self._close_all(selector)
                        return
                    if key.fileobj is self._listener:
                        self._accept(selector)
                    else:
                        self._read(key.data, selector)
                with self._changed:
                    self._changed.notify_all()

    def _accept(self, selector: selectors.BaseSelector) -> None:
        sock, _ = self._listener.accept()
        self.connections += 1
        selector.register(sock, selectors.EVENT_READ, Peer(sock))

    def _close_all(self, selector: selectors.BaseSelector) -> None:
        for key in list(selector.get_map().values()):
            if isinstance(key.data, Peer):
                key.data.socket.close()

    def _read(self, peer: Peer, selector: selectors.BaseSelector) -> None:
        try:
            data = peer.socket.recv(1 << 20)
        except OSError:
            data = b""
        self.bytes += data
        peer.buffer += data
        if not data or not (self.manners.hang or self._batch(peer, peer.messages())):
            selector.unregister(peer.socket)
            peer.socket.close()

    def _batch(self, peer: Peer, messages: list[Map]) -> bool:
        """Answer a batch. Returns False to close the connection."""
        if messages and "hello" in messages[0]:
            self._greet(peer, messages.pop(0))
        if not messages:
            return True
        if peer.session is None:
            return self._single(peer, messages[0])
        return self._records(peer, peer.session, messages)

    def _greet(self, peer: Peer, hello: Map) -> None:
        session = hello["session"]
        peer.session = session if isinstance(session, bytes) else bytes.fromhex(session)
        assert len(peer.session) == 16
        wishes = {"requests": True} if self.keeps_requests else {}
        peer.say({"hello": 1, "node": "fake", "next": self.marks.get(peer.session, 0) + 1, **wishes})

    def _single(self, peer: Peer, record: Map) -> bool:
        if "check_in" in record:
            peer.say({"checked_in": True})
            return True
        if not record.get("counted"):
            self.records.append(record)
        peer.say({"ack": 1, **self.manners.known})
        return True

    def _records(self, peer: Peer, session: bytes, records: list[Map]) -> bool:
        manners = self.manners
        if manners.error is not None and manners.errors > 0:
            manners.errors -= 1
            peer.say(manners.error)
            return False
        if manners.drop_connections:
            manners.drop_connections -= 1
            return False
        for record in records:
            self.seen.append((session, record))
            if record["seq"] > self.marks.get(session, 0) + 1:
                peer.say({"error": "gap", "next": self.marks.get(session, 0) + 1})
                return False
            self._count(session, record)
        if manners.lose_acks:
            manners.lose_acks -= 1
            return False
        if not manners.hold_acks:
            peer.say(self._answer(session, records))
        return True

    def _count(self, session: bytes, record: Map) -> None:
        if record["seq"] == self.marks.get(session, 0) + 1:
            self.marks[session] = record["seq"]
            if not self.manners.refuse and not record.get("counted"):
                self.records.append(record)

    def _answer(self, session: bytes, records: list[Map]) -> Map:
        refused = [
            {"seq": r["seq"], "reason": self.manners.refuse} for r in records if self.manners.refuse
        ]
        known = [{"seq": r["seq"], **self.manners.known} for r in records if r.get("want")]
        return {"ack": self.marks[session], "refused": refused, "known": known}


def frame(message: Map) -> bytes:
    """Encode `message` as a frame."""
    body = msgspec.msgpack.encode(message)
    return len(body).to_bytes(4, "big") + body


def unpack(body: bytes) -> Map:
    return msgspec.msgpack.decode(body)


def read_spool(path: Path) -> tuple[bytes, list[Map]]:
    """Read the session and the records of a spool file, as the node does."""
    peer = Peer(socket.socket(socket.AF_UNIX))
    peer.socket.close()
    peer.buffer = path.read_bytes()
    hello, *records = peer.messages()
    session = hello["session"]
    assert not peer.buffer, "an incomplete record at the end of a spool"
    return session if isinstance(session, bytes) else bytes.fromhex(session), records
