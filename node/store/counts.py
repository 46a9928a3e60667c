"""The counts of this node, in memory and on disk. Every change is committed first."""

import secrets
from collections.abc import Callable, Container, Mapping, Sequence

import structlog

from aggregator.counts.history import DAY, History
from aggregator.counts.ledger import Ledger
from aggregator.counts.page import (
    INCARNATION_CHARS,
    BadPage,
    Content,
    Origin,
    PageKey,
    horizon_at,
    keep_seconds,
    newer,
    read_body,
)
from aggregator.counts.tally import Seen
from aggregator.counts.writer import PageWriter
from node.clock import Clock, run_in_slices
from node.config.schema import Retention
from node.store.store import (
    FastLock,
    Mark,
    Sample,
    Store,
    put_history,
    put_pages,
    put_samples,
    put_sessions,
    read_history,
    read_pages,
    remove_history,
    remove_old_samples,
    remove_pages,
    remove_samples,
    remove_sessions,
    samples_to_remove,
)

log = structlog.get_logger("counts")

SESSION_SECONDS = 30 * DAY  # longer than any client keeps its spool
PAGES_AT_ONCE = 8  # that leave the lookback: nothing is counted meanwhile
BYTES_AT_ONCE = 32 * 1024 * 1024  # of samples that are removed


class CountStore:
    """Use `open_counts`."""

    def __init__(self, store: Store, peer: str, length: int, lookback: float, clock: Clock) -> None:
        self.ledger = Ledger()
        self.history = History(self.ledger)
        self._store, self._clock = store, clock
        self._peer = peer
        self._length = length
        self._lookback = lookback
        self._lock = FastLock()
        self._on_pages: list[Callable[[Sequence[PageKey]], None]] = []
        self._on_samples: list[Callable[[Sequence[Sample]], None]] = []
        self._begin_incarnation()

    @property
    def origin(self) -> Origin:
        """The origin of the pages that this node writes now."""
        return self._writer.origin

    def on_pages(self, listener: Callable[[Sequence[PageKey]], None]) -> None:
        """Call `listener` with the own pages of each commit."""
        self._on_pages.append(listener)

    def on_samples(self, listener: Callable[[Sequence[Sample]], None]) -> None:
        """Call `listener` with the own samples of each commit."""
        self._on_samples.append(listener)

    async def count(
        self, seen: Sequence[Seen], marks: Mapping[bytes, Mark], samples: Sequence[Sample]
    ) -> None:
        """Count `seen`, keep `samples` and settle each session up to its mark.

        Raises `StoreError`. Then nothing of it is done, and the same records may be counted again.
        """
        async with self._lock:
            now = self._clock.now()
            if self._writer.is_ahead_of(now):
                self._begin_incarnation()
            written = self._writer.write(
                seen, max(now, self.ledger.horizon), self.known, self.ledger.memory
            )
            pages = [page for page, _ in written]
            change = [
                put_pages(pages),
                put_sessions(marks, now),
                put_samples(samples),
            ]
            try:
                await self._store.commit(change)
            except BaseException:
                self._begin_incarnation()  # because the writer is ahead of the disk
                raise
            for page, tallies in written:
                self.ledger.put(page, tallies)
            for listener in self._on_pages:
                listener([page.key for page in pages])
        for listener in self._on_samples:
            listener(samples)

    async def merge(self, others: Sequence[Content]) -> None:
        """Take over pages of other nodes, which were checked. Raises `StoreError`."""
        async with self._lock:
            newest: dict[PageKey, Content] = {}
            for page, tallies in sorted(others, key=lambda content: content[0].rank()):
                known = self.ledger.page(page.key)
                if page.key.window >= self.ledger.horizon and newer(page, known):
                    newest[page.key] = page, tallies
            if not newest:
                return
            await self._store.commit([put_pages(page for page, _ in newest.values())])
            for page, tallies in newest.values():
                self.ledger.put(page, tallies)
            if any(key.origin == self.origin for key in newest):
                self._begin_incarnation()
                log.warning(
                    "counting separately from this machine's clone",
                    reason="this machine was cloned while it was running",
                )

    async def remove_pages(self, keys: Sequence[PageKey]) -> None:
        """Remove pages that should not have been taken. Raises `StoreError`."""
        async with self._lock:
            await self._store.commit([remove_pages(keys)])
            self.ledger.drop(keys)

    def known(self, signature: str) -> bool:
        """Whether the error occurred before, as far as this node remembers."""
        return signature in self.ledger or signature in self.history

    async def expire(self, now: float, retention: Retention, active: Container[str] = ()) -> None:
        """Move old pages to the history and remove what is too old. Raises `StoreError`.

        The history of `active` groups stays, because their issues need it.
        """
        await self._limit_samples(retention.size)
        self._set_lookback(now)
        old = self.ledger.expired()
        while old:
            some, old = old[:PAGES_AT_ONCE], old[PAGES_AT_ONCE:]
            async with self._lock:
                pages = [(key, self.ledger.tallies_of(key)) for key in some]
                rows = self.history.add_up(pages)
                await self._store.commit([put_history(rows), remove_pages(some)])
                self.ledger.drop(some)
                self.history.put(rows)
        gone = await run_in_slices(self.history.expired(now, active))
        async with self._lock:
            oldest = int((now - retention.samples) // DAY)
            change = [
                remove_history(gone),
                remove_old_samples(oldest),
                remove_sessions(now - SESSION_SECONDS),
            ]
            await self._store.commit(change)
            self.history.remove(gone)

    async def load(self) -> None:
        """Read what the store has. Raises `StoreError`."""
        rows, pages = await self._store.read(lambda db: (list(read_history(db)), list(read_pages(db))))
        self.history.put(rows)
        for page in pages:
            try:
                self.ledger.put(page, read_body(page.body))
            except BadPage as error:
                log.error("ignored unreadable counts in state.db", reason=str(error), page=str(page.key))
        self._set_lookback(self._clock.now())

    def _begin_incarnation(self) -> None:
        incarnation = secrets.token_hex(INCARNATION_CHARS // 2)
        self._writer = PageWriter(Origin(self._peer, incarnation), self._length)

    def _set_lookback(self, now: float) -> None:
        horizon = horizon_at(now, keep_seconds(self._lookback), self._length)
        since = horizon_at(now, self._lookback, self._length)
        self.ledger.set_lookback(horizon, since)

    async def _limit_samples(self, most: int) -> None:
        """Remove samples if the database has more than `most` bytes and they take more than half of that."""
        size = await self._store.size()
        if size <= most:
            return
        ids = await self._store.read(lambda db: samples_to_remove(db, most // 2, BYTES_AT_ONCE))
        if ids:
            await self._store.commit([remove_samples(ids)])
            log.warning(
                "removed stack traces and log lines",
                reason="the database reached retention.size",
                bytes=size,
                samples=len(ids),
            )


async def open_counts(store: Store, peer: str, length: int, lookback: float, clock: Clock) -> CountStore:
    """The counts in `store`. `length`: seconds of a window. Raises `StoreError`."""
    counts = CountStore(store, peer, length, lookback, clock)
    await counts.load()
    return counts
