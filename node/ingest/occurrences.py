"""Chooses the records that are kept as occurrences, and redacts them after they were counted.

To redact a record costs as much as to count a hundred. So each error has an allowance, the chosen records wait in
bounded memory, and the work rests most of the time. A record that finds no allowance or no room is only counted.
"""

import itertools
import secrets
import time
import zlib
from collections import Counter, deque
from functools import partial

import structlog
import trio

from aggregator.base import limits
from aggregator.base.steps import Slowly
from aggregator.base.text import one_line
from aggregator.machines.hosts import read_ran_on
from aggregator.occurrences.allowance import Allowance
from aggregator.occurrences.occurrence import SERIALS, make_id, make_occurrence, move_to_host
from aggregator.occurrences.terms import read_route
from aggregator.records.fields import Map
from aggregator.records.personal import USER_HASH, read_own_request, redact_personal
from aggregator.records.record import BadRecord, decode
from aggregator.records.sample import redact_in_steps
from aggregator.redact import make_private
from aggregator.redact.routes import hide_route_secrets
from aggregator.reporters.foreign import ThisMachine
from aggregator.state.erasures import Erasures, milliseconds
from node.clock import PAUSE, Slice
from node.config.live import LiveSettings
from node.ingest.known_errors import GENERATION, Generations
from node.ingest.latest_records import Received, Unread
from node.ingest.sampler import date_record, leave_out
from node.store.cutoffs import Obeyed
from node.store.occurrences import OccurrenceStore

log = structlog.get_logger("occurrences")

AT_ONCE, PERIOD = (
    1_000,
    60.0,
)  # Each error keeps so many occurrences at once, and then one in so many seconds.
FIRST = 100  # An error keeps more than these only while the file and the memory have space to spare.
BUSY = (
    8  # If more errors than these exceed `FIRST` within a period, that is a storm, and none keeps more.
)
WAITING_BYTES = 4 * 1024 * 1024
SPARE_BYTES = (
    WAITING_BYTES * 2 // 3
)  # Above this, the memory is reserved for the first occurrences of errors.
COMPRESSED_FROM = 2_048  # bytes
LEFT_FREE = 1 / 3  # of what a user holds must stay free for others
# Redaction may use 8 % of a core, after an initial burst of 0.3 seconds. With writing, that stays under a tenth.
SHARE, STRETCH = 0.08, 0.3
QUIET = 1.0  # seconds between two slices while counting is behind
LAST_SECONDS = 1.0  # of work when the node stops


def _compress(record: Received) -> Received:
    """Most of a large record is its log, which compresses well. So several times as many records can wait."""
    if record.unread or len(record.frame) < COMPRESSED_FROM:
        return record
    packed = zlib.compress(record.frame, level=1)
    return record._replace(frame=b"", unread=Unread(len(packed), partial(zlib.decompress, packed)))


