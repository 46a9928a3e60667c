"""The heads of records that arrive again and again, for the fast path (`Batcher.take_repeats`).

A storm is a few errors, each very often. To hash the stack of each record and check its limits costs more than to
decode it. So the node keeps a copy of a head that has passed all checks. A later head that equals it needs none, and
one comparison in C tells that.

This is only a cache. A record that it does not know is looked up in `KnownErrors`, with the same result.
"""

from collections.abc import Callable
from typing import Any

import msgspec

from node.ingest.known_errors import KnownError
from node.ingest.messages import Sent

ROOM = 2 * 1024 * 1024  # bytes of the records whose heads are kept; further ones are not
ENTRY_BYTES = 1024  # that each takes beside its record
LARGEST = 64 * 1024  # bytes of a record
PER_MESSAGE = 8  # heads; a look-up compares them one by one
KEPT = 60.0  # seconds; then all heads are forgotten, which makes room for the next storm

# The fields of `Sent`, but not frozen: those that differ between repeats are blanked before the comparison.
# A list is a tuple here, so that no default has to be built.
_Head = msgspec.defstruct(
    "Head",
    [
        (each.name, tuple[str, ...], ())
        if each.type == list[str]
        else (each.name, each.type, each.default)
        for each in msgspec.structs.fields(Sent)
    ],
    kw_only=True,
    gc=False,
)
decode_head: Callable[[bytes | memoryview], Any] = msgspec.msgpack.Decoder(_Head).decode

Heads = dict[str, list[tuple[object, KnownError]]]  # by message


class Repeats:
    def __init__(self) -> None:
        self._heads: dict[int, Heads] = {}  # by user
        self._room = ROOM
        self._since = 0.0

    def heads_of(self, user: int) -> Heads:
        return self._heads.get(user, {})

    def add(self, sent: Sent, frame: memoryview, user: int, error: KnownError) -> bool:
        """Keep the head of a MessagePack record that was counted as `error`. Returns whether `error` has one now."""
        if error.is_new:  # most messages with a value in them never come again
            error.is_new = False
            return False
        if error.has_variables or sent.want or sent.dropped or sent.unless_since or len(frame) > LARGEST:
            return False
        alike = self.heads_of(user).get(sent.message, [])
        for _, known in alike:
            if known is error:
                return True
        if self._room <= 0 or len(alike) >= PER_MESSAGE:
            return False
        head = decode_head(bytes(frame))  # a copy, because raw fields point into the frame
        head.seq = head.time = head.count = head.user = None
        self._heads.setdefault(user, {})[sent.message] = [*alike, (head, error)]
        self._room -= len(frame) + ENTRY_BYTES
        return True

    def expire(self, now: float) -> None:
        if abs(now - self._since) > KEPT:
            self._heads, self._room, self._since = {}, ROOM, now
