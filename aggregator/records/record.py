"""A record: one report of an error, as a program sends it.

A record is a map in which only `message` is required. `Head` contains the few small fields that counting needs, and
leaves the stack as raw bytes. So the ten thousandth repeat costs a hash and an addition. `ErrorRecord` is the whole
record. It is decoded when a signature is new or a sample is kept.

`exceptions` runs from the exception that was raised to its causes. `message` belongs to the first exception, and
`messages` to the others. So the raw bytes of the stack are equal in each repeat.

Programs without `exceptions` can send `stack_trace`, the text that their language prints. `decode` reads it.
"""

import re
from datetime import UTC, datetime
from itertools import islice
from typing import Annotated, Any, Literal, NamedTuple, Self

import msgspec
from msgspec.structs import replace

from aggregator.base import limits
from aggregator.base.text import UNREADABLE, brief
from aggregator.output.raised import flatten
from aggregator.output.ray import shorten_message
from aggregator.records.fields import as_long_text
from aggregator.records.typed import tidy

Severity = Literal["low", "medium", "high", "critical"]
Link = Literal["", "cause", "context", "member"]
MESSAGE = "<message>"  # the type of an exception that only holds the stack trace of a message
# The node makes these records itself: the first part of their fingerprint, and their field in the context.
_NODE_RECORDS = {"github-actions": "ci", "scheduled-job": "job", "machine-fault": "machine_fault"}

# The decoder checks these limits itself. A record has room for 260,000 empty frames, and to build them takes 0.5 s.
FEW_FRAMES = msgspec.Meta(max_length=limits.FRAMES)
FEW_EXCEPTIONS = msgspec.Meta(max_length=limits.EXCEPTIONS)
_TOO_MANY = re.compile(r"Expected `array` of length <= (\d+) - at `\S*\.(frames|exceptions)`")
# A record has room for 260,000 empty lists, and to build them takes 0.1 s. A context with more than these is left out.
CONTAINERS = 40_000
_CONTAINER_STARTS = bytes((*range(0x80, 0xA0), *range(0xDC, 0xE0)))  # in MessagePack
SMALL_BYTES = 512  # a part of a context of this size is cheap, whatever its keys are
READ_BYTES = 4 * limits.FRAME_BYTES  # of a context; each level of nesting reads it once more
# Larger JSON loses its repeated fields before it is read, because each `"time":9e307` takes 14 µs.
REPEAT_BYTES = 8_192
_container_decoder = msgspec.msgpack.Decoder(dict[str, msgspec.Raw] | list[msgspec.Raw])


class BadRecord(ValueError):
    """A record that is refused. The text says why, and is safe to show."""


