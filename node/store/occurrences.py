"""The occurrences on this machine. If their file fails, new ones are only counted, and `status` says why."""

import shutil
import sqlite3
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path

import structlog
import trio

from aggregator.counts.page import FUTURE
from aggregator.occurrences.findings import Findings, Question
from aggregator.occurrences.occurrence import KEPT_SECONDS, Heading, Occurrence, make_id
from node.clock import Clock
from node.config.schema import Config
from node.store import occurrence_file
from node.store.database import StoreError, Trouble, explain, measure, rewrite
from node.store.eraser import Eraser

log = structlog.get_logger("occurrences")


LIGHT_BYTES = 4 * 1024 * 1024
UNSAVED_BYTES = 2 * 1024 * 1024  # further ones are dropped
SPARE_BYTES = 64 * 1024 * 1024  # of the disk are left to the counts
NEARLY_FULL = 0.75  # a fraction of the size limit
GATHER = 1.0  # seconds until new ones are saved, unless somebody asks for them
EXPIRE_EVERY = 300.0  # seconds


class OccurrenceStore:
    """Use `run`. The file is open only while a thread works on it."""

    def __init__(
        self,
        directory: Path,
        config: Callable[[], Config],
        clock: Clock,
        eraser: Eraser,
        *,
        is_light: bool = False,
    ) -> None:
        self.trouble = ""
        self.has_space = True  # False: the file was nearly full after the last write.
        self.eraser = eraser
        self._path = directory / occurrence_file.NAME
        self._config, self._clock, self._is_light = config, clock, is_light
        self._unsaved: list[Occurrence] = []
        self._unsaved_bytes = 0
        self._lock, self._changed = trio.Lock(), trio.Event()
        eraser.also_clean(self._erase)

    @property
    def room(self) -> int:
        """Bytes; 0 if they are turned off."""
        size = self._config().occurrences.size
        return min(size, LIGHT_BYTES) if self._is_light else size

    def on_reload(self) -> None:
        self._changed.set()

    def add(self, occurrence: Occurrence) -> None:
        if (
            self._unsaved_bytes < UNSAVED_BYTES
            and occurrence.heading.seconds < self._clock.now() + FUTURE
        ):
            self._unsaved.append(occurrence)
            self._unsaved_bytes += occurrence.size
            self._changed.set()

    def is_erased(self, heading: Heading) -> bool:
        cutoff = self.eraser.erasures.find(heading.service, heading.signature, heading.group)
        return cutoff > 0 and heading.dated <= cutoff

    async def run(self) -> None:
        """Until cancelled. Then call `save`."""
        while True:
            self._changed = trio.Event()
            await self.save()
            with trio.move_on_after(EXPIRE_EVERY):
                await self._changed.wait()
            await trio.sleep(GATHER)

    async def save(self) -> None:
        """Write the new ones, and remove those that are too old or too many."""
        async with self._lock:
            new = [each for each in self._unsaved if not self.is_erased(each.heading)]
            self._unsaved, self._unsaved_bytes = [], 0
            oldest = make_id(self._clock.now() - min(KEPT_SECONDS, self._config().retention.samples))
            try:
                with trio.CancelScope(shield=True):
                    await self._in_thread(partial(self._write, new, self.room, oldest))
            except StoreError as error:
                if not self.trouble:
                    log.warning("could not keep occurrences", reason=error.detail, place=str(self._path))
                self.trouble = (
                    f"occurrences are counted, but not kept ({error.detail}): "
                    f"check the free space and the owner of {self._path}"
                )
            else:
                self.trouble = "" if new or not self.room else self.trouble

    async def find(self, question: Question) -> Findings:
        """Raises `StoreError`."""
        return await self._use(partial(occurrence_file.find, question=question)) or Findings()

    async def count_unsent(self) -> int:
        """Returns 0 if the file cannot be read."""
        try:
            return await self._use(occurrence_file.count_unsent) or 0
        except StoreError:
            return 0

    async def put_back(self, taken: list[Occurrence]) -> None:
        """Let occurrences count as unsent again, even if the caller is cancelled. Raises `StoreError`."""
        with trio.CancelScope(shield=True):
            await self._use(partial(occurrence_file.put_back, taken=taken))

    async def take_unsent(self, most: int, size: int) -> list[Occurrence]:
        """Raises `StoreError`."""
        return await self._use(partial(occurrence_file.take_unsent, most=most, size=size)) or []

    async def _erase(self) -> None:
        def erase(db: sqlite3.Connection) -> None:
            occurrence_file.remove_chosen(db, self.is_erased)
            db.commit()
            rewrite(db, self._path)

        await self._use(erase)

    async def _use[T](self, work: Callable[[sqlite3.Connection], T]) -> T | None:
        """None if there is no file."""
        if self._unsaved:
            await self.save()
        async with self._lock:
            return await self._in_thread(lambda: self._transact(work) if self._path.exists() else None)

    async def _in_thread[T](self, work: Callable[[], T]) -> T:
        try:
            return await trio.to_thread.run_sync(work)
        except (sqlite3.Error, OSError) as error:
            raise explain(error, self._path) from None

    def _write(self, new: list[Occurrence], room: int, oldest: int) -> None:
        def write(db: sqlite3.Connection) -> None:
            occurrence_file.insert(db, new if has_disk else (), is_unsent=self._is_light)
            occurrence_file.make_room(db, room, oldest)
            self.has_space = measure(db) < room * NEARLY_FULL

        if not room:
            self._remove_file()
            return
        has_disk = not new or shutil.disk_usage(self._path.parent).free > SPARE_BYTES
        if (new and has_disk) or self._path.exists():
            self._transact(write)
        if not has_disk:
            raise StoreError(Trouble.FULL, self._path, "the disk is nearly full")

    def _transact[T](self, work: Callable[[sqlite3.Connection], T]) -> T:
        try:
            with closing(occurrence_file.open_file(self._path)) as db, db:
                return work(db)
        except sqlite3.DatabaseError as error:
            if explain(error, self._path).trouble is not Trouble.CORRUPT:
                raise
        log.warning("removed the damaged file of occurrences", place=str(self._path))
        self._remove_file()
        with closing(occurrence_file.open_file(self._path)) as db, db:
            return work(db)

    def _remove_file(self) -> None:
        for path in (self._path, Path(f"{self._path}-journal")):
            path.unlink(missing_ok=True)
