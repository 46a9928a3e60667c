"""Recognises further reports of an exception that was already counted.

An SDK records one exception in each span that it passes, and perhaps in log records. Equal exceptions in one trace may
also be separate failures, such as the attempts of a retry. The tree of spans cannot tell them apart in time, because a
log record names no parent, and usually arrives seconds before any span. So we compare the reports themselves:

- One reporter sees an exception once. The span events are one reporter, and so are the log records of each event name.
  The same reporter sees it again only in the parent span, or with a stack trace that has grown on the way up.
- Two reporters see the same exception, however many spans lie between them. But a program's own log record cannot be
  about a span that began after it.
"""

import re
from collections import OrderedDict
from typing import NamedTuple
from zlib import crc32

from aggregator.records.fields import Map, as_text
from aggregator.records.otlp import read_attributes, read_time
from aggregator.records.record import ErrorRecord
from node.ingest.otlp_batch import Signal

SPANS = 20_000  # The node remembers this many reports, and forgets the least recently used traces first.
_EQUAL_REPORTS = 2_048  # It remembers this many reports of equal exceptions in one trace.
_COMPARED = 128  # A new report is compared with this many of them, which bounds the cost of a storm.
_FRAMES = 100
_PRECISION = 0.001  # Some SDKs give a log record only whole milliseconds.
_PYTHON_FRAME = re.compile(r'(?m)^  File ".*')


class _Report(NamedTuple):
    signal: Signal
    event_name: str  # Only a log record has one.
    span: str
    parent: str  # Only a span has one.
    frames: bytes  # a checksum for each frame of Python, the outermost first
    time: float  # 0 if unknown
    started: float | None  # when the span began


_Failure = list[_Report]  # The first report was counted.


class Echoes:
    """The recent reports of each exception, each with the failure that it belongs to."""

    def __init__(self) -> None:
        self._reports = OrderedDict[int, dict[_Report, _Failure]]()  # by `hash_exception`
        self._size = 0

    def is_echo(self, record: ErrorRecord, item: Map, signal: Signal, user: int) -> bool:
        """A report that is sent again gets the same answer."""
        report = _read_report(record, item, signal)
        if not report.span.strip("0"):
            return False
        key = hash_exception(record, item, user)
        known = self._reports.setdefault(key, {})
        self._reports.move_to_end(key)
        if report not in known:
            failure = known[report] = _find_failure(report, known) or []
            if len(failure) < _COMPARED:
                failure.append(report)
            self._size += 1
            self._make_room(known)
        return known[report][0] != report

    def _make_room(self, grown: dict[_Report, _Failure]) -> None:
        if len(grown) > _EQUAL_REPORTS:
            del grown[next(iter(grown))]
            self._size -= 1
        while self._size > SPANS:
            self._size -= len(self._reports.popitem(last=False)[1])


def hash_exception(record: ErrorRecord, item: Map, user: int) -> int:
    """Equal exceptions in one trace have the same hash."""
    trace = as_text(item.get("traceId"))
    return hash((user, trace, record.service, record.type.rpartition(".")[2], record.message))


def _read_report(record: ErrorRecord, item: Map, signal: Signal) -> _Report:
    name = item.get("eventName") or read_attributes(item).get("event.name") if signal == "logs" else ""
    lines = _PYTHON_FRAME.findall(record.stack_trace)[-_FRAMES:]
    frames = b"".join(crc32(line.encode(errors="replace")).to_bytes(4) for line in lines)
    span, parent = as_text(item.get("spanId")), as_text(item.get("parentSpanId"))
    started = read_time(item.get("startTimeUnixNano"))
    return _Report(signal, as_text(name), span, parent, frames, record.seconds(0), started)


def _find_failure(new: _Report, known: dict[_Report, _Failure]) -> _Failure | None:
    """The failure that `new` reports again. The failures of neighbouring spans are tried first."""
    neighbours = [each for each in known if _are_neighbours(new, each)][-_COMPARED:]
    for each in dict.fromkeys([*neighbours, *list(known)[-_COMPARED:]]):
        if _is_same_failure(new, known[each]):
            return known[each]
    # Whatever a parent reports after its child has come up from that child.
    return next((known[each] for each in neighbours if each.parent == new.span), None)


def _is_same_failure(new: _Report, failure: _Failure) -> bool:
    own = [each for each in failure if (each.signal, each.event_name) == (new.signal, new.event_name)]
    if own:
        return _is_further_up(new, own[-1]) or all(_encloses(each, new) for each in own)
    return not any(_is_logged_before(new, each) or _is_logged_before(each, new) for each in failure)


def _encloses(outer: _Report, inner: _Report) -> bool:
    """Whether a span that arrived earlier lies around `inner`. A batch groups its spans by library, not by time."""
    if not outer.started or not inner.started or outer.parent == inner.parent:
        return False
    return outer.span == inner.parent or (outer.started <= inner.started and inner.time < outer.time)


def _is_logged_before(log: _Report, span: _Report) -> bool:
    is_own_log = log.signal == "logs" and not log.event_name
    if not is_own_log or not log.time or not span.started or _are_neighbours(log, span):
        return False
    return log.time < span.started - _PRECISION


def _are_neighbours(a: _Report, b: _Report) -> bool:
    return a.span in (b.span, b.parent) or a.parent == b.span


def _is_further_up(outer: _Report, inner: _Report) -> bool:
    """Whether the exception went from `inner` to `outer`. Python adds a frame for each function that it leaves."""
    if outer.span == inner.parent:
        return True
    are_siblings = bool(outer.parent) and outer.parent == inner.parent
    has_grown = 0 < len(inner.frames) < len(outer.frames) and outer.frames.endswith(inner.frames)
    return has_grown and not are_siblings
