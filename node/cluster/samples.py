"""Single samples between nodes: a new one leaves its machine at once, and a reader searches the fleet for one.

A node copies each new sample to two neighbours, as soon as it has any. It prefers the oldest members, because they are
the most likely to stay. They keep the last one of each source, and all others fetch it in time (see `sample_fetcher`).
Each copy takes a round trip, whereas neighbours fetch in batches. So a node with a backlog asks what is still lacking.

A reader cannot wait for that. It asks its neighbours, and then the whole fleet: each node passes a search on once.
Samples are redacted where they are made.
"""

import secrets
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import Any

import msgspec
import structlog
import trio

from aggregator.counts.tally import Key
from aggregator.records.record import BadRecord, ErrorRecord, decode
from node.cluster.network import Network
from node.rest import LONG_REST, wait_or_rest
from node.store import Connection, Store, StoreError
from node.store.copies import Copy, find_named, find_sources, name_source, put_copies, read_source
from node.store.cutoffs import is_erased
from node.store.store import Sample, find_sample, read_sample

PROTOCOL = "/error-aggregator/sample/1"
DEADLINE = 5.0  # seconds for an answer
NEARBY = 1.0  # seconds for the neighbours, before a search goes further
REACH = 8  # how often a search is passed on
SEARCHES = 1_000  # that are remembered; the oldest is forgotten
# seconds until a failed search goes through the whole fleet again; the pause doubles
FIRST_PAUSE, LONGEST_PAUSE = 5.0, 3600.0
COPIES = 2
QUEUE = 20_000  # ids of samples that wait to be copied; further ones have no copy
OFFERED = 2_000  # ids in one offer
BACKLOG_OFFERED = 500  # ids in one offer of a backlog
OFFER_EVERY = 1.0  # seconds of copying until the backlog is offered
STORM = 256  # waiting samples above which copying pauses, so that counting comes first
PAUSE = 0.02  # seconds after each copy in a storm
RETRY = 0.5  # seconds until the next try if no neighbour took a sample

log = structlog.get_logger("samples")


class FindSample(msgspec.Struct, frozen=True, tag="find"):
    """Asks for the record of one of these samples, by id or by the name of a source.

    The name `signature/user/service` stands for the newest sample of that source.
    """

    ids: list[str]
    search: int = 0  # random; a node answers each search once
    reach: int = 0  # how often a search may be passed on


class KeepSample(msgspec.Struct, frozen=True, tag="keep"):
    sample: Sample


