"""Copies of samples on other nodes, so that an issue has its stack trace although the machine of the error is away.

A node copies each new sample to two neighbours, as soon as it has any. It prefers the oldest members, because they are
the most likely to stay. A node that needs a sample asks its neighbours, and they ask theirs:
this reaches all nodes of a fleet in which each has a few links. Samples are redacted where they are made.
"""

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress

import msgspec
import structlog
import trio

from aggregator.records.record import BadRecord, ErrorRecord, decode
from node.cluster.network import Network
from node.store import Store, StoreError
from node.store.store import Sample, find_sample, put_samples, read_sample

PROTOCOL = "/error-aggregator/sample/1"
DEADLINE = 5.0  # seconds for an answer
HOPS = 2  # neighbours, and theirs
COPIES = 2
QUEUE = 20_000  # ids of samples that wait to be copied; further ones have no copy
OFFERED = 2_000  # ids in one offer
STORM = 256  # waiting samples above which copying pauses, so that counting comes first
PAUSE = 0.02  # seconds after each copy in a storm
RETRY = 0.5  # seconds until the next try if no neighbour took a sample

log = structlog.get_logger("samples")


class FindSample(msgspec.Struct, frozen=True, tag="find"):
    """Asks for the record of the first of these samples."""

    ids: list[str]
    hops: int = 0  # how often the question may be passed on


class KeepSample(msgspec.Struct, frozen=True, tag="keep"):
    sample: Sample


class OfferSamples(msgspec.Struct, frozen=True, tag="offer"):
    """Asks which of these samples the other node lacks. Version 0.1.0 does not answer."""

    ids: list[str]


_requests = msgspec.msgpack.Decoder(FindSample | KeepSample | OfferSamples)


class SampleExchange:
    """`find_neighbours` returns the peer ids of connected members, the oldest member first."""

    def __init__(self, store: Store, network: Network, find_neighbours: Callable[[], list[str]]) -> None:
        self._store = store
        self._network = network
        self._find_neighbours = find_neighbours
        self.waiting: dict[str, None] = {}  # ids of own samples without a copy, the oldest first
        self._added = trio.Event()
        self._silent: set[str] = set()  # neighbours that did not take the last sample

    def add(self, new: Sequence[Sample]) -> None:
        self.add_stored(sample.id for sample in new)

    def add_stored(self, ids: Iterable[str]) -> None:
        for each in ids:
            if len(self.waiting) < QUEUE:
                self.waiting[each] = None
                self._added.set()

    def find_keepers(self) -> list[str]:
        """The neighbours, the best keeper of copies first."""
        neighbours = self._find_neighbours()
        self._silent.intersection_update(neighbours)
        return sorted(neighbours, key=lambda peer: peer in self._silent)

    async def run(self) -> None:
        """Until cancelled. The newest sample goes first: it may be the last error of this machine."""
        while True:
            if not self.waiting:
                self._added = trio.Event()
                await self._added.wait()
            name = next(reversed(self.waiting))
            keepers = self.find_keepers()[:COPIES]
            if keepers and await self._copy(name, keepers):
                del self.waiting[name]
                await trio.sleep(PAUSE if len(self.waiting) > STORM else 0)
            else:
                await trio.sleep(RETRY)

    async def offer(self, ids: list[str]) -> None:
        """Copy those of these samples that the best keeper lacks."""
        keepers = self.find_keepers()[:1]
        if not ids or not keepers:
            return
        answer = await self._ask(keepers[0], OfferSamples(ids[:OFFERED]))
        with suppress(msgspec.DecodeError):
            for name in msgspec.msgpack.decode(answer or b"", type=list[str]):
                if not await self._copy(name, keepers):
                    return

    async def _copy(self, name: str, keepers: Sequence[str]) -> bool:
        """Whether one of the keepers took the sample, or it needs no copy because a newer one replaced it."""
        try:
            sample = await self._store.read(lambda db: read_sample(db, name))
        except StoreError:  # `status` shows it
            return False
        if sample is None:
            return True
        taken: set[str] = set()

        async def send(peer: str, scope: trio.CancelScope) -> None:
            if await self._ask(peer, KeepSample(sample)) is not None:
                taken.add(peer)
                scope.deadline = (
                    trio.current_time() + RETRY
                )  # a frozen keeper must not hold up the others

        async with trio.open_nursery() as nursery:
            for peer in keepers:
                nursery.start_soon(send, peer, nursery.cancel_scope)
        self._silent = self._silent.union(keepers) - taken
        return bool(taken)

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
        if isinstance(question, OfferSamples):
            ids = question.ids[:OFFERED]
            lacking = await self._store.read(
                lambda db: [each for each in ids if not find_sample(db, each)]
            )
            return msgspec.msgpack.encode(lacking)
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

    async def _ask(self, peer: str, question: FindSample | KeepSample | OfferSamples) -> bytes | None:
        """None if the peer does not answer."""
        try:
            return await self._network.request(
                peer, PROTOCOL, msgspec.msgpack.encode(question), DEADLINE
            )
        except OSError as error:
            log.debug("could not send or fetch the details of an error", peer=peer, reason=str(error))
            return None
