"""A node's ingest with real sockets and a real store, without the rest of the node, and a client for it."""

from collections import Counter
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, cast

import msgspec
import trio

from aggregator.base.steps import finish
from aggregator.counts.tally import Seen
from node import clock
from node.config import Places
from node.config.load import build
from node.ingest.service import IngestService
from node.ingest.sockets import NOTHING, Passed
from node.store import Store, StoreError, open_store
from node.store.counts import CountStore, open_counts
from node.store.store import Mark, Sample
from tests.sender import LENGTH_BYTES, Map, frame

NOW = 1_700_000_100.0
WINDOW = 900
LOOKBACK = 86_400.0
PATIENCE = 60.0  # seconds for an operation on a busy machine
clock.LEAST = 60.0  # so each write of a test is one batch, even on a slow machine


class FakeClock:
    """A clock that a test sets."""

    def __init__(self, now: float = NOW) -> None:
        self.time = now

    def now(self) -> float:
        return self.time

    def elapsed(self) -> float:
        return self.time


def title(number: int) -> str:
    """The title of `tests.sender.error(number)`."""
    return f"Error{number}: step <n> failed in steps.step_{number}"


@dataclass
class Running:
    """A running ingest service with its store."""

    ingest: IngestService
    store: Store
    counting: CountStore
    gate: Gate
    places: Places
    clock: FakeClock
    scope: trio.CancelScope
    talkers: list[Talker] = field(default_factory=list["Talker"])

    def counts(self) -> dict[str, int]:
        """Occurrences by title."""
        counts: Counter[str] = Counter()
        for signature in self.counting.ledger.signatures():
            if total := finish(self.counting.ledger.total([signature])):
                counts[total.title] += total.count
        return counts

    def counted(self, name: str) -> int:
        """A number of the statistics."""
        return self.ingest.statistics().get(name, 0)

    def refused(self) -> dict[str, int]:
        """Refused records by reason."""
        counted = self.ingest.statistics().items()
        return {
            name.removeprefix("refused_"): count
            for name, count in counted
            if name.startswith("refused_")
        }

    async def talk(self) -> Talker:
        """Open a connection for the length of the block."""
        talker = Talker(await trio.open_unix_socket(str(self.places.ingest)))
        self.talkers.append(talker)
        return talker

    async def until(self, condition: Callable[[], bool]) -> None:
        """Wait until `condition` is true, if no event announces it."""
        with trio.fail_after(PATIENCE):
            while not condition():  # noqa: ASYNC110  # see above
                await trio.sleep(0.005)


class Talker:
    """One connection, MessagePack or JSON."""

    patience = PATIENCE  # seconds to wait for an answer

    def __init__(self, stream: trio.SocketStream) -> None:
        self.stream = stream
        self._buffer = b""

    async def hello(self, session: bytes = b"s" * 16) -> Map:
        await self.send({"hello": 1, "session": session})
        return await self.answer()

    async def send(self, *messages: Map) -> None:
        await self.stream.send_all(b"".join(map(frame, messages)))

    async def answer(self) -> Map:
        size = int.from_bytes(await self._take(LENGTH_BYTES), "big")
        return msgspec.msgpack.decode(await self._take(size), type=dict[str, Any])

    async def line(self) -> Map:
        """The next answer as JSON."""
        while b"\n" not in self._buffer:
            self._buffer += await self._receive()
        line, _, self._buffer = self._buffer.partition(b"\n")
        return msgspec.json.decode(line, type=dict[str, Any])

    async def ended(self) -> bool:
        """Whether the node closes the connection without another answer."""
        return not self._buffer and not await self.stream.receive_some(1)

    async def _take(self, size: int) -> bytes:
        while len(self._buffer) < size:
            self._buffer += await self._receive()
        taken, self._buffer = self._buffer[:size], self._buffer[size:]
        return taken

    async def _receive(self) -> bytes:
        with trio.fail_after(self.patience):
            data = bytes(await self.stream.receive_some(65536))
        assert data, "the node closed the connection"
        return data


def places_in(directory: Path) -> Places:
    return Places(
        directory=directory / "state",
        ingest=directory / "ingest.sock",
        datagram=directory / "datagram.sock",
        control=directory / "control.sock",
        spools=(directory / "spool",),
    )


class Gate:
    """A CountStore that waits until the test opens the gate or makes it fail."""

    def __init__(self, counting: CountStore) -> None:
        self.origin, self.ledger, self.window = counting.origin, counting.ledger, counting.window
        self.open = trio.Event()
        self.open.set()
        self.trouble: StoreError | None = None
        self._counting = counting

    def shut(self) -> None:
        self.open = trio.Event()

    async def count(
        self, seen: Sequence[Seen], marks: Mapping[bytes, Mark], kept: Sequence[Sample]
    ) -> None:
        await self.open.wait()
        if self.trouble:
            raise self.trouble
        await self._counting.count(seen, marks, kept)


@asynccontextmanager
async def ingesting(
    directory: Path, clock: FakeClock | None = None, passed: Passed = NOTHING, **settings: object
) -> AsyncGenerator[Running]:
    """Run the ingest with its sockets in `directory`. `settings` by key, with `__` instead of the dot."""
    config = build({key.replace("__", "."): value for key, value in settings.items()})
    places, clock = places_in(directory), clock or FakeClock()
    async with open_store(places.directory) as store:
        counting = await open_counts(store, "alice", WINDOW, LOOKBACK, clock)
        gate = Gate(counting)
        counts = cast("CountStore", gate)
        ingest = IngestService(
            config, places, store, counts, clock, lambda group, _service: f"issue of {group[:6]}"
        )
        async with trio.open_nursery() as nursery:
            await nursery.start(ingest.run, passed)
            node = Running(ingest, store, counting, gate, places, clock, nursery.cancel_scope)
            try:
                yield node
            finally:
                nursery.cancel_scope.cancel()
                for talker in node.talkers:
                    talker.stream.socket.close()
