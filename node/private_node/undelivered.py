"""Turns what a job's node has counted, but could not deliver, back into messages for the ordinary spool.

A sample with a count stands for all occurrences of its error. But masking can change a name, as for the values that a
database quotes. Such an error is represented by its latest record instead, which the node still has in memory.
"""

from collections.abc import Iterable, Iterator
from functools import partial
from typing import Any

import msgspec
from msgspec.structs import replace

from aggregator.base import limits
from aggregator.client.build import BOOT_ID, read_boot_id
from aggregator.counts.tally import Seen
from aggregator.records.record import ErrorRecord, decode
from aggregator.signature import sign
from node.roles.common import Running
from node.store import Store
from node.store.delivery import read_check_ins, read_remainder, read_samples_of

Message = dict[str, Any]


def list_check_ins(store: Store) -> list[Message]:
    waiting: list[Message] = msgspec.to_builtins(store.read_nowait(read_check_ins))
    return [{"time": each.pop("at"), **each} for each in waiting]


def list_records(store: Store, node: Running, machine: str, now: float) -> list[Message]:
    """An error without any record is left out. The records name this `machine`, whose faults are not the next job's."""
    ran_on, records = {"host": machine, "boot": read_boot_id(BOOT_ID)}, list[ErrorRecord]()
    for seen in _add_up(store.read_nowait(partial(read_remainder, peer=node.peer, now=now))):
        if record := _choose_record(store, node, seen):
            records += _repeat(record, seen)
    return [msgspec.to_builtins(each) | {"ran_on": ran_on} for each in records]


def _add_up(remainder: Iterable[Seen]) -> list[Seen]:
    """A job of several days has hundreds of windows, and each record repeats a whole sample."""
    sums: dict[object, Seen] = {}
    for seen in remainder:
        key = seen.signature, seen.service, seen.user, seen.release, seen.environment, seen.severity
        sums[key] = _add(sums[key], seen) if key in sums else seen
    return list(sums.values())


def _add(one: Seen, other: Seen) -> Seen:
    first, last, ended = min(one.first, other.first), max(one.last, other.last), one.ended or other.ended
    return replace(one, count=one.count + other.count, first=first, last=last, ended=ended)


def _choose_record(store: Store, node: Running, seen: Seen) -> ErrorRecord | None:
    """A sample of the same release has the right lines of code."""
    samples = map(decode, store.read_nowait(partial(read_samples_of, peer=node.peer, seen=seen)))
    sample = max(samples, key=lambda each: each.release == seen.release, default=None)
    if sample and sign(sample).name == seen.signature:
        return sample
    return node.find_latest((seen.signature, seen.service, seen.user)) or sample


def _repeat(sample: ErrorRecord, seen: Seen) -> Iterator[ErrorRecord]:
    """The first occurrence keeps its time, and all others get the time of the last one."""
    record = replace(
        sample,
        service=seen.service,
        release=seen.release,
        environment=seen.environment,
        severity=limits.SEVERITIES[seen.severity],
        ended=seen.ended,
    )
    if seen.count > 1:
        yield replace(record, count=1, time=seen.first)
    for left in range(max(seen.count - 1, 1), 0, -limits.COUNT):
        yield replace(record, count=min(left, limits.COUNT), time=seen.last)
