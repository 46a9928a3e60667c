"""Copies of samples on other nodes, so that an issue has its stack trace although the machine of the error is away.

A node copies each new sample to two neighbours. A node that needs a sample asks its neighbours, and they ask theirs:
this reaches all nodes of a fleet in which each has a few links. Samples are redacted where they are made.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress

import msgspec
import structlog
import trio

from aggregator.records.record import BadRecord, ErrorRecord, decode
from node.cluster.network import Network
from node.store import Store
from node.store.store import Sample, find_sample, put_samples

PROTOCOL = "/error-aggregator/sample/1"
DEADLINE = 5.0  # seconds for an answer
HOPS = 2  # neighbours, and theirs
COPIES = 2
QUEUE = 256  # samples that wait to be copied; further ones have no copy

log = structlog.get_logger("samples")


class FindSample(msgspec.Struct, frozen=True, tag="find"):
    """Asks for the record of the first of these samples."""

    ids: list[str]
    hops: int = 0  # how often the question may be passed on


class KeepSample(msgspec.Struct, frozen=True, tag="keep"):
    sample: Sample


_requests = msgspec.msgpack.Decoder(FindSample | KeepSample)


class SampleExchange:
    """`find_neighbours` returns the peer ids of connected members."""

    def __init__(self, store: Store, network: Network, find_neighbours: Callable[[], list[str]]) -> None:
        self._store = store
        self._network = network
        self._find_neighbours = find_neighbours
        self._new, self._waiting = trio.open_memory_channel[Sample](QUEUE)

    def add(self, new: Sequence[Sample]) -> None:
        for sample in new:
            with suppress(trio.WouldBlock):
                self._new.send_nowait(sample)

    async def run(self) -> None:
        async for sample in self._waiting:
            for peer in self._find_neighbours()[:COPIES]:
                await self._ask(peer, KeepSample(sample))

    async def read(self, ids: Sequence[str]) -> ErrorRecord | None:
        """The first of these samples that another node has."""
        found = await self._ask_neighbours(FindSample(list(ids), HOPS - 1))
        try:
            return decode(found) if found else None
        except BadRecord as error:
            log.warning("another node sent unreadable error details", reason=str(error))
            return None

    async def handle(self, peer: str, request: bytes) -> bytes:
        """Answer a member: the record of a sample, or nothing. Raises ValueError or `StoreError`."""
        question = _requests.decode(request)
        if isinstance(question, KeepSample):
            await self._store.commit([put_samples([question.sample])])
            return b""
        for each in question.ids:
            record = await self._store.read(lambda db, each=each: find_sample(db, each))
            if record:
                return record
        if question.hops <= 0:
            return b""
        return await self._ask_neighbours(FindSample(question.ids, question.hops - 1), asked_by=peer)

    async def _ask_neighbours(self, question: FindSample, asked_by: str = "") -> bytes:
        for peer in self._find_neighbours():
            found = await self._ask(peer, question) if peer != asked_by else b""
            if found:
                return found
        return b""

    async def _ask(self, peer: str, question: FindSample | KeepSample) -> bytes:
        try:
            return await self._network.request(
                peer, PROTOCOL, msgspec.msgpack.encode(question), DEADLINE
            )
        except OSError as error:
            log.debug("could not send or fetch the details of an error", peer=peer, reason=str(error))
            return b""