# The garbage collector need not look at frames and exceptions: they have no cycles, and there may be very many.
class Location(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """Where a stack frame is in the code. It is the same in each repeat."""

    function: str = ""
    module: str = ""
    file: str = ""
    line: int = 0
    in_app: bool | None = None  # None: the file name decides
    source: str = ""  # the text of the line


class Frame(Location, frozen=True):
    """One stack frame, outermost first."""

    variables: dict[str, str] = {}  # local variables as text
    column: int = 0  # from 1; 0: unknown
    snippet: tuple[str, ...] = ()  # the source around `line`, including it
    snippet_start: int = 0  # the number of its first line


class ExceptionInfo(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """One exception. `parent` is the index of the exception that it is a cause, context or member of."""

    type: str
    module: str = ""
    link: Link = ""
    parent: int = 0
    frames: Annotated[list[Frame], FEW_FRAMES] = []


class _Common(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    message: str
    type: str = ""
    severity: Severity | None = None
    service: str = ""
    release: str = ""
    environment: str = ""  # production, staging
    user: str = ""  # a hash of the affected user, made by the sender
    fingerprint: list[str] = []
    handled: bool = False
    ended: bool = False  # the error ended the process
    at_least: bool = False  # the sender drops repeats of an error without counting them
    foreign: bool = False  # it comes from the log of another machine, or of an earlier boot
    count: int = 1
    time: float | str | None = None  # Unix seconds, or RFC 3339; None: when the node received it

    def check(self) -> Self:
        """Raise `BadRecord` unless every field is within its limit."""
        if not self.message.strip() and not self.type:
            raise BadRecord("message is empty: give a message or a type")
        if not 1 <= self.count <= limits.COUNT:
            raise BadRecord(f"count is {brief(self.count)}: expected 1 to {limits.COUNT}")
        _check_length("message", self.message, limits.MESSAGE_CHARS)
        _check_length("type", self.type, limits.NAME_CHARS)
        _check_length("service", self.service, limits.NAME_CHARS)
        _check_length("release", self.release, limits.NAME_CHARS)
        _check_length("environment", self.environment, limits.NAME_CHARS)
        _check_length("user", self.user, limits.USER_CHARS)
        _check_number("fingerprint parts", self.fingerprint, limits.FINGERPRINT_PARTS)
        for part in self.fingerprint:
            _check_length("fingerprint part", part, limits.NAME_CHARS)
        return self

    def seconds(self, received: float) -> float:
        """The record's own time in Unix seconds, or `received` if it has none that can be read."""
        time = self.time
        if isinstance(time, str):
            time = _parse_time(time)
        if time is None or not time >= 0:  # NaN, too
            return received
        return time


class Head(_Common, frozen=True, omit_defaults=True, kw_only=True):
    """The small fields of a record, and the raw bytes of its stack."""

    messages: msgspec.Raw = msgspec.Raw()
    exceptions: msgspec.Raw = msgspec.Raw()
    stack_trace: msgspec.Raw = msgspec.Raw()


class ErrorRecord(_Common, frozen=True, omit_defaults=True, kw_only=True):
    """The whole record."""

    messages: list[str] = []
    exceptions: Annotated[list[ExceptionInfo], FEW_EXCEPTIONS] = []
    stack_trace: str = ""  # always empty after `decode`
    logs: list[str] = []
    context: dict[str, Any] = {}
    id: str = ""  # the client gives it to the program; it may not be unique
    log_fields: dict[str, str] = {}  # the fields of the log call, and the arguments of the task
    # How the machine was doing. `disk` is the usage of its fullest local disk in percent, such as "98".
    machine_facts: dict[str, str] = {}
    package_versions: dict[str, str] = {}  # for the packages in the stack trace, and their requirements
    # These format strings mark the texts that a dependency has logged; see `dependency_logs`. None stands for a text
    # of the program, and an empty string for an unknown format.
    log_formats: list[str | None] = []  # It has one item for each of `logs`, or no items at all.
    message_format: str | None = None
    logged_format: str | None = None  # for `context["logged"]`
    # These two tell which parts of the texts are the program's code; see `aggregator.publishing`.
    own_formats: list[str] = []  # the wordings of its log calls and reports, such as `no chart for …`
    code_words: list[str] = []  # These words of the messages and the context occur in its source files.

    def check(self) -> Self:
        _Common.check(self)
        _check_number("exceptions", self.exceptions, limits.EXCEPTIONS)
        _check_number("messages", self.messages, limits.EXCEPTIONS)
        _check_number("log lines", self.logs, limits.LOG_LINES)
        for index, exception in enumerate(self.exceptions):
            _check_number("frames", exception.frames, limits.FRAMES)
            if not 0 <= exception.parent < max(index, 1):
                raise BadRecord("parent: expected the index of an earlier exception")
            if any(not -limits.INTEGER <= frame.line < limits.INTEGER for frame in exception.frames):
                raise BadRecord("line number does not fit in 64 bits")
            if any(abs(frame.column) >= limits.INTEGER for frame in exception.frames):
                raise BadRecord("column does not fit in 64 bits")
        return self

    def cut(self) -> Self:
        """The record with shorter texts and fewer frames, so that it costs little and no cache keeps a long text."""
        share = frames_per_exception([exception.frames for exception in self.exceptions])
        return replace(
            self,
            message=self.message[: limits.MESSAGE_CHARS],
            type=self.type[: limits.NAME_CHARS],
            service=self.service[: limits.NAME_CHARS],
            release=self.release[: limits.NAME_CHARS],
            environment=self.environment[: limits.NAME_CHARS],
            fingerprint=[part[: limits.NAME_CHARS] for part in self.fingerprint],
            messages=_cut_messages(self.messages),
            exceptions=[_cut_exception(exception, share) for exception in self.exceptions],
            logs=[line[: limits.LOG_LINE_CHARS] for line in self.logs],
            log_formats=[each and each[: limits.NAME_CHARS] for each in self.align_log_formats()],
            message_format=self.message_format and self.message_format[: limits.NAME_CHARS],
            logged_format=self.logged_format and self.logged_format[: limits.NAME_CHARS],
            own_formats=[each[: limits.NAME_CHARS] for each in self.own_formats[-limits.OWN_FORMATS :]],
            code_words=[each[: limits.WORD_CHARS] for each in self.code_words[: limits.CODE_WORDS]],
            id=self.id[: limits.NAME_CHARS],
            log_fields=_cut_fields(self.log_fields, limits.LOG_FIELDS),
            machine_facts=_cut_fields(self.machine_facts, limits.MACHINE_FACTS),
            package_versions=_cut_fields(self.package_versions, limits.PACKAGE_VERSIONS),
            time=self.time[: limits.NAME_CHARS] if isinstance(self.time, str) else self.time,
        )

    def align_log_formats(self) -> list[str | None]:
        """Return `log_formats`. If their number is wrong, every line counts as a dependency's."""
        if len(self.log_formats) in (0, len(self.logs)):
            return self.log_formats
        return [""] * len(self.logs)

    def keep_last_lines(self, count: int) -> Self:
        """Return the record with its last `count` log lines and their formats."""
        start = max(0, len(self.logs) - count)
        return replace(self, logs=self.logs[start:], log_formats=self.align_log_formats()[start:])

    def message_of(self, index: int) -> str:
        """The message of `exceptions[index]`, or an empty text."""
        if index == 0:
            return self.message
        return self.messages[index - 1] if index <= len(self.messages) else ""

    @property
    def type_name(self) -> str:
        """The given type, else that of the first exception, else `Error`."""
        if self.type:
            return self.type
        return self.exceptions[0].type if self.exceptions else "Error"


_decoder = msgspec.msgpack.Decoder(ErrorRecord)
# msgspec needs ten times as long as `float` for some numbers
_json_decoder = msgspec.json.Decoder(ErrorRecord, float_hook=float)


def decode(data: bytes | memoryview, *, json: bool = False) -> ErrorRecord:
    """The record in `data`, which is MessagePack or JSON, cut to the limits. Raises `BadRecord`."""
    return complete(decode_as_sent(data, json=json))


def decode_as_sent(data: bytes | memoryview, *, json: bool) -> ErrorRecord:
    """The first half of `decode`. Raises `BadRecord`."""
    try:
        return _decode_json(data) if json else _decoder.decode(_limit_cost(data, json))
    except UNREADABLE as error:
        if found := _TOO_MANY.match(str(error)):
            raise BadRecord(f"{found[2]}: at most {found[1]}") from None
        raise BadRecord(not_a_record(error)) from None


def complete(record: ErrorRecord) -> ErrorRecord:
    """Read the stack trace of a record, and apply the limits. Raises `BadRecord`."""
    if record.stack_trace:
        record = _read_stack_trace(record)
    return record.check().cut()


def _decode_json(data: bytes | memoryview) -> ErrorRecord:
    try:
        return _json_decoder.decode(_limit_cost(data, json=True))
    except msgspec.DecodeError:
        return _json_decoder.decode(_limit_cost(tidy(data), json=True))


class _Stack(msgspec.Struct):
    exceptions: Annotated[list[dict[str, msgspec.Raw]], FEW_EXCEPTIONS]


def without_repeats(stack: bytes, json: bool) -> bytes:
    """These exceptions with each field once. A decoder would build all copies of `frames`, and keep the last."""
    if len(stack) <= CONTAINERS:
        return stack
    codec = msgspec.json if json else msgspec.msgpack
    record = codec.encode({"exceptions": msgspec.Raw(stack)})  # so that an error names the field
    return codec.encode(codec.decode(record, type=_Stack).exceptions)


def _limit_cost(data: bytes | memoryview, json: bool) -> bytes | memoryview:
    """The same record without repeated fields, and with a note in place of what is costly in its context."""

    def is_crowded(part: bytes) -> bool:
        return len(part) - len(part.translate(None, b"[{" if json else _CONTAINER_STARTS)) > CONTAINERS

    whole = bytes(data)
    # each map with more than 15 keys begins with one of these bytes
    may_collide = not json and (b"\xde" in whole or b"\xdf" in whole)
    if not (may_collide or (len(whole) > REPEAT_BYTES if json else is_crowded(whole))):
        return data
    codec = msgspec.json if json else msgspec.msgpack
    fields = codec.decode(data, type=dict[str, msgspec.Raw])
    if "exceptions" in fields:
        fields["exceptions"] = msgspec.Raw(without_repeats(bytes(fields["exceptions"]), json))
    if is_crowded(bytes(fields.get("context", b""))):
        fields["context"] = msgspec.Raw(codec.encode({"[cut]": "the context is too large"}))
    elif may_collide and "context" in fields:
        levels = min(limits.DEPTH, READ_BYTES // len(fields["context"]))
        fields["context"] = msgspec.Raw(codec.encode(_limit_keys(fields["context"], levels)))
    return codec.encode(fields)


def _limit_keys(part: msgspec.Raw, levels: int) -> object:
    """`part` with `[cut]` in place of each large map that has other keys than texts.

    Python hashes numbers and lists without a secret. So a sender can choose keys that collide, which takes seconds.
    """
    if len(part) <= SMALL_BYTES or memoryview(part)[0] not in _CONTAINER_STARTS:
        return part
    if not levels:
        return "[cut]"
    try:
        items: dict[str, msgspec.Raw] | list[msgspec.Raw] = _container_decoder.decode(part)
    except msgspec.ValidationError:
        return "[cut]"
    most = limits.CONTEXT_ITEMS + 1  # redaction drops the rest of a list anyway
    if isinstance(items, list):
        return [_limit_keys(item, levels - 1) for item in items[:most]]
    return {name: _limit_keys(item, levels - 1) for name, item in items.items()}


class StackTrace(NamedTuple):
    exceptions: list[ExceptionInfo]
    messages: list[str]  # one for each exception


def parse_traceback(text: str) -> StackTrace | None:
    """The stack trace that ended a program, or None if there is none near the end of `text`."""
    from aggregator.output.traces import read_text  # slow to load, and most commands do not need it

    raised = read_text(text)
    if raised is None:
        return None
    trace = StackTrace([], [])
    for each, link, parent in flatten(raised):
        frames = [Frame(**frame._asdict()) for frame in each.frames]
        trace.exceptions.append(ExceptionInfo(each.type, each.module, link, parent, frames))
        trace.messages.append(shorten_message(each.message))
    return trace


def _read_stack_trace(record: ErrorRecord) -> ErrorRecord:
    """`record` with the exceptions in its stack trace. Their type and message replace those of the record."""
    text = record.stack_trace
    record = replace(record, stack_trace="")
    trace = None if record.exceptions else parse_traceback(text)
    if trace is None:
        return record
    message, *messages = [message[: limits.MESSAGE_CHARS] for message in trace.messages]
    kind = trace.exceptions[0].type[: limits.NAME_CHARS]
    return replace(record, type=kind, message=message, messages=messages, exceptions=trace.exceptions)


def encode(record: ErrorRecord) -> bytes:
    """`record` as MessagePack."""
    return msgspec.msgpack.encode(record)


def is_from_node(record: ErrorRecord) -> bool:
    """Whether a node has made the record, about a CI job, a missed run or its own machine."""
    return bool(record.fingerprint) and _NODE_RECORDS.get(record.fingerprint[0]) in record.context


def bare_name(type_name: str) -> str:
    """The name of a type without its module."""
    return type_name.rpartition(".")[2]


def not_a_record(error: Exception) -> str:
    """Why bytes are not a record. The text of the decoder names the field."""
    return brief(f"not a record: {error}")


def _check_length(name: str, text: str, most: int) -> None:
    if len(text) > most:
        raise BadRecord(f"{name} has {len(text)} characters: at most {most}")


def _check_number(name: str, items: list[Any], most: int) -> None:
    if len(items) > most:
        raise BadRecord(f"{len(items)} {name}: at most {most}")


def _parse_time(text: str) -> float | None:
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        return None
    if moment.tzinfo is None:
        moment = moment.replace(tzinfo=UTC)
    return moment.timestamp()


def _cut_fields(fields: dict[str, str], most: int) -> dict[str, str]:
    if not fields:
        return fields
    return {
        name[: limits.NAME_CHARS]: as_long_text(text, limits.NAME_CHARS)
        for name, text in islice(fields.items(), most)
    }


def _cut_messages(messages: list[str]) -> list[str]:
    """If the messages are too long together, each keeps the same share."""
    if sum(map(len, messages)) <= limits.MESSAGES_CHARS:
        return messages
    share = limits.MESSAGES_CHARS // len(messages)
    return [message[:share] for message in messages]


def frames_per_exception(stacks: list[list[Any]]) -> int:
    """If there are too many frames, each exception keeps the same number of innermost ones."""
    too_many = sum(map(len, stacks)) > limits.ALL_FRAMES
    return limits.ALL_FRAMES // len(stacks) if too_many else limits.FRAMES


def _cut_exception(exception: ExceptionInfo, frames: int) -> ExceptionInfo:
    return ExceptionInfo(
        exception.type[: limits.NAME_CHARS],
        exception.module[: limits.NAME_CHARS],
        exception.link,
        exception.parent,
        [_cut_frame(frame) for frame in exception.frames[-frames:]],
    )


def _cut_snippet(frame: Frame) -> Frame:
    """A snippet that lacks the line of its frame is dropped."""
    at = frame.line - frame.snippet_start
    if frame.snippet_start < 1 or not 0 <= at < len(frame.snippet):
        return replace(frame, snippet=(), snippet_start=0)
    first = max(at - limits.SNIPPET_LINES, 0)
    lines = frame.snippet[first : at + limits.SNIPPET_LINES + 1]
    if max(map(len, lines)) > limits.SNIPPET_CHARS:
        lines = tuple(as_long_text(line, limits.SNIPPET_CHARS) for line in lines)
    return replace(frame, snippet=lines, snippet_start=frame.snippet_start + first)


def _cut_frame(frame: Frame) -> Frame:
    if frame.snippet or frame.snippet_start:
        frame = _cut_snippet(frame)
    most = limits.NAME_CHARS
    if (
        len(frame.function) <= most
        and len(frame.module) <= most
        and len(frame.file) <= most
        and len(frame.source) <= most
        and not frame.variables
    ):
        return frame
    return replace(
        frame,
        function=frame.function[:most],
        module=frame.module[:most],
        file=frame.file[:most],
        source=frame.source[:most],
        variables={
            name[:most]: text[:most] for name, text in islice(frame.variables.items(), limits.VARIABLES)
        },
    )
