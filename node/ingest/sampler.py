"""Keeps a few records of each error as samples, without their secrets.

Redacting a record costs as much as counting hundreds. So the chosen records wait, and users share the time equally.
Each commit takes along what is redacted in one slice of time: a single new error is stored together with its sample.
"""

import secrets
from collections import Counter, OrderedDict, deque
from collections.abc import Callable, Generator
from time import thread_time_ns
from typing import Any, Generic, TypeVar

import structlog
from msgspec.structs import replace

from aggregator.counts.tally import Seen
from aggregator.records.record import BadRecord, ErrorRecord, decode, encode
from aggregator.records.sample import SLOTS, next_due, redact_in_steps
from node.clock import Slice
from node.config.schema import Client
from node.ingest.known_errors import Reservoir
from node.store.counts import CountStore
from node.store.store import SAMPLE_BYTES, Sample

T = TypeVar("T")


class FairQueue(Generic[T]):
    """A queue in which users take turns, so a user with a thousand entries delays another user by one.

    The entries of one user stay in order. An entry that already waits is not added again.
    """

    def __init__(self) -> None:
        self._users: dict[int, OrderedDict[T, None]] = {}  # in the order of their next turns

    def __bool__(self) -> bool:
        return bool(self._users)

    def add(self, user: int, entry: T, *, first: bool = False) -> None:
        """`first`: before everything else of this user."""
        entries = self._users.setdefault(user, OrderedDict())
        entries[entry] = None
        if first:
            entries.move_to_end(entry, last=False)

    def postpone(self, is_chosen: Callable[[int], bool]) -> None:
        """Let all other users go before the chosen ones."""
        for user in list(filter(is_chosen, self._users)):
            self._users[user] = self._users.pop(user)

    @property
    def next_user(self) -> int:
        """There must be one."""
        return next(iter(self._users))

    def take(self) -> T:
        """The next entry. There must be one."""
        user = self.next_user
        entries = self._users.pop(user)
        entry, _ = entries.popitem(last=False)
        if entries:
            self._users[user] = entries
        return entry


log = structlog.get_logger("ingest")

DAY_BYTES = 16 * 1024 * 1024  # of one user, so that samples fill neither memory nor disk
ID_BYTES = 16
LEAST_BYTES = 1024  # that a record counts for
DEFAULT = Client()

Redaction = Generator[None, None, Sample | None]


class Sampler:
    """Call `choose` for each record whose turn it is, and store what `redact` returns."""

    def __init__(self, counts: CountStore, client: Client = DEFAULT) -> None:
        self._counts = counts
        self._client = client
        self._random = secrets.SystemRandom()
        self._queues: dict[int, deque[Redaction]] = {}  # by user; none is empty
        self._spent = Counter[int]()  # nanoseconds by user; a new queue starts level with the lowest
        self._day = 0
        # bytes of the day, by user, and by user and service
        self._taken: Counter[int | tuple[int, str]] = Counter()

    @property
    def waiting(self) -> bool:
        """Whether there is something to redact."""
        return bool(self._queues)

    def choose(
        self,
        error: Seen,
        reservoir: Reservoir,
        day: int,
        frame: bytes,
        json: bool,
        sender: dict[str, Any],
    ) -> None:
        """Keep the record if its user has room left for the day, and draw the number of the next one."""
        reservoir.due = next_due(reservoir.passed, self._random.random())
        if day != self._day:
            self._day = day
            self._taken.clear()
        size = max(len(frame), LEAST_BYTES) + SAMPLE_BYTES
        if not self._take_room(error.user, error.service, size, first=not reservoir.ids):
            return
        ids = reservoir.ids
        slot = len(ids) if len(ids) < SLOTS else self._random.randrange(SLOTS)
        name = secrets.token_hex(ID_BYTES)
        reservoir.ids = (*ids[:slot], name, *ids[slot + 1 :])
        sample = Sample(
            self._counts.origin, error.signature, error.service, error.user, day, slot, name, frame
        )
        if error.user not in self._queues:
            self._spent[error.user] = min((self._spent[user] for user in self._queues), default=0)
            self._queues[error.user] = deque()
        self._queues[error.user].append(self._redact(sample, json, sender))

    def redact(self) -> list[Sample]:
        """Redact samples for one slice of time. A large one goes on in the next slice."""
        samples: list[Sample] = []
        time = Slice()
        while self._queues:
            # One crafted sample can take a second, so the user with the least time goes first.
            if sample := self._take_turn(min(self._queues, key=self._spent.__getitem__), time):
                samples.append(sample)
            if time.is_over():
                break
        return samples

    def _take_turn(self, user: int, time: Slice) -> Sample | None:
        """One step. A user who is alone goes on, because to measure a step costs as much as to take it."""
        queue, began = self._queues[user], thread_time_ns()
        try:
            return time.take(queue[0]) if len(self._queues) == 1 else next(queue[0])
        except StopIteration as end:
            queue.popleft()
            if not queue:
                del self._queues[user]
            return end.value
        finally:
            self._spent[user] += thread_time_ns() - began

    def _take_room(self, user: int, service: str, size: int, *, first: bool) -> bool:
        """A service gets at most half of what the other services of its user have left, and less for second samples."""
        left = DAY_BYTES - self._taken[user] + self._taken[user, service]
        if self._taken[user, service] + size > left // (2 if first else 4):
            return False
        self._taken[user] += size
        self._taken[user, service] += size
        return True

    def _redact(self, sample: Sample, json: bool, sender: dict[str, Any]) -> Redaction:
        """The sample without its secrets, in small steps; None if the record is only good enough to be counted."""
        try:
            record = self._leave_out(decode(sample.record, json=json))
            yield
            redacted = yield from redact_in_steps(record, sender)
            data = encode(redacted)
            # A stack trace can grow to 300 times its size when the node reads it.
            growth = len(data) - max(len(sample.record), LEAST_BYTES)
            if growth > 0 and not self._take_room(sample.user, sample.service, growth, first=True):
                raise BadRecord("its service has used up its space for today")
            return sample._replace(record=data)
        except BadRecord as error:
            reason = str(error)
        except Exception as error:  # one record must not end the counting of all others
            reason = type(error).__name__
        log.warning("could not store the details of an error", signature=sample.signature, reason=reason)
        return None

    def _leave_out(self, record: ErrorRecord) -> ErrorRecord:
        """The record without what the settings of this machine exclude. Programs may choose to send more log lines."""
        if not self._client.include_stack_trace:
            record = replace(
                record, exceptions=[replace(exception, frames=[]) for exception in record.exceptions]
            )
        lines = self._client.max_log_lines
        if lines < DEFAULT.max_log_lines:
            record = replace(record, logs=record.logs[max(0, len(record.logs) - lines) :])
        return record
