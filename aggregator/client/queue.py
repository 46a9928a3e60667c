"""Errors that wait for the sender thread. A repeat only raises the count of its record.

Errors are equal if they come from the same lines of code and have the same message, whatever their context. The record
keeps the context of the first one. The fuller the queue is, the more the messages of one record may differ, as
`widen` shows. So a burst loses nothing unless it comes from hundreds of places.

The node keeps single occurrences. So while there is room, the first repeats of a place get records of their own. These
count towards no other bound, so they never cause different errors to be added up.

After that, the place has a storm. A folded record collects the repeats of one error for a second before it is sent.

While the node is away, records go to disk. Errors from lines that are already there are added up for a minute. So a
program that always fails does not fill the disk. SIGKILL loses at most the repeats of the last minute.

The record of an exception that is raised further is held for a moment, because the program may yet tell more about it.
A line that its handler logs before a `raise` is held, too. It is held even in a crowded queue, because it would become
a second error if it were sent before its exception replaces it.
"""

from __future__ import annotations

import math
import time
from itertools import islice

from aggregator.base import limits
from aggregator.client.counters import NO_ROOM
from aggregator.client.likeness import keep_status, keep_words, strip_numbers

TYPE_CHECKING = False
if TYPE_CHECKING:
    import threading
    from collections.abc import Hashable
    from typing import Any

    from aggregator.client.capture import Capture
    from aggregator.client.counters import Counters

    # lines of code, options that change the grouping, messages; for a single repeat, also the bit of a new user or 0,
    # and something unique
    Key = tuple[Any, ...]

RECORDS = 1_024
BYTES = 4 * 1024 * 1024  # as `Capture.size` estimates
RESERVE = 8  # records beyond both bounds, for errors that end the program
# From these loads on, messages are compared without numbers, by their plain words, by their status, and not at all.
ALONE, BY_WORDS, BY_STATUS, BY_PLACE = 128, 384, 448, 640
FEW = 32  # A place with fewer waiting records has not filled the queue, so its errors are kept apart for longer.
# In each period, this many errors from one place in the code get a record of their own.
SINGLES, SINGLES_SECONDS = 1_000, 900.0
PAUSE_SECONDS = 60.0
HOLD_SECONDS = 2.0
HELD = 32  # Once this many records wait, only replaceable records are held.
FOLD_SECONDS = 1.0
FOLDED = 256  # From this load on, folded records do not wait, so that they never cause different errors to be added up.
PLACES = 512  # that are remembered while the node is away; then all are forgotten


class FoldedKey(tuple["Any", ...]):
    """The key of a record that waits for `FOLD_SECONDS`."""


