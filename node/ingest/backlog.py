"""Requests of Sentry SDKs that have their answer, but are not counted yet.

An SDK sends one event at a time, and drops new ones while 100 wait. If the answer waits for the disk on a machine whose
programs all fail, it drops many. So a node that is behind answers at once, and keeps the undecoded body here.

If a user has no room here, or the disk fails, requests wait for the disk as usual. A kill loses what is here.
"""

import contextlib
from collections import Counter, deque
from collections.abc import Awaitable, Callable, Generator
from typing import NamedTuple

import structlog
import trio

from node.ingest.batcher import Batcher
from node.ingest.delivery import Delivery

log = structlog.get_logger("ingest")

BYTES = 16 * 1024 * 1024
BODY_BYTES = 256 * 1024  # of one request
LEAST_BYTES = 4 * 1024  # that a request counts for, so that a stop has time for all
LEFT_FREE = 1 / 3  # of what a user holds must stay free for others
BEHIND = 3  # unanswered requests of a user
# Seconds for which an event has waited in its SDK. More is a wrong clock or a stored event.
LAG = (0.1, 10.0)
AT_ONCE = 128  # requests that are counted before it waits for the disk
GATHER = 0.02  # seconds; to count many requests together costs less
RETRY = 1.0  # seconds after the disk has failed
READER_SECONDS = 5.0  # that a reader of the counts waits at most
LAST_SECONDS = 20.0  # for counting the rest at a stop

# Counts a request in the growing batch. It may be called again if a delivery has failed.
Count = Callable[[], Awaitable[list[Delivery]]]


class _Entry(NamedTuple):
    size: int
    take: Count
    stored: trio.Event


class Backlog:
    """It takes requests only while `run` runs. Call `drain` before you cancel that."""

    def __init__(self, batcher: Batcher) -> None:
        self._batcher = batcher
        self._queues: dict[int, deque[_Entry]] = {}  # by user; each has a task
        self._bytes = Counter[int]()  # by user, until they are on disk
        self._newest: dict[int, trio.Event] = {}  # by user: `stored` of the last entry
        self._unanswered = Counter[int]()
        self._lagging: set[int] = set()  # users
        self._nursery: trio.Nursery | None = None
        self._emptied = trio.lowlevel.ParkingLot()

    async def run(self) -> None:
        async with trio.open_nursery() as self._nursery:
            try:
                await trio.sleep_forever()
            finally:
                self._nursery = None

    async def drain(self) -> None:
        """Take no further requests, and count the rest."""
        self._nursery = None
        with trio.move_on_after(LAST_SECONDS):
            while self._queues:
                await self._emptied.park()
        if self._queues:
            log.error("could not store the last events of Sentry SDKs", bytes=self._bytes.total())

    async def catch_up(self) -> None:
        """Wait for the requests that are here now. Whoever looks after an SDK's flush expects its events."""
        with trio.move_on_after(0 if self._batcher.is_failing else READER_SECONDS):
            for stored in list(self._newest.values()):
                await stored.wait()

    @contextlib.contextmanager
    def answering(self, user: int) -> Generator[None]:
        self._unanswered[user] += 1
        try:
            yield
        finally:
            self._unanswered[user] -= 1

    def note_lag(self, user: int, seconds: float) -> None:
        """One process sends one request at a time, so only the age of its events shows that they pile up."""
        (self._lagging.add if LAG[0] < seconds < LAG[1] else self._lagging.discard)(user)

    def is_behind(self, user: int) -> bool:
        """Two of three signs are enough. On a busy machine, the node gets too little time for a user to be heavy."""
        if self._nursery is None or self._batcher.is_failing:
            return False
        is_crowded, is_heavy = self._unanswered[user] >= BEHIND, self._batcher.load.is_heavy(user)
        return sum((is_crowded, is_heavy, user in self._lagging)) >= 2 or user in self._queues

    def add(self, user: int, size: int, count: Count) -> bool:
        """Returns whether there was room."""
        if self._batcher.keeper:
            self._batcher.keeper.pause()
        size = max(size, LEAST_BYTES)
        free = BYTES - self._bytes.total() - size
        if self._nursery is None or free < (self._bytes[user] + size) * LEFT_FREE:
            return False
        if user not in self._queues:
            self._queues[user] = deque()
            self._nursery.start_soon(self._count_all, user)
        self._newest[user] = trio.Event()
        self._queues[user].append(_Entry(size, count, self._newest[user]))
        self._bytes[user] += size
        return True

    async def _count_all(self, user: int) -> None:
        queue = self._queues[user]
        while queue:
            await trio.sleep(RETRY if self._batcher.is_failing else GATHER)
            entries = [queue.popleft() for _ in range(min(len(queue), AT_ONCE))]
            counted = [(entry, await entry.take()) for entry in entries]
            for _, deliveries in counted:
                for each in deliveries:
                    await each.done.wait()
            for entry, deliveries in reversed(counted):
                if any(each.failure for each in deliveries):
                    queue.appendleft(entry)
                else:
                    self._bytes[user] -= entry.size
                    entry.stored.set()
        del self._queues[user], self._newest[user]
        self._emptied.unpark_all()
