"""Errors that were seen before, so that a repeat costs a look-up and an addition.

A `KnownError` is one way in which a user reports an error: the same stack bytes, message, service and so on. Only its
first record is decoded completely and signed. The user id comes from the kernel, not from the record.

Local variables differ in each repeat, so the key is made without them.

The key contains hashes instead of texts, because senders choose how long texts are. Python's hashes have a secret, so
nobody can make two errors collide.
"""

from collections.abc import Hashable
from dataclasses import dataclass
from typing import Annotated

import msgspec
from msgspec.structs import replace

from aggregator import limits
from aggregator.counts.affected import pack
from aggregator.counts.tally import Key, Seen, counted_name
from aggregator.records.record import (
    FEW_EXCEPTIONS,
    FEW_FRAMES,
    BadRecord,
    ExceptionInfo,
    Location,
    decode,
)
from aggregator.records.severity import severity_of
from aggregator.signature import sign
from aggregator.text import UNREADABLE
from node.ingest.messages import Sent

GENERATION = 8192  # errors; as many as a node has room for in a window
RESERVOIRS = 8192  # of one user


class _Exception(ExceptionInfo, frozen=True):
    frames: Annotated[tuple[Location, ...], FEW_FRAMES] = ()  # pyright: ignore[reportIncompatibleVariableOverride]


_Stack = Annotated[list[_Exception], FEW_EXCEPTIONS]
_decode = msgspec.msgpack.Decoder(_Stack).decode
_decode_json = msgspec.json.Decoder(_Stack).decode


def _without_variables(stack: bytes, json: bool) -> bytes:
    """A stack without local variables. This takes a twentieth of the time that a new error takes."""
    try:
        return msgspec.msgpack.encode(_decode_json(stack) if json else _decode(stack))
    except (*UNREADABLE, OverflowError):  # MessagePack has no numbers of more than 64 bits
        return stack  # it is refused later, with the reason


def _key(sent: Sent, stack: bytes, user: int) -> Hashable:
    fields = (
        sent.message,
        stack,
        bytes(sent.stack_trace) if sent.stack_trace else b"",  # an empty copy takes time, too
        bytes(sent.messages) if sent.messages else b"",
        sent.type,
        sent.service,
        sent.release,
        sent.environment,
        sent.severity,
        sent.handled,
        sent.ended,
        tuple(sent.fingerprint),
    )
    return user, len(sent.message), len(stack), hash(fields)


@dataclass(slots=True, eq=False)
class Reservoir:
    """Decides which records of one error, service and user are kept as samples. See `aggregator.records.sample`."""

    passed: int = 0  # records of the day
    due: int = 1  # the number of the record that is kept next
    ids: tuple[str, ...] = ()  # of the samples


@dataclass(slots=True, eq=False)
class KnownError:
    """One way in which an error is reported, and its occurrences in the growing batch."""

    template: Seen
    reservoir: Reservoir
    batch: int = 0  # number of the batch to which the next four belong
    count: int = 0
    first: float = 0.0
    last: float = 0.0
    affected: int = 0  # bitmap of the affected users

    def seen(self) -> Seen:
        """Its occurrences in the batch."""
        return replace(
            self.template,
            count=self.count,
            first=self.first,
            last=self.last,
            affected=pack(self.affected),
            samples=self.reservoir.ids,
        )


class KnownErrors:
    """Two generations of errors. When the young one is full, the old one is forgotten."""

    def __init__(self) -> None:
        self._young: dict[Hashable, KnownError] = {}
        self._old: dict[Hashable, KnownError] = {}
        self._reservoirs: dict[int, dict[Key, Reservoir]] = {}  # by user

    def find(self, sent: Sent, frame: memoryview, json: bool, user: int) -> KnownError:
        """The error that `sent` reports; made from `frame` if it is new. Raises `BadRecord`."""
        if not 1 <= sent.count <= limits.COUNT or len(sent.user) > limits.USER_CHARS:
            sent.check()  # all other fields with a limit are in the key
        stack = bytes(sent.exceptions)
        key = _key(sent, stack, user)
        known = self._young.get(key)
        if known is None and b"variables" in stack:
            key = _key(sent, _without_variables(stack, json), user)
            known = self._young.get(key)
        if known is None:
            known = self._old.get(key) or self._learn(sent, frame, json, user)
            if len(self._young) >= GENERATION:
                self._old, self._young = self._young, {}
            self._young[key] = known
        return known

    def _learn(self, sent: Sent, frame: memoryview, json: bool, user: int) -> KnownError:
        try:
            record = decode(frame, json=json)
            signed, severity = sign(record), sent.severity or severity_of(record)
        except BadRecord:
            raise
        except Exception as error:  # one record must not end the counting of all others
            raise BadRecord(f"naming failed: {type(error).__name__}") from error
        template = Seen(
            signature=signed.name,
            group=signed.group,
            title=signed.title,
            related_key=signed.related_key,
            count=0,
            first=0.0,
            last=0.0,
            severity=limits.SEVERITIES.index(severity),
            service=counted_name(sent.service),
            user=user,
            release=counted_name(sent.release),
            environment=counted_name(sent.environment),
        )
        return KnownError(template, self._reservoir_of((signed.name, template.service, user)))

    def _reservoir_of(self, key: Key) -> Reservoir:
        """The same for all messages of an error. A user with too many errors loses the oldest one."""
        reservoirs = self._reservoirs.setdefault(key[2], {})
        if key not in reservoirs and len(reservoirs) >= RESERVOIRS:
            del reservoirs[next(iter(reservoirs))]
        return reservoirs.setdefault(key, Reservoir())
