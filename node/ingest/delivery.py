"""Counts a record that the node has made itself: from an event of an SDK, or from a failed CI run."""

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, nullcontext
from typing import NamedTuple

import msgspec
import trio

from aggregator.base import limits
from aggregator.counts.tally import Seen
from aggregator.records.fields import Map
from aggregator.records.record import ErrorRecord
from aggregator.records.sentry import shorten
from node.clock import Slice
from node.ingest.batcher import Batcher, Reply
from node.ingest.latest_records import Unread
from node.ingest.messages import decode_json

Step = Callable[[], AbstractAsyncContextManager[None]]


class Packed(NamedTuple):
    """A record as JSON. A repeat is known by its `head`, which has no variables, because those differ each time."""

    head: bytes
    whole: bytes
    unread: Unread | None = None  # then `whole` is only the head


def pack(record: ErrorRecord) -> Packed:
    head, whole = msgspec.json.encode(shorten(record)), msgspec.json.encode(record)
    return Packed(head, whole if len(whole) <= limits.FRAME_BYTES else head)


def with_personal(record: Packed, personal: Map) -> Packed:
    """Only an occurrence gets `personal`."""
    if not personal:
        return record
    size, read, _ = record.unread or Unread(0, lambda: record.whole)
    return record._replace(unread=Unread(size + len(msgspec.json.encode(personal)), read, personal))


class Delivery:
    """A record until its batch is on disk."""

    def __init__(self, user: int, on_stored: Callable[[], None] = lambda: None) -> None:
        self.user = user
        self.failure = ""
        self.may_wait = False  # no program waits for it, so its batch may grow
        self.is_from_sdk = False
        self.done = trio.Event()
        self._on_stored = on_stored

    def on_commit(self, reply: Reply) -> None:
        self._on_stored()
        self.done.set()

    def on_failure(self, reason: str) -> None:
        self.failure = reason
        self.done.set()


async def deliver(
    batcher: Batcher, record: Packed, delivery: Delivery, step: Step = nullcontext
) -> Seen:
    """Count a record in the growing batch, and return its names. Raises `BadRecord`.

    Each slice of work runs within a `step`.
    """
    sent, frame = decode_json(record.head), memoryview(record.whole)
    while True:
        await batcher.wait_room()
        async with step():
            batcher.begin_round()
            sender, is_from_sdk = {"uid": delivery.user}, delivery.is_from_sdk
            if error := batcher.take(sent, frame, True, sender, Slice(), record.unread, is_from_sdk):
                batcher.reply_to(delivery).has_backlog = delivery.may_wait
                return error.template
        await trio.lowlevel.checkpoint()