class OfferSamples(msgspec.Struct, frozen=True, tag="offer"):
    """Asks which of these samples the other node lacks."""

    ids: list[str]
    sources: list[str]  # the name of each one's source: any sample of that will do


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
        self._searches: dict[int, None] = {}  # that have passed this node
        self._failed: dict[
            int, tuple[float, float]
        ] = {}  # end and length of the pause, by hash of the names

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
        copying = 0.0  # seconds since the queue was empty or offered
        while True:
            if not self.waiting:
                self._added, copying = trio.Event(), 0.0
                await self._added.wait()
            name, began = next(reversed(self.waiting)), trio.current_time()
            keepers = self.find_keepers()[:COPIES]
            if keepers and await self._copy(name, keepers):
                del self.waiting[name]
                await trio.sleep(PAUSE if len(self.waiting) > STORM else 0)
                copying += trio.current_time() - began
            elif keepers:
                await trio.sleep(RETRY)
            else:  # A new neighbour wakes the loops.
                await wait_or_rest(RETRY, LONG_REST)
            if copying >= OFFER_EVERY:
                copying = 0.0
                with suppress(StoreError):  # `status` shows it
                    await self._shorten_backlog()

    async def _shorten_backlog(self) -> None:
        """Drop the waiting samples whose source the best keeper has, until it lacks most of an offer."""
        while self.waiting and (keepers := self.find_keepers()):
            oldest = list(islice(self.waiting, BACKLOG_OFFERED))
            sources = await self._store.read(partial(find_sources, ids=oldest))
            offer = OfferSamples(list(sources), list(map(name_source, sources.values())))
            lacking = await self._ask_lacking(keepers[0], offer)
            if lacking is None:
                return
            held = set(oldest).difference(lacking)
            for name in held:
                del self.waiting[name]
            if len(held) < BACKLOG_OFFERED / 2:
                return

    async def offer(self, sources: Mapping[str, Key]) -> None:
        """Copy those of these samples whose source the best keeper lacks. `sources` has the source of each id."""
        ids, keepers = list(sources)[:OFFERED], self.find_keepers()[:1]
        if not ids or not keepers:
            return
        names = [name_source(sources[each]) for each in ids]
        for name in await self._ask_lacking(keepers[0], OfferSamples(ids, names)) or ():
            if not await self._copy(name, keepers):
                return

    async def _ask_lacking(self, peer: str, offer: OfferSamples) -> list[str] | None:
        """The ids that the peer wants, or None if it gives no readable answer."""
        try:
            return msgspec.msgpack.decode(await self._ask(peer, offer) or b"", type=list[str])
        except msgspec.DecodeError:
            return None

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
        """One of these samples from another node. `ids` may contain names of sources."""
        if not ids or not self._find_neighbours():
            return None
        found = await self._ask_in_turn(FindSample(list(ids))) or await self._search(list(ids))
        try:
            return decode(found) if found else None
        except BadRecord as error:
            log.warning("another node sent unreadable error details", reason=str(error))
            return None

    async def handle(self, peer: str, request: bytes) -> bytes:
        """Answer a member: the record of a sample, or nothing. Raises ValueError or `StoreError`."""
        question = _requests.decode(request)
        if isinstance(question, KeepSample):
            await self._store.commit([put_copies([Copy(question.sample)])])
            return b""
        if isinstance(question, OfferSamples):
            return msgspec.msgpack.encode(await self._store.read(lambda db: _find_lacking(db, question)))
        if question.search in self._searches:
            return b""
        if question.search:
            _remember(self._searches, question.search, None)
        record = await self._store.read(lambda db: _find_record(db, question.ids))
        reach = min(question.reach, REACH) if question.search else 0
        if record or reach <= 0:
            return record
        return await self._ask_all(FindSample(question.ids, question.search, reach - 1), asked_by=peer)

    async def _search(self, names: list[str]) -> bytes:
        """Ask the whole fleet. If that has failed lately, ask only the neighbours and theirs."""
        subject, search = hash(tuple(names)), secrets.randbits(62) + 1
        _remember(self._searches, search, None)
        until, pause = self._failed.get(subject, (0.0, 0.0))
        if pause and trio.current_time() < until:
            return await self._ask_all(FindSample(names, search, 1))
        found = await self._ask_all(FindSample(names, search, REACH))
        if not found:
            pause = min(2 * pause or FIRST_PAUSE, LONGEST_PAUSE)
            _remember(self._failed, subject, (trio.current_time() + pause, pause))
        return found

    async def _ask_in_turn(self, question: FindSample) -> bytes:
        with trio.move_on_after(NEARBY):
            for peer in self.find_keepers():
                if found := await self._fetch(peer, question):
                    return found
        return b""

    async def _ask_all(self, question: FindSample, asked_by: str = "") -> bytes:
        """The first record that arrives, so that a frozen node hides none."""
        records: list[bytes] = []

        async def ask(peer: str) -> None:
            if found := await self._fetch(peer, question):
                records.append(found)
                nursery.cancel_scope.cancel()

        async with trio.open_nursery() as nursery:
            for peer in self._find_neighbours():
                if peer != asked_by:
                    nursery.start_soon(ask, peer)
        return records[0] if records else b""

    async def _fetch(self, peer: str, question: FindSample) -> bytes:
        """Empty if the peer has no such record, or only one that it should have erased."""
        if record := await self._ask(peer, question):
            sources = filter(None, map(read_source, question.ids))
            with suppress(StoreError):  # `status` shows it
                if not await self._store.read(lambda db: is_erased(db, record, sources)):
                    return record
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


def _find_record(db: Connection, names: list[str]) -> bytes:
    return next(filter(None, (find_sample(db, held.id) for held in find_named(db, names))), b"")


def _find_lacking(db: Connection, offer: OfferSamples) -> list[str]:
    offered = zip(offer.ids[:OFFERED], offer.sources, strict=False)
    return [name for name, source in offered if not find_named(db, (name, source))]


def _remember(searches: dict[int, Any], key: int, value: object) -> None:
    searches[key] = value
    if len(searches) > SEARCHES:
        del searches[next(iter(searches))]
