"""Errors that were seen before, so that a repeat costs a look-up and an addition.

A `KnownError` is one way in which a user reports an error: the same stack bytes, message, service and so on. Only its
first record is decoded completely and signed. The user id comes from the kernel, not from the record.

Local variables differ in each repeat, so the key is made without them.

The key contains hashes instead of texts, because senders choose how long texts are. Python's hashes have a secret, so
nobody can make two errors collide.
"""

from collections.abc import Hashable
from functools import lru_cache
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
    without_repeats,
)
from aggregator.records.severity import severity_of
from aggregator.signature import sign_in_steps
from aggregator.signature.cause import find_cause
from aggregator.steps import Slowly, finish
from aggregator.text import UNREADABLE
from node.clock import Slice
from node.ingest.defences.long_records import Unfinished, is_long
from node.ingest.messages import Sent

GENERATION = 8192  # errors; as many as a node has room for in a window
RESERVOIRS = 8192  # of one user


class _Exception(ExceptionInfo, frozen=True):
    frames: Annotated[tuple[Location, ...], FEW_FRAMES] = ()  # pyright: ignore[reportIncompatibleVariableOverride]


_Stack = Annotated[list[_Exception], FEW_EXCEPTIONS]
_decode = msgspec.msgpack.Decoder(_Stack).decode
_decode_json = msgspec.json.Decoder(_Stack).decode
_counted_name = lru_cache(maxsize=256)(counted_name)  # of checked records, so the names are short


def _without_variables(stack: bytes, json: bool) -> bytes:
    """A stack without local variables. This takes a twentieth of the time that a new error takes."""
    try:
        return msgspec.msgpack.encode((_decode_json if json else _decode)(without_repeats(stack, json)))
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


def _lasting_key(sent: Sent, json: bool, user: int) -> Hashable | None:
    """The key without local variables; None if the record has none."""
    stack = bytes(sent.exceptions)
    return _key(sent, _without_variables(stack, json), user) if b"variables" in stack else None


# The garbage collector need not look at the next two: they have no cycles, and there are very many.
class Reservoir(msgspec.Struct, eq=False, gc=False):
    """Decides which records of one error, service and user are kept as samples. See `aggregator.records.sample`."""

    passed: int = 0  # records of the day
    due: int = 1  # the number of the record that is kept next
    ids: tuple[str, ...] = ()  # of the samples


class KnownError(msgspec.Struct, eq=False, gc=False):
    """One way in which an error is reported, and its occurrences in the growing batch."""

    template: Seen
    reservoir: Reservoir
    has_variables: bool = False  # then the bytes of its stack differ between repeats
    is_new: bool = True  # `Repeats` has not seen it yet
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

    def __init__(self, service: str = "") -> None:
        self._service = service  # of records that name none
        self._young: dict[Hashable, KnownError] = {}
        self._old: dict[Hashable, KnownError] = {}
        self._unfinished: Unfinished[KnownError] = Unfinished()
        self._reservoirs: dict[int, dict[Key, Reservoir]] = {}  # by user

    def find(self, sent: Sent, frame: memoryview, json: bool, user: int) -> KnownError:
        """The error that `sent` reports; made from `frame` if it is new. Raises `BadRecord`."""
        if not 1 <= sent.count <= limits.COUNT or len(sent.user) > limits.USER_CHARS:
            sent.check()  # all other fields with a limit are in the key
        key = _key(sent, bytes(sent.exceptions), user)
        known = self._young.get(key)
        if known is None:
            key = _lasting_key(sent, json, user) or key
            known = self._young.get(key)
        if known is None:
            known = self._old.get(key) or finish(self._learn(sent, frame, json, user))
            self._remember(key, known)
        return known

    def prepare(self, sent: Sent, frame: memoryview, json: bool, user: int, time: Slice) -> bool:
        """Sign a new error with long texts until `time` is over. Returns whether `find` is quick now.

        If it is not, call this method with the same record in a later slice.
        """
        if not is_long(sent, frame):
            return True
        key = _lasting_key(sent, json, user) or _key(sent, bytes(sent.exceptions), user)
        if key in self._young or key in self._old:
            return True
        steps = self._learn(sent, frame, json, user)
        return self._unfinished.advance(user, key, steps, time, self._remember)

    def _remember(self, key: Hashable, error: KnownError) -> None:
        if len(self._young) >= GENERATION:
            self._old, self._young = self._young, {}
        self._young[key] = error

    def _learn(self, sent: Sent, frame: memoryview, json: bool, user: int) -> Slowly[KnownError]:
        """Only the first step reads `frame`."""
        try:
            record = decode(frame, json=json)
            severity = sent.severity or severity_of(record)
            record = replace(record, context={}, logs=[])  # they may be large, and the record may wait
            yield
            signed = yield from sign_in_steps(record)
            cause = yield from find_cause(record)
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
            service=_counted_name(sent.service or self._service),
            user=user,
            release=_counted_name(sent.release),
            environment=_counted_name(sent.environment),
            cause=cause.hash,
            ended=record.ended,
        )
        reservoir = self._reservoir_of((signed.name, template.service, user))
        has_variables = any(each.variables for raised in record.exceptions for each in raised.frames)
        return KnownError(template, reservoir, has_variables)

    def _reservoir_of(self, key: Key) -> Reservoir:
        """The same for all messages of an error. A user with too many errors loses the oldest one."""
        reservoirs = self._reservoirs.setdefault(key[2], {})
        if key not in reservoirs and len(reservoirs) >= RESERVOIRS:
            del reservoirs[next(iter(reservoirs))]
        return reservoirs.setdefault(key, Reservoir())
