"""The patterns that a full node offers to light nodes. A call without news costs it only a look at a flag."""

from collections.abc import Awaitable, Callable
from contextlib import suppress

import trio

from aggregator.cluster.light.excerpt import Edition
from aggregator.grouping.patterns.book import PatternBook
from aggregator.grouping.patterns.learning import ERRORS
from aggregator.grouping.patterns.members import DECIDING, read_book
from aggregator.state import Decision, SharedState
from aggregator.state.shared import Entry
from node.store import StoreError

PATIENCE = 0.5  # seconds for which a receipt waits for learning

# The known errors that keep their names for a rule. Light nodes get no rules, so they get these instead.
FindRuled = Callable[[], frozenset[str] | None]


class PatternOffer:
    def __init__(self, shared: SharedState, is_synced: Callable[[], bool]) -> None:
        self._shared, self._is_synced = shared, is_synced
        self._book, self._edition, self._is_stale = PatternBook(), Edition(), True
        self._ruled = frozenset[str]()
        self._find_ruled: FindRuled = lambda: self._ruled
        self._asked = trio.Event()
        self._learned: trio.Event | None = None  # of the next round, once `run` has begun
        shared.on_change(self._on_change)

    def find_edition(self) -> Edition | None:
        """None until this node has synced, because it may lack a split or a mute."""
        ruled = self._find_ruled()
        if ruled is None or not self._is_synced():
            return None
        if self._is_stale or ruled is not self._ruled:
            book, self._ruled, self._is_stale = read_book(self._shared), ruled, False
            book = PatternBook(book.patterns, book.apart | ruled)
            if (book.patterns, book.apart) != (self._book.patterns, self._book.apart):
                self._book, self._edition = book, Edition(book.patterns, book.apart)
        return self._edition

    async def wait_learned(self, samples: int) -> None:
        """A caller has brought so many samples. If it is in a storm, it needs their pattern in the same call."""
        if samples >= ERRORS and self._learned is not None:
            self._asked.set()
            with trio.move_on_after(PATIENCE):
                await self._learned.wait()

    async def run(
        self, learn: Callable[[], Awaitable[None]], find_ruled: FindRuled | None = None
    ) -> None:
        """Until cancelled. Callers that wait together share one round of `learn`."""
        self._learned, self._find_ruled = trio.Event(), find_ruled or self._find_ruled
        while True:
            await self._asked.wait()
            learned, self._asked, self._learned = self._learned, trio.Event(), trio.Event()
            with suppress(StoreError):  # the pattern service logs it, and tries again
                await learn()
            learned.set()

    def _on_change(self, entry: Entry) -> None:
        self._is_stale |= isinstance(entry, Decision) and entry.kind in DECIDING