class RecordQueue:
    """`lock` guards it. It must be re-entrant, because a signal handler may report while its thread holds it."""

    def __init__(self, lock: threading.RLock, counters: Counters) -> None:
        self._lock = lock
        self._counters = counters
        self._records: dict[Key, Capture] = {}
        # Single repeats are not included in the next three figures.
        self._bytes = 0
        self._log_bytes = 0  # the size of the log lines that the records keep alive
        self._by_place: dict[Hashable, int] = {}  # the number of records
        self._written: dict[Key, float] = {}  # when an error from these lines was last written to disk
        self._singles: dict[Hashable, int] = {}  # by place: its errors since `_singles_since`
        self._singles_since = -math.inf
        # the keys of waiting records that could have been added to another one
        self._repeats: set[Key] = set()
        self._repeat_bytes = 0  # the size of these records, with their log lines
        self._last_line: object = None  # the newest log line that was counted
        self._folded: dict[Key, float] = {}  # when each folded record is due, in monotonic seconds

    def __len__(self) -> int:
        return len(self._records)

    def _count_distinct(self) -> int:
        return len(self._records) - len(self._repeats)

    def _measure_load(self) -> int:
        """Return the number of different records that wait. If they are large, each one counts as several."""
        return max(self._count_distinct(), (self._bytes + self._log_bytes) * RECORDS // BYTES)

    def has_storm(self, key: Key) -> bool:
        """Return whether the place of this error has used up its single records."""
        return self._singles.get(key[0], 0) >= SINGLES

    def is_crowded(self) -> bool:
        return self._count_distinct() >= ALONE

    def is_folding(self, key: Key) -> bool:
        return key in self._folded

    def admits(self, key: Key, load: int) -> bool:
        """Return whether a record waits for `key`, or the queue is below `load`."""
        return key in self._records or self._measure_load() < load

    def widen(self, key: Key) -> Key:
        """Return the narrowest key for an error that already has a record, or for which the queue has room."""
        if key in self._records or (load := self._measure_load()) < ALONE:
            return key
        place, options, messages = key
        key = place, options, hash(tuple(map(strip_numbers, messages)))
        if not self.is_crowded():
            return key
        if self._by_place.get(place, 0) < FEW:
            load -= ALONE
        for limit, compare in ((BY_WORDS, keep_words), (BY_STATUS, keep_status)):
            if load < limit or key in self._records:
                return key
            key = place, options, hash((limit, *map(compare, messages)))
        has_room = self._count_distinct() < BY_PLACE
        return key if has_room or key in self._records else (place, options, None)

    def keeps_single(self, key: Key, now: float) -> bool:
        """Whether this error would be added to another one, but may have a record of its own. `now` is monotonic."""
        if now > self._singles_since + SINGLES_SECONDS or len(self._singles) > PLACES:
            self._singles, self._singles_since = {}, now
        count = self._singles[key[0]] = self._singles.get(key[0], 0) + 1
        return (
            count <= SINGLES
            and key in self._records
            and len(self._repeats) < SINGLES
            and self._bytes + self._repeat_bytes < BYTES // 2
        )

    def keeps_user(self, key: Key) -> bool:
        """Return whether this error would share a record, although there is room for a record that names its user."""
        is_shared = key in self._records or isinstance(key, FoldedKey)
        return is_shared and self._bytes + self._repeat_bytes < BYTES

    def repeat(self, key: Key, count: int, now: float) -> str:
        """Add `count` to the record that waits for `key`. Returns its id, or "" if none waits. `now`: Unix seconds."""
        # nothing is called in here, so no signal handler runs in here, and a flush in one works
        with self._lock:
            if key not in self._records or self._records[key].count + count > limits.COUNT:
                return ""
            record = self._records[key]
            record.count += count
            record.time = now
            self._counters.captured += count
            return record.id

    def put(self, key: Key, record: Capture) -> str:
        """Let `record` wait. Returns its id, that of an equal record, or "" if it was dropped and counted."""
        size, record.log_bytes = record.size(), self._measure_log(record)
        with self._lock:
            if record.answer is not None:  # somebody waits for the answer to this very record
                key = (record.id,)
            elif id := self.repeat(key, record.count, record.time):  # another thread was faster
                return id
            self._counters.captured += record.count
            is_repeat = len(key) > 3
            if not is_repeat and not self._has_room(size, record.ended):
                self._counters.drop(NO_ROOM, record.count)  # the next record tells the node
                return ""
            if key in self._records:  # its count has reached the limit
                full = self._records[key]
                self._records[*key[:1], full.id] = full
            self._records[key] = record
            if is_repeat:
                self._repeats.add(key)
            elif isinstance(key, FoldedKey):
                self._folded[key] = time.monotonic() + FOLD_SECONDS
            self._account(key, record, size, 1)
            if self._folded and self._measure_load() >= FOLDED:
                self._folded.clear()
            return record.id

    def _account(self, key: Key, record: Capture, size: int, sign: int) -> None:
        """Add a record to the figures of the queue, or subtract it if `sign` is -1."""
        if key in self._repeats:
            self._repeat_bytes += sign * (size + record.log_bytes)
            return
        self._bytes += sign * size
        self._log_bytes += sign * record.log_bytes
        if waiting := self._by_place.pop(key[0], 0) + sign:
            self._by_place[key[0]] = waiting

    def _measure_log(self, record: Capture) -> int:
        """Successive records share most of their log lines, so only the new lines count."""
        size = 0
        for line in reversed(record.logs):
            if line is self._last_line:
                break
            size += len(line if isinstance(line, str) else line.text)
        self._last_line = record.logs[-1] if record.logs else None
        return size

    def fold_repeats(self) -> None:
        """Add up the single repeats that still wait, if they are many. Their counts matter more than their details."""
        with self._lock:
            if len(self._repeats) < ALONE:
                return
            first: dict[Key, Capture] = {}
            for key, record in list(self._records.items()):
                is_single = key in self._repeats and record.count == 1 and not record.ended
                if is_single and first.setdefault(key[:-1], record) is not record:
                    first[key[:-1]].count += 1
                    self._remove(key)

    def _remove(self, key: Key) -> None:
        record = self._records.pop(key)
        self._account(key, record, record.size(), -1)
        self._repeats.discard(key)
        self._folded.pop(key, None)

    def release(self) -> None:
        """Hold no record any longer."""
        with self._lock:
            self._folded.clear()
            for record in list(self._records.values()):
                record.held_since = -math.inf

    def mark_ended(self, id: str) -> bool:
        """The error of this record has ended the program. Returns False if it was sent already."""
        with self._lock:
            self._folded.clear()
            for record in list(self._records.values()):
                if record.id == id:
                    record.ended, record.handled, record.held_since = True, False, -math.inf
                    return True
        return False

    def withdraw(self, id: str) -> None:
        """Take back one occurrence, unless it was sent already."""
        with self._lock:
            for key, record in list(self._records.items()):
                if record.id == id and key in self._records:
                    record.count -= 1
                    self._counters.captured -= 1
                    if not record.count:
                        self._remove(key)

    def seconds_held(self, now: float) -> float:
        """Until the first record may be sent."""
        with self._lock:
            oldest = list(islice(self._records.items(), len(self._folded) + ALONE))
            return min((self._hold_left(*each, now) for each in oldest), default=0.0)

    def _hold_left(self, key: Key, record: Capture, now: float) -> float:
        left = record.held_since + HOLD_SECONDS - now
        if left > 0 and record.is_replaceable and self._count_distinct() < BY_PLACE:
            return left
        if due := self._folded.get(key):
            return max(0.0, due - now)
        return max(0.0, left) if self._count_distinct() - len(self._folded) < HELD else 0.0

    def _has_room(self, size: int, ended: bool) -> bool:
        if ended:
            return self._count_distinct() < RECORDS + RESERVE
        return self._count_distinct() < RECORDS and self._bytes + size <= BYTES

    def take(self, now: float, away: bool, is_flush: bool = False) -> Capture | None:
        """Remove and return the next record to send. Its count does not change any more. `now`: monotonic seconds.

        `away`: the record will be written to disk, so repeats that must wait stay.
        """
        with self._lock:
            if not away:
                self._written.clear()
            # This shortcut matters because the sender skips up to hundreds of held lines for each new record.
            expired = math.inf if is_flush or self._count_distinct() >= BY_PLACE else now - HOLD_SECONDS
            for key, record in self._records.items():
                if record.is_replaceable and record.held_since > expired:
                    continue
                if not is_flush and self._hold_left(key, record, now):
                    continue
                if not away or record.ended or self._may_write(key[:2], now):
                    self._remove(key)
                    return record
            return None

    def _may_write(self, place: Key, now: float) -> bool:
        written = self._written.get(place, -math.inf)
        # at the same moment, all records of a place are written
        if written < now < written + PAUSE_SECONDS:
            return False
        if len(self._written) >= PLACES:
            self._written.clear()
        self._written[place] = now
        return True
