"""Requests of Sentry SDKs that have their answer, but are not counted yet.

An SDK sends one event at a time, and drops new ones while 100 wait. If the answer waits for the disk on a machine whose
programs all fail, it drops many. So a node that is behind answers at once, and keeps the undecoded body here.

The journal has a copy of each request, which the next run counts if the node is killed. If a user has no room here or
in the journal, or the disk fails, requests wait for the disk as usual.
"""

import contextlib
import math
import secrets
from collections import Counter, deque
from collections.abc import Awaitable, Callable, Generator
from typing import NamedTuple

import msgspec
import structlog
import trio

from aggregator.base import limits
from node.http_server import ReplayedRequest, Request
from node.ingest.batcher import Batcher
from node.ingest.delivery import Delivery
from node.ingest.envelope import LINES
from node.ingest.request_journal import Journal, SavedRequest, remove
from node.ingest.sessions import Session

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


class Progress:
    """Numbers the events of one request in its session, so that a replay skips the events that are on disk.

    Each request has `LINES` numbers, because an envelope cannot have more events.
    """

    def __init__(self, batcher: Batcher, session: Session, number: int) -> None:
        self._batcher, self._session = batcher, session
        self._current = number * LINES
        self._failures = batcher.counters["failed_batches"]

    def begin_event(self) -> bool:
        """Go to the next event. Returns whether it still has to be counted."""
        self._current += 1
        return self._current >= self._session.next

    def mark_counted(self) -> None:
        """Commit the number of the event together with its count, so call this before anything is awaited."""
        # After a failed commit, a later number would also settle the events that have to be counted again.
        if self._failures == self._batcher.counters["failed_batches"]:
            self._session.next = self._batcher.batch.sessions[self._session] = self._current + 1


# It counts a request of a kind and a service in the growing batch. It is called again if a delivery has failed.
Count = Callable[[Request, str, str, Progress], Awaitable[list[Delivery]]]


class _Entry(NamedTuple):
    request: Request
    saved: SavedRequest
    path: str
    session: Session
    size: int
    arrived: float  # Unix seconds
    stored: trio.Event


class Backlog:
    """It takes requests only while `run` runs. Call `drain` before you cancel that."""

    def __init__(self, batcher: Batcher, count: Count) -> None:
        self._batcher = batcher
        self._count = count
        self._journal: Journal | None = None
        self._sessions: dict[int, Session] = {}  # by user
        self._added = 0
        self._queues: dict[int, deque[_Entry]] = {}  # by user; each has a task
        self._bytes = Counter[int]()  # by user, until they are on disk
        self._newest: dict[int, trio.Event] = {}  # by user: `stored` of the last entry
        self._unanswered = Counter[int]()
        self._lagging: set[int] = set()  # users
        self._nursery: trio.Nursery | None = None
        self._emptied = trio.lowlevel.ParkingLot()

    async def run(
        self, journal: Journal, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED
    ) -> None:
        """It has started when the requests of earlier runs are queued. Raises `StoreError` before that."""
        self._journal, left = journal, journal.read()
        sessions = await self._batcher.sessions.open([(each.session, each.user) for each, _ in left])
        async with trio.open_nursery() as self._nursery:
            for (saved, path), session in zip(left, sessions, strict=True):
                # No client continues the session, so only this object changes it.
                self._batcher.sessions.leave(session)
                request = ReplayedRequest(saved.user, saved.encoding, saved.body)
                size = max(len(saved.body), LEAST_BYTES)
                self._append(
                    _Entry(request, saved, path, session, size, 0.0, trio.Event()), self._nursery
                )
            if left:
                log.info("counting the Sentry requests that remain in the journal", requests=len(left))
            task_status.started()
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
            log.error("the last events of Sentry SDKs stay in the journal", bytes=self._bytes.total())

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

    def add(self, request: Request, body: bytes, kind: str, service: str) -> bool:
        """Returns whether there was room."""
        if self._batcher.keeper:
            self._batcher.keeper.pause()
        user, size = request.user, max(request.size, LEAST_BYTES)
        free = BYTES - self._bytes.total() - size
        if not self._nursery or not self._journal or free < (self._bytes[user] + size) * LEFT_FREE:
            return False
        if user not in self._sessions:
            self._sessions[user] = Session(secrets.token_bytes(limits.SESSION_BYTES), user, 1, 1)
        session, encoding = self._sessions[user], request.headers.get("content-encoding", "")
        self._added += 1
        saved = SavedRequest(session.id, self._added, user, kind, service, encoding, body)
        if not (path := self._journal.write(saved)):
            return False
        saved = msgspec.structs.replace(saved, body=b"")  # The request holds the body, too.
        entry = _Entry(request, saved, path, session, size, self._batcher.now, trio.Event())
        self._append(entry, self._nursery)
        return True

    def _append(self, entry: _Entry, nursery: trio.Nursery) -> None:
        user = entry.request.user
        if user not in self._queues:
            self._queues[user] = deque()
            self._batcher.crashes.on_backlog(user, entry.arrived)
            nursery.start_soon(self._count_all, user)
        self._newest[user] = entry.stored
        self._queues[user].append(entry)
        self._bytes[user] += entry.size

    async def _count_all(self, user: int) -> None:
        queue = self._queues[user]
        while queue:
            await trio.sleep(RETRY if self._batcher.is_failing else GATHER)
            entries = [queue.popleft() for _ in range(min(len(queue), AT_ONCE))]
            numbered = [
                (each, Progress(self._batcher, each.session, each.saved.number)) for each in entries
            ]
            counted = [
                (
                    entry,
                    await self._count(entry.request, entry.saved.kind, entry.saved.service, progress),
                )
                for entry, progress in numbered
            ]
            for _, deliveries in counted:
                for each in deliveries:
                    await each.done.wait()
            for entry, deliveries in reversed(counted):
                if any(each.failure for each in deliveries):
                    queue.appendleft(entry)
                else:
                    remove(entry.path)
                    self._bytes[user] -= entry.size
                    entry.stored.set()
            is_advancing = queue and not self._batcher.is_failing
            self._batcher.crashes.on_backlog(user, queue[0].arrived if is_advancing else math.inf)
        del self._queues[user], self._newest[user]
        self._emptied.unpark_all()
