"""Asks the other full nodes for their occurrences.

A question passes from neighbour to neighbour, and each node answers it once. On the way back, each adds up the findings
of those that it has asked. So an answer stays small, however large the fleet is. Each step has a little less time than
the one before, so that a frozen node hides only its own occurrences and those behind it.

The first node allows extra time for distant neighbours. Later nodes add none, because their answers would be late.
"""

import secrets
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Annotated

import msgspec
import trio
from msgspec.msgpack import decode, encode
from msgspec.structs import replace

from aggregator.cluster.compression import compress, decompress
from aggregator.occurrences.findings import Findings, Question, combine
from node.cluster.network import Network
from node.store import StoreError

PROTOCOL = "/error-aggregator/occurrences/1"
SECONDS = 2.7  # for the whole fleet
NEARBY_SECONDS = 1.0  # for the neighbours
STEP_SECONDS = 0.25
LONGEST_SECONDS = 8.0  # A command waits ten seconds for its node.
ROUND_TRIPS = 3  # A question on a new stream takes this many.
LONGEST_ROUND_TRIP = 1.5  # seconds; a higher measurement means that the neighbour was frozen
FAR_STEPS = 3  # A search of the whole fleet allows for this many links as slow as the slowest own link.
REMEMBERED = 1_000  # searches
SHORT_ID = 10  # characters at the end of a peer id

Find = Callable[[Question], Awaitable[Findings]]


class Search(msgspec.Struct, frozen=True):
    question: Question
    id: int  # random
    seconds: Annotated[float, msgspec.Meta(ge=0, le=10)]  # for asking further nodes
    asked: frozenset[str] = frozenset()  # short ids of nodes that get it from somebody else


class OccurrenceSearch:
    """`find_neighbours` returns the connected members that may know this protocol."""

    def __init__(self, peer: str, network: Network, find_neighbours: Callable[[], list[str]]) -> None:
        self._peer, self._network, self._find_neighbours = peer, network, find_neighbours
        self._find: Find | None = None
        self._seen = deque[int](maxlen=REMEMBERED)

    def serve(self, find: Find) -> None:
        """`find` looks on this machine, and may raise `StoreError`."""
        self._find = find

    async def ask(self, question: Question, *, everywhere: bool) -> Findings:
        """The findings of this node and of all others, or else of its neighbours."""
        seconds = NEARBY_SECONDS
        if everywhere:
            slowest = max(map(self._estimate_travel, self._find_neighbours()), default=0.0)
            seconds = min(SECONDS + FAR_STEPS * slowest, LONGEST_SECONDS)
        search = Search(question, secrets.randbits(62), seconds)
        return await self._answer(search, passes_on=everywhere)

    async def handle(self, peer: str, data: bytes) -> bytes:
        search = decode(data, type=Search)
        found = Findings() if search.id in self._seen else await self._answer(search, passes_on=True)
        return compress(encode(found))

    async def _answer(self, search: Search, *, passes_on: bool) -> Findings:
        self._seen.append(search.id)
        peers = [each for each in self._find_neighbours() if each[-SHORT_ID:] not in search.asked]
        asked = search.asked.union(each[-SHORT_ID:] for each in (self._peer, *peers))
        search, parts = replace(search, asked=asked), list[Findings]()

        async def add(peer: str) -> None:
            with suppress(
                OSError, ValueError, StoreError
            ):  # the first node names those that are missing
                parts.append(await self._ask_one(peer, search, passes_on=passes_on))
                if parts[-1].body:
                    nursery.cancel_scope.cancel()

        async with trio.open_nursery() as nursery:
            for peer in (self._peer, *peers) if search.seconds else (self._peer,):
                nursery.start_soon(add, peer)
        return combine(search.question, parts)

    async def _ask_one(self, peer: str, search: Search, *, passes_on: bool) -> Findings:
        if peer == self._peer:
            return (
                replace(await self._find(search.question), answered=[peer]) if self._find else Findings()
            )
        travel = self._estimate_travel(peer)
        if passes_on:
            wait, left = search.seconds, max(0.0, search.seconds - travel - STEP_SECONDS)
        else:
            wait, left = search.seconds + travel, 0.0
        answer = await self._network.request(peer, PROTOCOL, encode(replace(search, seconds=left)), wait)
        return decode(decompress(answer), type=Findings)

    def _estimate_travel(self, peer: str) -> float:
        """The seconds that a question and its answer spend on the network."""
        return ROUND_TRIPS * min(self._network.round_trip(peer), LONGEST_ROUND_TRIP)
