"""A recent record of each error, in memory only.

An order to erase reaches a light node with its next call, and it is often the next occurrence that causes this call.
By then the sampler has passed over that occurrence. It finds the record here.
"""

import contextlib
from collections import OrderedDict
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from aggregator.counts.tally import Key, Seen
from aggregator.records.record import BadRecord, ErrorRecord, decode
from aggregator.state.erasures import Erasures

BYTES = 1024 * 1024  # then the error that occurred longest ago is forgotten
ENTRY_BYTES = 1024  # beside its frame


class Unread(NamedTuple):
    """An event of which only the head was read. Few events become samples, and the rest costs most."""

    size: int  # bytes that it holds
    read: Callable[[], bytes]  # the whole record as JSON
    personal: Mapping[str, Any] = {}  # see `aggregator.records.personal`


class Received(NamedTuple):
    error: Seen
    frame: bytes
    json: bool
    sender: dict[str, Any]
    at: float  # Unix seconds
    unread: Unread | None = None  # then `frame` is only its head

    @property
    def size(self) -> int:
        return len(self.frame) + ENTRY_BYTES + (self.unread.size if self.unread else 0)


class LatestRecords:
    def __init__(self) -> None:
        self._records = OrderedDict[Key, Received]()
        self._bytes = 0

    def put(self, record: Received) -> None:
        key = record.error.signature, record.error.service, record.error.user
        if key in self._records:
            self._pop(key)
        self._records[key] = record
        self._bytes += record.size
        while self._bytes > BYTES:
            self._pop(next(iter(self._records)))

    def find(self, key: Key) -> ErrorRecord | None:
        """The latest record of an error, as its program has sent it."""
        with contextlib.suppress(KeyError, BadRecord):
            return decode(self._records[key].frame, json=self._records[key].json)
        return None

    def find_alike(self, error: Seen, since: float) -> Seen | None:
        """The recent error that another report of the same failure made. That one may have had other frames."""

        def compare(other: Seen) -> tuple[bool, ...]:
            return (
                other.signature == error.signature,
                bool(error.related_key) and other.related_key == error.related_key,
                other.title.partition(" in ")[0] == error.title.partition(" in ")[0],
                not error.related_key and other.service == error.service,  # it has no stack trace
            )

        recent = (each.error for each in reversed(self._records.values()) if each.at >= since)
        return max(
            (each for each in recent if each.user == error.user and any(compare(each))),
            key=compare,
            default=None,
        )

    def take(self, orders: Erasures) -> list[Received]:
        """Remove and return the records of the errors that these orders are about."""
        return [
            self._pop(key)
            for key, (error, *_) in list(self._records.items())
            if orders.find(error.service, error.signature, error.group)
        ]

    def _pop(self, key: Key) -> Received:
        record = self._records.pop(key)
        self._bytes -= record.size
        return record
