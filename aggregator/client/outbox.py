"""Numbered records that the node does not have yet, in memory and on disk.

A record keeps its number and its bytes, and the node takes exactly the next number. So sending a record again counts
nothing twice. If the node has lost the session, the records get new numbers in a new one.

The path and query of a request are kept apart from the record's bytes, so they never reach the disk. They are added to
the record only for a node that has asked for them.

Memory is bounded by the caller: it adds no record while `is_full`, and moves records to disk with `spill`.
"""

from __future__ import annotations

import contextlib
from collections import deque
from itertools import islice

from aggregator.base import limits
from aggregator.client.connection import encode_record
from aggregator.client.spares import SPARES
from aggregator.client.spool import Spool, is_taken

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from aggregator.client.capture import Answer
    from aggregator.client.connection import Codec, Map
    from aggregator.client.counters import Counters

MEMORY_BYTES = 1024 * 1024
MEMORY_RECORDS = 1_024
PERSONAL_RECORDS = 256  # While more records wait, a new record loses its path and query.
SPILL_ATTEMPTS = 3  # A node that does not see the lock may take the file during an attempt.


class HeldRecord:
    """A record that is not settled. `frame` is empty while the record is on disk."""

    __slots__ = ("answer", "count", "frame", "personal", "was_sent")

    def __init__(self, frame: bytes, count: int, answer: Answer | None, personal: Map | None) -> None:
        self.frame = frame
        self.personal = personal
        self.count = count  # occurrences
        self.answer = answer
        self.was_sent = False


