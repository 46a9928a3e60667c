"""Errors that were seen before, so that a repeat costs a look-up and an addition.

A `KnownError` is one way in which an account reports an error: the same stack bytes, message, service and so on. Only
its first record is decoded completely and signed. The account's id comes from the kernel, not from the record.

Local variables differ in each repeat, so the key is made without them. Values in messages may differ, too. When a shape
(a message without its values) has been signed a few times, probes find the free values, which do not affect the error.
Then one `KnownError` takes all records that differ only in free values.
See docs/internals/design.md#how-a-storm-stays-cheap.
"""

from collections.abc import Hashable, Sequence
from functools import lru_cache
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from aggregator.base import limits
from aggregator.base.shapes import Freedom, Shape
from aggregator.base.steps import Slowly, finish
from aggregator.counts.affected import pack
from aggregator.counts.release_names import trim_release
from aggregator.counts.tally import Key, Seen, counted_name
from aggregator.grouping.patterns.statement import read_statement
from aggregator.grouping.probes import find_freedom
from aggregator.machines.faults import may_be_evidence
from aggregator.machines.wordings import FaultKind, match_wording
from aggregator.records.fields import as_map, as_text
from aggregator.records.languages import is_from_visitor
from aggregator.records.record import BadRecord, ErrorRecord, complete, decode_as_sent
from aggregator.records.severity import severity_of
from aggregator.signature.cause import find_cause
from node.clock import Slice
from node.grouping.patterns.naming import Naming
from node.identity import UNKNOWN_USER
from node.ingest.crashes import hash_innermost_lines
from node.ingest.defences.long_records import Unfinished, is_long
from node.ingest.keys import make_key, make_values_key, shape_of, without_variables
from node.ingest.messages import Sent

GENERATION = 8192  # One generation of the cache holds as many errors as a node can count in a window.
RESERVOIRS = 8192  # Each account has at most this many reservoirs.
# The first record of a release becomes a sample, for this many releases per error and day.
RELEASES = 32
SHAPES = 2048  # One generation of the cache holds this many shapes.
# A shape has at most this many sets of free values, because a lookup tries each set in turn.
FREEDOMS = 4
# Probing costs five signatures or more. So it runs when a shape has been signed this often, and rarely after that.
FIRST_PROBES = (4, 32)
PROBE_EVERY = 256


_counted_name = lru_cache(maxsize=256)(counted_name)  # of checked records, so the names are short


# The garbage collector need not look at the next two: they have no cycles, and there are very many.
class Reservoir(msgspec.Struct, eq=False, gc=False):
    """Decides which records of one error, service and user are kept as samples. See `aggregator.records.sample`."""

    passed: int = 0  # records of the day
    due: int = 1  # the number of the record that is kept next
    ids: tuple[str, ...] = ()  # of the samples
    held: tuple[str, ...] = ()  # the release of each sample
    older: int = 0  # the index of the older one
    releases: tuple[str, ...] = ()  # that have had their turn

    def lacks(self, release: str) -> bool:
        return release not in self.releases and len(self.releases) < RELEASES


class KnownError(msgspec.Struct, eq=False, gc=False):
    """One way in which an error is reported, and its occurrences in the growing batch."""

    template: Seen
    reservoir: Reservoir
    has_variables: bool = False  # then the bytes of its stack differ between repeats
    is_new: bool = True  # `Repeats` has not seen the message of its last record yet
    batch: int = 0  # number of the batch to which the next four belong
    count: int = 0
    first: float = 0.0
    last: float = 0.0
    affected: int = 0  # bitmap of the affected users
    is_probed: bool = False
    freedom: Freedom | None = None
    reported: float = 0.0  # its latest occurrence without `unless_since`
    offer_from: float = 0.0  # Unix seconds; none of its records is kept as an occurrence before that
    fault: FaultKind | None = None  # Its records may be evidence of this fault.
    lines: tuple[int, ...] = ()  # See `hash_innermost_lines`.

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


class Generations[T]:
    """A cache with two generations. When the young one is full, the old one is forgotten."""

    def __init__(self, size: int) -> None:
        self._size = size
        self._young: dict[Hashable, T] = {}
        self._old: dict[Hashable, T] = {}

    def get(self, key: Hashable) -> T | None:
        value = self._young.get(key)
        if value is None and (value := self._old.get(key)) is not None:
            self.put(key, value)
        return value

    def put(self, key: Hashable, value: T) -> None:
        if len(self._young) >= self._size:
            self._old, self._young = self._young, {}
        self._young[key] = value


