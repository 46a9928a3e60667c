"""Carries out the orders to erase on this machine: closes the gate, deletes the samples, and cleans the files.

A mark is committed with each order, and removed when the files are clean. So the work goes on after a crash or a full
disk.

Cleaning rewrites the whole database. For 100,000 samples (480 MB), that took 4.8 seconds of CPU time, and 16 seconds on
two overloaded cores. During a storm, Sentry SDKs and senders of datagrams may drop errors in that time.
"""

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

import structlog
import trio

from aggregator.counts.page import FUTURE
from aggregator.state.erasures import EVERYTHING, Erasures, milliseconds
from node.clock import Clock
from node.store import Connection
from node.store.cutoffs import Obeyed, read_orders, scan_stamps, write_orders
from node.store.database import NAME, StoreError, empty_log, explain, rewrite
from node.store.store import Store, put_value, read_value, remove_samples

UNFINISHED = "erasing"  # in the table `meta`
BEFORE_RESTORE = "before-restore"  # begins the name of a folder with the state that `restore` set aside
AT_ONCE = 200  # samples in one transaction, so that counting goes on
GATHER = 0.5  # seconds; the orders of one command may arrive apart
FIRST_RETRY, LAST_RETRY = 5.0, 300.0

log = structlog.get_logger("erase")


class Eraser:
    """Subscribe, `add` the orders as they arrive, and `run` it."""

    def __init__(self, store: Store, clock: Clock, spools: Sequence[Path] = ()) -> None:
        """Raises `StoreError`."""
        self.trouble = ""  # why the last attempt failed
        self._store, self._clock, self._spools = store, clock, spools
        self._use(store.read_nowait(read_orders))
        # Each arrival of orders begins a round. The others are the last rounds that have passed a step.
        self._round = int(bool(store.read_nowait(partial(read_value, name=UNFINISHED))))
        self._deleted = self._rewritten = self._finished = 0
        self._lock, self._added = trio.Lock(), trio.Event()
        self._on_orders: list[Callable[[Erasures], None]] = []
        self._on_deleted: list[Callable[[Collection[str]], None]] = []
        self._cleaners: list[Callable[[], Awaitable[None]]] = []

    def also_clean(self, cleaner: Callable[[], Awaitable[None]]) -> None:
        """`cleaner` carries out all orders in another file. It may raise `StoreError`, and is then called again."""
        self._cleaners.append(cleaner)

    def on_orders(self, listener: Callable[[Erasures], None]) -> None:
        """Call `listener` with new orders, as soon as `find` knows them."""
        self._on_orders.append(listener)

    def on_deleted(self, listener: Callable[[Collection[str]], None]) -> None:
        """Call `listener` with the signatures whose samples have left the database."""
        self._on_deleted.append(listener)

    def find(self, service: str, *names: str) -> Obeyed:
        """The cut-off for an error with these names; zeros if there is none."""
        return Obeyed(self.erasures.find(service, *names), self._local.find(service, *names))

    def add(self, cutoffs: Mapping[str, int]) -> None:
        if news := self.erasures.select_news(cutoffs):
            self._use(self._orders | {scope: Obeyed(at, at) for scope, at in news.items()})
            self._round += 1
            self._added.set()
            for listener in self._on_orders:
                listener(Erasures(news))

    def _use(self, orders: Mapping[str, Obeyed]) -> None:
        now = milliseconds(self._clock.now())
        self.erasures = Erasures({scope: each.cutoff for scope, each in orders.items()})
        self._orders = {
            scope: Obeyed(at, min(orders[scope].local, now))
            for scope, at in self.erasures.cutoffs.items()
        }
        self._local = Erasures({scope: each.local for scope, each in self._orders.items()})

    async def run(self) -> None:
        """Until cancelled."""
        pause = FIRST_RETRY
        while True:
            self._added = trio.Event()
            if await self.finish():
                pause = FIRST_RETRY
                await self._added.wait()
                await trio.sleep(GATHER)
            else:
                with trio.move_on_after(pause):
                    await self._added.wait()
                pause = min(2 * pause, LAST_RETRY)

    async def finish(self) -> bool:
        """Carry out all orders so far. Returns whether the files are clean; if not, `trouble` says why."""
        async with self._lock:
            try:
                if self._finished < self._round:
                    await self._finish()
            except StoreError as error:
                if self.trouble != str(error):
                    log.error(
                        "could not finish erasing", reason=str(error), remedy="the node tries again"
                    )
                self.trouble = str(error)
                return False
            self.trouble = ""
            return True

    async def _finish(self) -> None:
        try:
            await trio.to_thread.run_sync(self._remove_files)  # first, because it makes room
        finally:
            await self._delete_samples()
        if self._rewritten < self._deleted:
            for cleaner in self._cleaners:
                await cleaner()
            await self._store.maintain(rewrite)
            self._rewritten = self._deleted
        await self._store.maintain(empty_log)
        await self._store.commit([put_value(UNFINISHED, False)])
        self._finished = self._rewritten
        log.info("erased occurrences have left the files of this machine")

    async def _delete_samples(self) -> None:
        if self._deleted == (current := self._round):
            return
        await self._store.commit(
            [partial(write_orders, orders=self._orders), put_value(UNFINISHED, True)]
        )
        found = await self._store.read(
            partial(_find_erased, erasures=self.erasures, now=self._clock.now())
        )
        ids = list(found)
        for start in range(0, len(ids), AT_ONCE):
            await self._store.commit([remove_samples(ids[start : start + AT_ONCE])])
        self._deleted = current
        for listener in self._on_deleted:
            listener(set(found.values()))

    def find_upgrade_copies(self) -> list[Path]:
        """With their logs, and those that a crash left unfinished. Blocks."""
        patterns = (f"{NAME}.v[0-9]*.backup*", f"{NAME}.strict.backup*")
        return sorted(path for each in patterns for path in self._store.path.parent.glob(each))

    def find_other_files(self) -> list[Path]:
        """Those that may have samples: databases that somebody copied or moved, and unread spools. Blocks."""
        database = self._store.path
        own = {database.with_name(NAME + end) for end in ("", "-wal", "-shm")}
        copies = set(database.parent.glob(f"{NAME}*")) - own - set(self.find_upgrade_copies())
        return sorted(
            [*copies, *database.parent.glob(f"{BEFORE_RESTORE}-*"), *self._find_spools_aside()]
        )

    def _find_spools_aside(self) -> list[Path]:
        found: list[Path] = []
        for directory in self._spools:
            with suppress(OSError):
                found += directory.glob("[0-9a-f]" * 32 + ".aside")
        return found

    def _remove_files(self) -> None:
        # To read such a spool crashes the node, so only an order for everything is known to cover it.
        for path in self._find_spools_aside():
            with suppress(OSError):  # any user may put something there that cannot be removed
                if 0 < milliseconds(path.lstat().st_mtime) <= self._local.cutoffs.get(EVERYTHING, 0):
                    path.unlink()
        for path in self.find_upgrade_copies():
            try:
                path.unlink(missing_ok=True)
            except OSError as error:
                raise explain(error, path) from None
            log.warning(
                "deleted a copy from an upgrade", place=str(path), reason="occurrences were erased"
            )


def _find_erased(db: Connection, erasures: Erasures, now: float) -> dict[str, str]:
    """Signatures by id. A date in the far future comes from a wrong clock, and saves no sample."""
    future = erasures.choose_cutoff(now + FUTURE)
    return {
        name: stamp.names[0]
        for name, stamp in scan_stamps(db)
        if (cutoff := erasures.find(stamp.service, *stamp.names)) and not cutoff < stamp.at <= future
    }