class Outbox:
    """For one thread at a time. `directory` returns where the spool is made, or "" to keep everything in memory."""

    def __init__(
        self,
        codec: Codec,
        counters: Counters,
        make_session: Callable[[], bytes],
        directory: Callable[[], str],
    ) -> None:
        self.added = 0  # records, in all sessions
        self.is_ending = False  # the program ends
        self._codec = codec
        self._counters = counters
        self._make_session = make_session
        self._directory = directory
        self._begin_session()

    def _begin_session(self) -> None:
        self.session = self._make_session()
        # The node has committed the records up to this number, or has taken their file.
        self.settled = 0
        self.sent = 0  # the present connection has got all records up to this number
        # A node may have seen the records up to this number, on a socket or in a file.
        self._exposed = 0
        self.spool: Spool | None = None
        # those after `settled`; the first of them are on disk
        self._records: deque[HeldRecord] = deque()
        self._bytes = 0  # in memory

    def hello(self) -> bytes:
        """The first frame of a connection, and of a spool."""
        return self._codec.frame({"hello": 1, "session": self.session})

    def add(self, record: Map, answer: Answer | None = None, personal: Map | None = None) -> None:
        """Give `record` a number and keep it. Raises `ValueError` if it is too large."""
        frame = encode_record(self._codec, {**record, "seq": self._last() + 1})
        personal = personal if self.held() < PERSONAL_RECORDS else None
        self._keep(HeldRecord(frame, record.get("count", 1), answer, personal))
        self.added += 1

    def _keep(self, record: HeldRecord) -> None:
        self._records.append(record)
        self._bytes += len(record.frame)

    def _last(self) -> int:
        return self.settled + len(self._records)

    def _on_disk(self) -> int:
        return self.spool.last - self.settled if self.spool else 0

    def held(self) -> int:
        """How many records are not settled."""
        return len(self._records)

    def in_flight(self) -> int:
        """How many records the present connection has got that are not settled."""
        return self.sent - self.settled

    def is_full(self) -> bool:
        return self._bytes >= MEMORY_BYTES or len(self._records) - self._on_disk() >= MEMORY_RECORDS

    def count_in_memory(self) -> int:
        """Occurrences that would be lost if the process died now."""
        return sum(record.count for record in self._records if record.frame)

    def spill(self) -> bool:
        """Move the records in memory to disk. Returns whether there was room for all of them."""
        directory = self._directory()
        if not directory or not self._bytes:
            return not self._bytes
        for _ in range(SPILL_ATTEMPTS):
            with contextlib.suppress(OSError):
                if self.spool is None:
                    with SPARES.lend(self.is_ending):
                        self.spool = Spool(directory, self.session, self.hello(), self.settled + 1)
                self._append_to(self.spool)
            if not (self._bytes and self.spool and is_taken(self.spool.path)):
                break
            # The node may have read some of the new records, so they keep their numbers in the next file.
            self._forget_spool(self.spool)
        return not self._bytes

    def _append_to(self, spool: Spool) -> None:
        """Move as many records to the file as fit. Raises `OSError` if they must all stay in memory."""
        if not spool.is_open():
            return
        start, first = self._on_disk(), spool.last + 1
        with contextlib.suppress(OSError):
            for record in islice(self._records, start, None):
                spool.append(record.frame, self.is_ending)
        self._exposed = max(self._exposed, spool.last)
        spool.confirm(first)
        for record in islice(self._records, start, self._on_disk()):
            self._counters.spooled += record.count
            self._bytes -= len(record.frame)
            record.frame = b""

    def leave_spool(self) -> None:
        """Leave the file to the node, and continue in a new session. The caller must have no connection.

        Does nothing if a node may have seen a record that is only in memory, because a new number would count it twice.
        """
        if self.spool and self._exposed <= self.spool.last:
            self._forget_spool(self.spool)
            self.renew()

    def _forget_spool(self, spool: Spool) -> None:
        for _ in range(self._on_disk()):
            self._records.popleft()
        self.settled = spool.last
        self.sent = max(self.sent, self.settled)
        self.spool = None
        spool.close()

    def next_frame(self, with_personal: bool = False) -> bytes:
        """The next record for the present connection, or b"" if it has got all. Raises `OSError`."""
        if self.sent == self._last():
            return b""
        frame = self._read(self.sent + 1)
        record = self._records[self.in_flight()]
        if with_personal and record.personal:
            whole = self._codec.frame({**self._codec.load(frame), "personal": record.personal})
            frame = whole if len(whole) <= limits.FRAME_BYTES else frame
        if not record.was_sent:
            record.was_sent = True
            self._counters.sent += record.count
        self.sent += 1
        self._exposed = max(self._exposed, self.sent)
        return frame

    def _read(self, number: int) -> bytes:
        frame = self._records[number - self.settled - 1].frame
        return self.spool.read(number) if self.spool and not frame else frame

    def settle(self, up_to: int, refused: Mapping[int, str], known: Mapping[int, Map]) -> bool:
        """The node has settled all records up to this number. Returns whether that is new.

        `refused` has the reasons why records were not counted, and `known` the answers that somebody waits for.
        """
        before = self.settled
        while self.settled < up_to and self._records:
            record = self._records.popleft()
            self.settled += 1
            self._bytes -= len(record.frame)
            reason = refused.get(self.settled)
            if reason is None:
                self._counters.acknowledged += record.count
            else:
                self._counters.refuse(reason, record.count)
            if record.answer:
                record.answer.give(reason is None, known.get(self.settled, {}))
        if self.spool and self.settled >= self.spool.last:
            self.spool.remove()
            self.spool = None
        return self.settled > before

    def resume(self, expected: int) -> bool:
        """Go on with the record that the node expects. Returns False if the node does not know this session."""
        if not self.settled < expected <= self._last() + 1:
            return False
        self.settle(expected - 1, {}, {})
        self.sent = self.settled
        return True

    def renew(self) -> None:
        """Give the records new numbers in a new session, because the node has lost the old one."""
        records, spool = self._records, self.spool
        try:
            frames = [self._read(number) for number in range(self.settled + 1, self._last() + 1)]
        except OSError:
            self.drop_all("spool damaged")
            return
        if spool:
            spool.remove()  # before the new one is written, because the node must not count both
        self._begin_session()
        for record, frame in zip(records, frames, strict=True):
            message = self._codec.load(frame)
            message["seq"] = self._last() + 1
            record.frame = self._codec.frame(message)
            self._keep(record)
        if self.is_full():
            self.spill()

    def drop_first(self, reason: str) -> None:
        """Give up the first record, and send the others in a new session."""
        record = self._records.popleft()
        self.settled += 1
        self._drop(record, reason)
        self.renew()

    def drop_all(self, reason: str) -> None:
        for record in self._records:
            self._drop(record, reason)
        if self.spool:
            self.spool.remove()
        self._begin_session()

    def _drop(self, record: HeldRecord, reason: str) -> None:
        self._counters.drop(reason, record.count)
        if record.answer:
            record.answer.give(False, {})

    def close(self) -> None:
        """Leave the spool to the node, and forget what is in memory."""
        if self.spool:
            self.spool.close()
        self._begin_session()
