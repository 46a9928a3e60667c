"""Keeps a few records of each error as samples, without their secrets.

Redacting a record costs as much as counting hundreds. So the chosen records wait, and users share the time equally.
Each commit takes along what is redacted in one slice of time: a single new error is stored together with its sample.
"""

import secrets
from collections import Counter, deque
from collections.abc import Generator
from time import thread_time_ns
from typing import Any

import structlog
from msgspec.structs import replace

from aggregator.counts.tally import Seen
from aggregator.records.record import BadRecord, ErrorRecord, decode, encode
from aggregator.records.sample import SLOTS, next_due, redact_in_steps
from aggregator.records.stamp import Stamp, add_stamp, date_lines, select_lines
from aggregator.state.erasures import milliseconds
from node.clock import Slice
from node.config.schema import Client
from node.ingest.defences.sample_quota import SampleQuota
from node.ingest.known_errors import Reservoir
from node.store.counts import CountStore
from node.store.cutoffs import Obeyed
from node.store.eraser import Eraser
from node.store.store import SAMPLE_BYTES, Sample

log = structlog.get_logger("ingest")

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
        self._quota = SampleQuota()
        self._eraser: Eraser | None = None

    @property
    def waiting(self) -> bool:
        """Whether there is something to redact."""
        return bool(self._queues)

    def obey(self, eraser: Eraser) -> None:
        self._eraser = eraser

    def renew_quota(self) -> None:
        self._quota = SampleQuota()

    def choose(
        self,
        error: Seen,
        reservoir: Reservoir,
        day: int,
        frame: bytes,
        json: bool,
        sender: dict[str, Any],
        at: float = 0.0,
    ) -> None:
        """Keep the record if its user has room left for the day, and draw the number of the next one.

        `at`: when it occurred, in Unix seconds.
        """
        stamp = Stamp(
            milliseconds(at), error.service, tuple(dict.fromkeys((error.signature, error.group)))
        )
        erased = self._eraser.find(stamp.service, *stamp.names) if self._eraser else Obeyed(0, 0)
        if erased.cutoff and stamp.at <= erased.local:
            reservoir.passed -= 1  # the next record gets its turn
            return
        reservoir.due = next_due(reservoir.passed, self._random.random())
        if is_new_release := reservoir.lacks(error.release):
            reservoir.releases += (error.release,)
        self._quota.set_day(day)
        size = max(len(frame), LEAST_BYTES) + SAMPLE_BYTES
        if not self._quota.take(error.user, error.service, size, first=not reservoir.ids):
            return
        ids = reservoir.ids
        slot = (
            len(ids) if len(ids) < SLOTS else self._choose_slot(reservoir, error.release, is_new_release)
        )
        reservoir.held = (*reservoir.held[:slot], error.release, *reservoir.held[slot + 1 :])
        reservoir.older = (slot + 1) % SLOTS
        name = secrets.token_hex(ID_BYTES)
        reservoir.ids = (*ids[:slot], name, *ids[slot + 1 :])
        sample = Sample(
            self._counts.origin, error.signature, error.service, error.user, day, slot, name, frame
        )
        if error.user not in self._queues:
            self._spent[error.user] = min((self._spent[user] for user in self._queues), default=0)
            self._queues[error.user] = deque()
        self._queues[error.user].append(self._redact(sample, json, sender, stamp, erased))

    def _choose_slot(self, reservoir: Reservoir, release: str, is_new: bool) -> int:
        """An old release that goes on failing must not push out the sample of the new one."""
        own = [slot for slot, each in enumerate(reservoir.held) if each == release]
        return reservoir.older if is_new or not own else self._random.choice(own)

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

    def _redact(
        self, sample: Sample, json: bool, sender: dict[str, Any], stamp: Stamp, erased: Obeyed
    ) -> Redaction:
        """The sample without its secrets, in small steps; None if the record is only good enough to be counted."""
        try:
            record = leave_out(decode(sample.record, json=json), self._client)
            yield
            redacted = yield from redact_in_steps(record, sender)
            redacted, dated = date_record(redacted, stamp.at, erased)
            data = add_stamp(encode(redacted), stamp._replace(at=dated))
            # A stack trace can grow to 300 times its size when the node reads it.
            growth = len(data) - max(len(sample.record), LEAST_BYTES)
            if growth > 0 and not self._quota.take(sample.user, sample.service, growth, first=True):
                raise BadRecord("its service has used up its space for today")
            return sample._replace(record=data)
        except BadRecord as error:
            reason = str(error)
        except Exception as error:  # one record must not end the counting of all others
            reason = type(error).__name__
        log.warning("could not store the details of an error", signature=sample.signature, reason=reason)
        return None


def leave_out(record: ErrorRecord, client: Client) -> ErrorRecord:
    """The record without what the settings of this machine exclude. Programs may choose to send more log lines."""
    if not client.include_stack_trace:
        record = replace(
            record, exceptions=[replace(exception, frames=[]) for exception in record.exceptions]
        )
    lines = client.max_log_lines
    if lines < DEFAULT.max_log_lines:
        record = record.keep_last_lines(lines)
    if not lines:
        context = {name: value for name, value in record.context.items() if name != "logged"}
        record = replace(record, context=context, log_fields={}, logged_format=None)
    return record


def date_record(record: ErrorRecord, at: int, erased: Obeyed) -> tuple[ErrorRecord, int]:
    """The record without erased lines, and its date. `at` and that date are Unix milliseconds.

    Call it after redaction, which needs all lines to find a secret that spans several.
    """
    if record.time is None:
        record = replace(record, time=at / 1000)
    if erased.cutoff:
        record = record.keep_last_lines(len(select_lines(record.logs, at, erased.local)))
    return record, max(date_lines(record.logs, at), erased.cutoff + 1)
