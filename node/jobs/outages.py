"""Commits the decisions about outages: all of them at each tick, and new members within seconds."""

import trio

from aggregator.issues.due import Knowledge
from aggregator.issues.outages import Outages
from aggregator.state import Decision
from aggregator.steps import Slowly
from node.clock import run_in_slices
from node.context import Context
from node.store.state import StateStore


class OutageService:
    """Both methods raise `StoreError`. The next `review` then makes up for it."""

    def __init__(self, context: Context, known: Knowledge, state: StateStore) -> None:
        self._context, self._known, self._state = context, known, state
        self._lock = trio.Lock()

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

    def _outages(self) -> Outages:
        return Outages(self._known, self._context.settings.policy, self._context.peer)

    async def _commit(self, steps: Slowly[list[Decision]]) -> None:
        if decisions := await run_in_slices(steps):
            await self._state.merge([], decisions)