class Miss(NamedTuple):
    """A record that has to be signed."""

    key: tuple[int, int, int]
    shape: Shape | None = None  # It is set only if the record must be probed.
    # Each key of the shape is followed by keys that add its fixed values, once for each known `Freedom`.
    shape_keys: Sequence[Hashable] = ()


def _without_details(record: ErrorRecord) -> ErrorRecord:
    """The task's name stays, because the title of a time limit shows it."""
    name = as_text(as_map(record.context.get("task")).get("name"))[: limits.NAME_CHARS]
    task = {"task": {"name": name}} if name else {}
    return replace(record, context=task, logs=[], log_formats=[], own_formats=[], code_words=[])


def _check_occurrence(sent: Sent) -> None:
    if not 1 <= sent.count <= limits.COUNT or len(sent.user) > limits.USER_CHARS:
        sent.check()


class KnownErrors:
    """Finds the error of a record by its exact texts, else by its shape, else by signing it."""

    def __init__(self, service: str = "", naming: Naming | None = None) -> None:
        self._naming = naming or Naming()
        self._service = service  # of records that name none
        self._unfinished: Unfinished[KnownError] = Unfinished()
        self._reservoirs: dict[int, dict[Key, Reservoir]] = {}  # by user
        self.forget_names()

    def forget_names(self) -> None:
        """The patterns have changed. The samples of the day stay."""
        self._errors = Generations[KnownError](GENERATION)
        self._freedoms = Generations[tuple[Freedom, ...]](SHAPES)
        self._signed = Generations[int](SHAPES)  # how often, by each of `Miss.shape_keys`
        self._seen_once: set[Hashable] = set()  # exact keys of records that were found by their shape

    def find(self, sent: Sent, frame: memoryview, json: bool, user: int) -> KnownError:
        """The error that `sent` reports; made from `frame` if it is new. Raises `BadRecord`."""
        _check_occurrence(sent)
        found = self.look_up(sent, frame, json, user)
        return self._learn_now(sent, frame, json, user, found) if isinstance(found, Miss) else found

    def find_in_time(
        self, sent: Sent, frame: memoryview, json: bool, user: int, time: Slice
    ) -> KnownError | None:
        """Like `find`, but None if long texts or probes need more than `time`. Then call it again in a later slice."""
        _check_occurrence(sent)
        found = self.look_up(sent, frame, json, user)
        if not isinstance(found, Miss):
            return found
        if not found.shape and not is_long(sent, frame):
            return self._learn_now(sent, frame, json, user, found)
        steps = self._learn(sent, frame, json, user, found)
        is_done = self._unfinished.advance(user, found.key, steps, time, self._errors.put)
        return self.find(sent, frame, json, user) if is_done else None

    def prepare(self, sent: Sent, frame: memoryview, json: bool, user: int, time: Slice) -> bool:
        """Sign a new error until `time` is over. Returns whether `find` is quick now."""
        try:
            return self.find_in_time(sent, frame, json, user, time) is not None
        except BadRecord:
            return True

    def look_up(self, sent: Sent, frame: memoryview, json: bool, user: int) -> KnownError | Miss:
        """Never signs. The caller must validate `sent.count` and `sent.user`, because the key omits these fields."""
        stack = bytes(sent.exceptions)
        key = make_key(sent, stack, user)
        known = self._errors.get(key)
        if known is None and b"variables" in stack:
            key = make_key(sent, without_variables(stack, json), user)
            known = self._errors.get(key)
        is_asked = sent.want and sent.asks_shape(json)
        if known and (not is_asked or known.is_probed):
            return known
        shape = shape_of(sent, frame, json)
        return self._look_up_shape(key, shape, is_asked) if shape else known or Miss(key)

    def _look_up_shape(
        self, key: tuple[int, int, int], shape: Shape, is_asked: bool
    ) -> KnownError | Miss:
        keys: list[Hashable] = []
        for each in shape.iterate_keys():
            shape_key = key[0], key[1], hash(each)
            keys.append(shape_key)
            for freedom in self._freedoms.get(shape_key) or ():
                keys.append(make_values_key(shape_key, shape, freedom))
                if known := self._errors.get(keys[-1]):
                    self._note_values(key, known)
                    return known
        counts = [(self._signed.get(each) or 0) + 1 for each in keys]
        is_due = any(count in FIRST_PROBES or count % PROBE_EVERY == 0 for count in counts)
        return Miss(key, shape if is_asked or is_due else None, keys)

    def _note_values(self, key: Hashable, error: KnownError) -> None:
        """Only values that come again get an exact key, so that a storm does not push out other errors."""
        error.is_new = key not in self._seen_once
        if not error.is_new:
            self._errors.put(key, error)
        elif len(self._seen_once) < GENERATION:
            self._seen_once.add(key)
        else:
            self._seen_once.clear()

    def _note_shape(self, miss: Miss, error: KnownError) -> None:
        for key in set(miss.shape_keys):
            self._signed.put(key, (self._signed.get(key) or 0) + 1)
        if miss.shape and error.freedom:
            keys = list(miss.shape.iterate_keys())
            key = *miss.key[:2], hash(keys[-1] if error.freedom.has_free_ids else keys[0])
            freedoms = {error.freedom, *(self._freedoms.get(key) or ())}
            widest = sorted(freedoms, key=lambda each: (-len(each.free), each.free))
            self._freedoms.put(key, tuple(widest[:FREEDOMS]))
            self._errors.put(make_values_key(key, miss.shape, error.freedom), error)

    def _learn_now(self, sent: Sent, frame: memoryview, json: bool, user: int, miss: Miss) -> KnownError:
        error = finish(self._learn(sent, frame, json, user, miss))
        self._errors.put(miss.key, error)
        return error

    def _learn(
        self, sent: Sent, frame: memoryview, json: bool, user: int, miss: Miss
    ) -> Slowly[KnownError]:
        """Only the first step reads `frame`."""
        try:
            as_sent = decode_as_sent(frame, json=json)
            record = complete(as_sent)
            may_stall = record.at_least and not is_from_visitor(record)
            # Context and logs may be large, and the record may wait.
            record = _without_details(record)
            as_sent = _without_details(as_sent) if miss.shape else record
            severity = sent.severity or severity_of(record)
            yield
            signed, statement = yield from read_statement(
                record, _counted_name(sent.service or self._service)
            )
            cause = yield from find_cause(record)
            freedom = (yield from find_freedom(as_sent, miss.shape)) if miss.shape else None
            pattern = self._naming.find(statement)
        except BadRecord:
            raise
        except Exception as error:  # one record must not end the counting of all others
            raise BadRecord(f"naming failed: {type(error).__name__}") from error
        if pattern:
            signed = replace(signed, name=pattern.name, group=pattern.name, title=pattern.title)
        template = Seen(
            signature=signed.name,
            group=signed.group,
            title=signed.title,
            related_key=signed.related_key,
            count=0,
            first=0.0,
            last=0.0,
            severity=limits.SEVERITIES.index(severity),
            service=statement.service,
            user=user,
            release=_counted_name(trim_release(sent.release)),
            environment=_counted_name(sent.environment),
            cause=cause.hash,
            ended=record.ended,
            at_least=record.at_least,
            may_stall=may_stall,
        )
        reservoir = self._reservoir_of((signed.name, template.service, user))
        has_variables = any(each.variables for raised in record.exceptions for each in raised.frames)
        known = KnownError(
            template, reservoir, has_variables, is_probed=bool(miss.shape), freedom=freedom
        )
        known.lines = hash_innermost_lines(record)
        # A caller of `sentry.remote_listen` has no account here, and may run on another machine.
        if user != UNKNOWN_USER and may_be_evidence(record):
            known.fault = match_wording(record)
        self._note_shape(miss, known)
        return known

    def _reservoir_of(self, key: Key) -> Reservoir:
        """The same for all messages of an error. A user with too many errors loses the oldest one."""
        reservoirs = self._reservoirs.setdefault(key[2], {})
        if key not in reservoirs and len(reservoirs) >= RESERVOIRS:
            del reservoirs[next(iter(reservoirs))]
        return reservoirs.setdefault(key, Reservoir())
