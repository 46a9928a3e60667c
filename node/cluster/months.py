"""Fetches the monthly counts that a neighbour has and this node lacks. `aggregator/cluster/months.py` has the rules.

`history.py` calls it after it has compared the days, because recent months are derived from them.
"""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from msgspec.msgpack import Decoder, encode

from aggregator.cluster import months
from aggregator.cluster.compression import compress
from aggregator.cluster.messages import BadAnswer
from aggregator.cluster.months import (
    CompareMonths,
    FetchedMonths,
    FetchMonth,
    FetchSightings,
    MonthQuestion,
)
from aggregator.counts.months import Month, list_kept_months
from aggregator.counts.sightings import SIGHTINGS, Sighting
from node.context import Context
from node.store.counts import CountStore
from node.store.month_tables import merge_sightings, read_month, read_month_sums, read_sightings

PROTOCOL = "/error-aggregator/months/1"
EVERY = 3_600.0  # seconds between two comparisons with the same neighbour

Ask = Callable[
    [str, MonthQuestion, type[Any]], Awaitable[Any]
]  # It takes a peer id and an answer's type.

_questions = Decoder(MonthQuestion)


class MonthExchange:
    def __init__(self, context: Context, counts: CountStore, ask: Ask) -> None:
        self._store, self._clock = context.store, context.clock
        self._counts, self._ask = counts, ask
        self._fetched = FetchedMonths()
        self._compared: dict[str, float] = {}  # elapsed seconds, by peer id

    def is_due(self, peer: str) -> bool:
        now = self._clock.elapsed()
        self._compared = {each: at for each, at in self._compared.items() if now - at < EVERY}
        return peer not in self._compared

    async def compare(self, peer: str) -> None:
        """Raises OSError, ValueError or `StoreError`."""
        sightings: list[Sighting] = await self._ask(peer, FetchSightings(), list[Sighting])
        await self._store.commit([merge_sightings(sightings[:SIGHTINGS])])
        theirs: dict[int, int] = await self._ask(peer, CompareMonths(), dict[int, int])
        for month in self._fetched.choose(await self._sum_months(), theirs, self._clock.now()):
            await self._fetch_month(peer, month)
            self._fetched.on_fetched(month, theirs[month])
        self._compared[peer] = self._clock.elapsed()

    async def _fetch_month(self, peer: str, month: int) -> None:
        after = "", ""
        while rows := await self._ask(peer, FetchMonth(month, *after), list[Month]):
            if any(row.month != month or row.key[:2] <= after for row in rows):
                raise BadAnswer("it sent monthly counts that were not asked for")
            await self._counts.months.merge(rows)
            after = rows[-1].key[:2]

    async def handle(self, _peer: str, request: bytes) -> bytes:
        """Answer a member. Raises ValueError or `StoreError`."""
        return compress(encode(await self._answer(_questions.decode(request))))

    async def _answer(self, question: MonthQuestion) -> object:
        match question:
            case FetchSightings():
                await self._counts.save()
                return await self._store.read(read_sightings)
            case CompareMonths():
                return await self._sum_months()
            case FetchMonth(month, signature, service):
                after = signature, service
                return await self._store.read(lambda db: read_month(db, month, after, months.ROWS))

    async def _sum_months(self) -> dict[int, int]:
        await self._counts.months.write_days()
        kept = list_kept_months(self._clock.now())
        return await self._store.read(partial(read_month_sums, months=kept))
