"""The date and names of a sample, by which any node can tell whether an order has erased it.

The stamp is a further field in the stored record. The version that has named the sample is a field of its own,
because samples before 0.27.0 lack it.

A program sends its last log lines with each error, so a new record may repeat the lines of an erased one. Therefore a
sample is as old as its oldest line.
"""

import re
from collections.abc import Sequence
from typing import NamedTuple

import msgspec

from aggregator import __version__
from aggregator.base.text import UNREADABLE
from aggregator.records.record import ErrorRecord

DAY_MS = 86_400_000
LATE_MS = 60_000  # a line may be so much younger than its record

# How the library and the breadcrumbs of SDKs begin a line, in UTC.
_CLOCK = re.compile(r"([0-9]{2}):([0-9]{2}):([0-9]{2})\.([0-9]{3}) ")


class Stamp(NamedTuple):
    at: int  # Unix milliseconds
    service: str = ""
    names: tuple[str, ...] = ()  # signature and group; empty: an earlier release made the sample


class _Dated(msgspec.Struct):
    stamp: Stamp | None = None
    time: float | str | None = None


class _Named(msgspec.Struct):
    named_by: str = ""


class _Logged(msgspec.Struct):
    logs: list[str] = []


_decode_fields = msgspec.msgpack.Decoder(dict[str, msgspec.Raw]).decode
_decode_date = msgspec.msgpack.Decoder(_Dated).decode
_decode_version = msgspec.msgpack.Decoder(_Named).decode
_decode_logs = msgspec.msgpack.Decoder(_Logged).decode


def add_stamp(record: bytes, stamp: Stamp) -> bytes:
    return msgspec.msgpack.encode({**_decode_fields(record), "stamp": stamp, "named_by": __version__})


def read_version(record: bytes) -> str:
    """The version that has named a sample. It is empty for versions before 0.27.0."""
    try:
        return _decode_version(record).named_by
    except UNREADABLE:
        return ""


def read_stamp(record: bytes, day: int | None = None) -> Stamp:
    """Without a stamp or a time that can be true, it dates from the start of its `day`, or else from 1970."""
    start, end = (0, 2**47) if day is None else (day * DAY_MS, (day + 1) * DAY_MS)
    try:
        dated = _decode_date(record)
        if dated.stamp:
            return dated.stamp
        at = 1000 * ErrorRecord(message="", time=dated.time).seconds(end)
        return Stamp(date_lines(_decode_logs(record).logs, int(at)) if at < end else start)
    except UNREADABLE:
        return Stamp(start)


def date_lines(lines: Sequence[str], at: int) -> int:
    """The date of a record that occurred `at` with these lines."""
    return min([at, *(_date_line(line, at) for line in lines)])


def select_lines(lines: list[str], at: int, cutoff: int) -> list[str]:
    """The lines that follow the last one from before the cut-off."""
    erased = (number for number, line in enumerate(lines, 1) if _date_line(line, at) <= cutoff)
    return lines[max(erased, default=0) :]


def _date_line(line: str, at: int) -> int:
    """A line has no day, so this is the latest date that it can have."""
    if not (clock := _CLOCK.match(line)):
        return at
    hours, minutes, seconds, rest = map(int, clock.groups())
    latest = at + LATE_MS
    return latest - (latest - ((hours * 60 + minutes) * 60 + seconds) * 1000 - rest) % DAY_MS