class OccurrenceKeeper:
    """Use `run`, and `offer` it records."""

    def __init__(self, store: OccurrenceStore, settings: LiveSettings) -> None:
        self.store = store
        self._settings = settings
        self._allowances = Generations[Allowance](GENERATION)  # by signature
        self._queues: dict[int, deque[Slowly[None]]] = {}  # by user, the next one first; none is empty
        self._bytes = Counter[int]()  # by user
        self._busy: dict[
            str, float
        ] = {}  # the latest errors beyond `FIRST`, with their times, the oldest first
        self._cpu = Allowance(STRETCH, 1 / SHARE)
        self._serials = itertools.count(secrets.randbelow(SERIALS))
        self._machine = settings.config.node.machine_name
        self._here = ThisMachine(self._machine)
        self._added = trio.Event()
        self._paused_until = 0.0
        settings.on_reload(store.on_reload)
        store.eraser.on_orders(self._renew_allowances)

    @property
    def keeps_requests(self) -> bool:
        return self._settings.config.occurrences.requests

    def offer(self, record: Received) -> float:
        """Returns the seconds in which its error need not offer another one."""
        error, now = record.error, trio.current_time()
        if not self.store.room:
            return 1.0
        erased = self.store.eraser.find(error.service, error.signature, error.group)
        if milliseconds(record.at) <= erased.local:
            return 0.0
        if (allowance := self._allowances.get(error.signature)) is None:
            self._allowances.put(error.signature, allowance := Allowance(AT_ONCE, PERIOD))
        left = round(allowance.left(now), 6)
        if left < 1:
            return allowance.when_left(1) - now
        if left < 1 + AT_ONCE - FIRST:
            is_storm = self._note_busy(error.signature, now)
            if is_storm or not self.store.has_space or self._bytes.total() > SPARE_BYTES:
                return QUIET
            record = _compress(record)
        allowance.spend(1, now)
        free = WAITING_BYTES - self._bytes.total() - record.size
        if free < (self._bytes[error.user] + record.size) * LEFT_FREE:
            # No room is freed during a pause, and each further offer would slow a burst down.
            return max(self._paused_until - now, 0.0)
        self._bytes[error.user] += record.size
        self._queues.setdefault(error.user, deque()).append(self._keep(record, erased))
        self._added.set()
        return 0.0

    def _note_busy(self, signature: str, now: float) -> bool:
        """Note an error that has used up its first occurrences. Returns whether many errors have just done so."""
        self._busy.pop(signature, None)
        self._busy[signature] = now
        if len(self._busy) > BUSY + 1:
            del self._busy[next(iter(self._busy))]
        return len(self._busy) > BUSY and now - next(iter(self._busy.values())) < PERIOD

    def pause(self) -> None:
        """Call this whenever counting is behind. The work then nearly stops."""
        self._paused_until = trio.current_time() + QUIET

    async def run(self) -> None:
        """Until cancelled. Call `finish` when no more records come."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self.store.run)
            while True:
                if not self._queues:
                    self._added = trio.Event()
                    await self._added.wait()
                await trio.sleep_until(max(trio.current_time() + PAUSE, self._cpu.when_left(0)))
                if trio.current_time() < self._paused_until:
                    await trio.sleep(QUIET)
                self._work()

    async def finish(self) -> None:
        end = time.thread_time() + LAST_SECONDS
        while self._queues and time.thread_time() < end:
            self._work()
            await trio.lowlevel.checkpoint()
        await self.store.save()

    def _work(self) -> None:
        """One slice for the next user."""
        user, began, slice = next(iter(self._queues)), time.thread_time(), Slice()
        queue = self._queues.pop(user)
        while queue and not slice.is_over():
            try:
                slice.take(queue[0])
            except StopIteration:
                queue.popleft()
        if queue:
            self._queues[user] = queue
        self._cpu.spend(time.thread_time() - began, trio.current_time())

    def _keep(self, received: Received, erased: Obeyed) -> Slowly[None]:
        error, frame, json, sender, at, unread = received
        try:
            whole = unread.read() if unread else frame
            yield
            record = leave_out(decode(whole, json=json), self._settings.config.client)
            given: Map = unread.personal if unread else {}
            if self.keeps_requests and not given:
                given = read_own_request(whole, json)
            personal = (yield from redact_personal(given)) if given else {}
            if "path" in personal:
                personal["path"] = hide_route_secrets(personal["path"], read_route(record))
            if record.user:
                personal[USER_HASH] = make_private(record.user)
            record = yield from redact_in_steps(record, sender)
            record, dated = date_record(record, milliseconds(at), erased)
            id = make_id(at, next(self._serials))
            occurrence = make_occurrence(id, error, dated, self._machine, record, personal)
            ran_on = read_ran_on(whole, json)
            if ran_on and self._here.is_other_machine(ran_on.host, ran_on.boot):
                host = one_line(make_private(ran_on.host[: limits.NAME_CHARS]))
                occurrence = move_to_host(occurrence, host[: limits.MACHINE_CHARS])
            self.store.add(occurrence)
        except Exception as failure:  # one record must not end the keeping of all others
            reason = str(failure) if isinstance(failure, BadRecord) else type(failure).__name__
            log.warning("could not keep an occurrence", signature=error.signature, reason=reason)
        self._bytes[error.user] -= received.size

    def _renew_allowances(self, _orders: Erasures) -> None:
        self._allowances = Generations[Allowance](GENERATION)
