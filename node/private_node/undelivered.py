"""Turns what a job's node has counted, but could not deliver, back into messages for the ordinary spool.

A sample with a count stands for all occurrences of its error. But masking can change a name, as for the values that a
database quotes. Such an error is represented by its latest record instead, which the node still has in memory.
"""

import contextlib
from collections.abc import Iterator
from sqlite3 import Connection
from typing import Any

import msgspec
from msgspec.structs import replace

from aggregator.base import limits
from aggregator.client.build import BOOT_ID, read_boot_id
from aggregator.cluster.light.remainder import split_page
from aggregator.counts.page import BadPage, read_body
from aggregator.counts.tally import Seen
from aggregator.records.record import ErrorRecord, decode
from aggregator.signature import sign
from node.roles.common import Running
from node.store.count_tables import read_pages
from node.store.delivery import find_newest_samples, read_check_ins, read_sender_state
from node.store.store import find_sample

Message = dict[str, Any]


def list_check_ins(db: Connection) -> list[Message]:
    waiting: list[Message] = msgspec.to_builtins(read_check_ins(db))
    return [{"time": each.pop("at"), **each} for each in waiting]


def list_records(db: Connection, node: Running, machine: str, now: float) -> list[Message]:
    """An error without any record is left out. The records name this `machine`, whose faults are not the next job's."""
    ran_on, records = {"host": machine, "boot": read_boot_id(BOOT_ID)}, list[Message]()
    for seen in _add_up_remainder(db, node.peer, now):
        sample = _choose_sample(db, node.peer, seen)
        if not sample or sign(sample).name != seen.signature:
            sample = node.find_latest((seen.signature, seen.service, seen.user)) or sample
        if sample:
            records += (msgspec.to_builtins(each) | {"ran_on": ran_on} for each in _repeat(sample, seen))
    return records


def _add_up_remainder(db: Connection, peer: str, now: float) -> list[Seen]:
    """A job of several days has hundreds of windows, and each record repeats a whole sample."""
    pages, sums = read_sender_state(db, peer).deliveries.pages, dict[object, Seen]()
    for page in read_pages(db):
        if (progress := pages.get(page.key)) and progress.has_remainder:
            with contextlib.suppress(BadPage):
                for seen in split_page(read_body(page.body), progress.offered, now)[1]:
                    key = (
                        seen.signature,
                        seen.service,
                        seen.user,
                        seen.release,
                        seen.environment,
                        seen.severity,
                    )
                    sums[key] = _add(sums[key], seen) if key in sums else seen
    return list(sums.values())


def _add(one: Seen, other: Seen) -> Seen:
    first, last = min(one.first, other.first), max(one.last, other.last)
    return replace(
        one, count=one.count + other.count, first=first, last=last, ended=one.ended or other.ended
    )


def _choose_sample(db: Connection, peer: str, seen: Seen) -> ErrorRecord | None:
    """A sample of the same release has the right lines of code."""
    newest = find_newest_samples(db, peer, [(seen.signature, seen.service, seen.user)])
    stored = filter(None, (find_sample(db, name) for name in (*seen.samples, *newest.values())))
    return max(map(decode, stored), key=lambda each: each.release == seen.release, default=None)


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
