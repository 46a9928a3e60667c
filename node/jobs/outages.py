"""Commits the decisions about outages: all of them at each tick, and new members within seconds."""

from collections.abc import Awaitable, Callable
from contextlib import suppress

import trio

from aggregator.counts.tally import Total
from aggregator.issues.compose import narrow_to_outage
from aggregator.issues.knowledge import Knowledge, known_total
from aggregator.issues.outages import Outages
from aggregator.records.record import ErrorRecord
from aggregator.signature.cause import find_cause
from aggregator.state import Decision
from aggregator.state.outages import PREFIX
from aggregator.steps import Slowly
from node.clock import run_in_slices
from node.context import Context
from node.store import StoreError
from node.store.state import StateStore

NAMES = 1_000  # of causes, that are remembered


class OutageService:
    """`review` and `cover_new_errors` raise `StoreError`. The next `review` then makes up for it."""

    def __init__(
        self,
        context: Context,
        known: Knowledge,
        state: StateStore,
        read_sample: Callable[[Total], Awaitable[ErrorRecord | None]],
    ) -> None:
        self._context, self._known, self._state = context, known, state
        self._lock = trio.Lock()
        self._read_sample = read_sample
        self._names: dict[str, str] = {}  # by outage

    async def review(self) -> None:
        """Errors leave last, because those that come back together are the next outage."""
        async with self._lock:
            await self._commit(self._outages().end(self._context.clock.now()))
            await self._commit(self._outages().cover())
            await self._commit(self._outages().release())

    async def cover_new_errors(self) -> None:
        """Look only at the causes that have spread since the last call."""
        async with self._lock:
            if causes := self._known.ledger.take_spreading():
                await self._commit(self._outages().cover(causes))

    async def name_cause(self, outage: str) -> str:
        """`no connection to db:5432`; empty if no sample tells. It may wait for another node."""
        if outage in self._names:
            return self._names[outage]
        total, sample = await run_in_slices(known_total(outage, self._known)), None
        with suppress(StoreError):
            for each in narrow_to_outage(total) if total else ():
                sample = sample or await self._read_sample(each)
        cause = await run_in_slices(find_cause(sample)) if sample else None
        if not cause or PREFIX + cause.hash != outage:
            return ""
        if len(self._names) == NAMES:
            self._names.clear()
        self._names[outage] = cause.text
        return cause.text

    def _outages(self) -> Outages:
        return Outages(self._known, self._context.settings.policy, self._context.peer)

    async def _commit(self, steps: Slowly[list[Decision]]) -> None:
        if decisions := await run_in_slices(steps):
            await self._state.merge([], decisions)
