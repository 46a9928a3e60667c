"""Version s1 of the signature: the name of an error, which is the same on every machine.

    fingerprint of the client  ->  its parts; `{{ default }}` is replaced by the name that the record has without it
    exceptions with frames     ->  types and templates of the chain, frames of the root exception
    a task's time limit        ->  its type, and the function of the task
    neither                    ->  type and template of the message

Source lines, absolute paths and values in messages are never hashed, except an HTTP status and a reason. Neither
are frames of libraries if the program has frames of its own. A line number counts only in a Rust panic that names no
function, and a column only in a function whose name was minified.

The chain runs from the exception that was raised to its causes, and then to contexts. A cause follows `raise … from`,
or is a context that `handlers` recognises. The last cause is the *root exception*, which says where the error is. If it
has no frame of the program, the nearest exception before it that has one says so. A context only counts with its type,
because the program was already handling it. Each member of a group has its own chain, and equal members count once.

Messages are redacted first, so a record and its redacted copy have the same name.
"""

import re
from collections.abc import Sequence
from hashlib import blake2b
from typing import NamedTuple
from unicodedata import normalize

import msgspec

from aggregator.base.steps import Slowly, finish
from aggregator.base.text import one_line
from aggregator.counts.summary import FAULT_KEY, LOG_KEY_PREFIX
from aggregator.counts.tally import TITLE_BYTES, clip
from aggregator.records.dependency_logs import outline_message
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame, bare_name
from aggregator.redact import redact_public
from aggregator.redact.call_log import cut_call_log
from aggregator.signature import minified
from aggregator.signature.ci_title import make_ci_title
from aggregator.signature.commands import find_command
from aggregator.signature.frames import APP, NOWHERE, Place, choose_cycle, choose_path, place_of
from aggregator.signature.handlers import find_link, is_translated_input
from aggregator.signature.missing import Missing, find_missing, find_missing_in_database
from aggregator.signature.templates import (
    Lines,
    describe_codes,
    has_exception,
    redact_for_title,
    redact_message,
    template_of,
    without_values,
)
from aggregator.signature.time_limits import find_time_limit, word_title
from aggregator.signature.title import make_title, name_file, name_place
from aggregator.signature.top_level import without_top_level
from aggregator.signature.wrappers import (
    find_telling,
    unwrap_celery,
    unwrap_notebook,
    with_worker_frames,
)

VERSION = "s1"
CI_FINGERPRINT = "github-actions"  # its first part
FAULT_FINGERPRINT = "machine-fault"  # The kind of fault and a hash of the machine's name follow.
_DAGSTER_FINGERPRINT = ["{{ default }}", "dagster"]  # The library adds the step that has failed.
FRAMES_AT_ONCE = 32
NAME_BYTES = 16
RELATED_KEY_BYTES = 8

_SYNTAX_ERRORS = ("SyntaxError", "IndentationError", "TabError")
_SYNTAX_PLACE = re.compile(r" \(([^<>()]{1,200}), line \d{1,9}\)\Z")
_LONG_NUMBER = re.compile(r"(?=[a-f]{0,8}\d)[0-9a-f]{6,}+|\d{3,}+")
_OVERFLOW_TYPES = ("StackOverflowError", "StackOverflowException")
_OVERFLOW_TEXTS = (
    "Maximum call stack size",
    "too much recursion",
    "stack overflow",
    "Maximum function nesting",
)
_WITHOUT_PACKAGE = ("", "builtins", "exceptions", "__main__", "__mp_main__")


class Signed(msgspec.Struct, frozen=True):
    """The names of a record."""

    name: str  # the signature
    group: str
    title: str  # redacted and escaped, at most 120 bytes; it may differ between occurrences of one error
    # Errors of the same type and function share these 16 hex digits. A log line has `LOG_KEY_PREFIX` before them.
    related_key: str
    where: str  # the function that raised the error, as the title shows it; it may be empty


class Chain(NamedTuple):
    """Exceptions of a record, by index."""

    causes: list[int]  # the exception itself and its causes; the root exception is the last
    contexts: list[int]
    members: list[Chain]  # of all groups among them


class Description(NamedTuple):
    """Everything that goes into the name of a record."""

    lines: Lines  # these are hashed
    place: Place  # where the error was raised
    missing: Missing | None
    frames: Sequence[Frame] = ()  # These are all frames of the root exception.
    path: Sequence[Place] = ()  # These are the frames that count, the outermost first.


def is_ci_job(record: ErrorRecord) -> bool:
    return record.fingerprint[:1] == [CI_FINGERPRINT] and not record.exceptions


def is_fault(record: ErrorRecord) -> bool:
    """Whether a node has made this record about its own machine."""
    return record.fingerprint[:1] == [FAULT_FINGERPRINT] and len(record.fingerprint) == 3


def _is_logged_line(record: ErrorRecord) -> bool:
    """The library reports a log call as a built-in `Error`, which Python itself does not have."""
    return any((each.module, each.type) == ("builtins", "Error") for each in record.exceptions[:1])


def describe(record: ErrorRecord) -> Slowly[Description]:
    # The text of a web page must not pass for an HTTP status or a missing command.
    message, *messages = map(cut_call_log, (record.message, *record.messages))
    record = msgspec.structs.replace(record, message=message, messages=messages)
    if limit := find_time_limit(record):
        index, task = limit
        lines = [
            ("type", type_of(record.exceptions[index])),
            ("frame", f"{task.module} {task.function}"),
        ]
        return Description(lines, task, None, record.exceptions[0].frames, [task])
    if has_exception(record):
        described = yield from _describe_chain(record, find_chain(record.exceptions))
        if record.type and bare_name(record.type) != bare_name(record.exceptions[0].type):
            described.lines.append(("called", record.type))
    else:
        # `run.daily.sh failed` is not the name of a type in a module
        is_phrase = " " in record.type
        kind = record.type if is_phrase else type_of(ExceptionInfo(record.type_name))
        lines = [("type", kind), ("message", template_of(record, 0))]
        lines += describe_codes(record, 0)
        lines += _describe_subject(ExceptionInfo(record.type), record.message)
        described = Description(lines, NOWHERE, find_missing(record.type, record.message, ()))
    # A column must not rename an error whose fingerprint contains `{{ default }}`.
    if not described.missing and not any(map(str.strip, record.fingerprint)):
        missing = yield from find_missing_in_database(record, find_chain(record.exceptions).causes)
        described = described._replace(missing=missing)
    if described.missing:
        described.lines.append(("missing", f"{described.missing.kind} {described.missing.name}"))
    return described


def sign(record: ErrorRecord) -> Signed:
    return finish(sign_in_steps(record))


def sign_in_steps(record: ErrorRecord) -> Slowly[Signed]:
    """A step reads one message at most, or a few frames."""
    return (yield from sign_and_describe(record))[0]


def sign_and_describe(record: ErrorRecord) -> Slowly[tuple[Signed, Description]]:
    record = with_worker_frames(record)
    for exception in record.exceptions:
        for number, frame in enumerate(exception.frames, 1):
            place_of(frame)  # it has a cache, so the later calls are quick
            if number % FRAMES_AT_ONCE == 0:
                yield
        yield
    described = yield from describe(record)
    module, function = described.place.module, described.place.function
    default = _hash_lines(described.lines)
    fingerprint = [part for part in record.fingerprint if part.strip()]
    name = f"{VERSION}-{_hash_fingerprint(fingerprint, default) if fingerprint else default}"
    group = described.missing.group if described.missing and not fingerprint else name
    related_key = ""
    if is_fault(record):
        related_key = FAULT_KEY
    elif module or function:
        related_key = digest([bare_name(record.type_name), module, function], RELATED_KEY_BYTES)
        related_key = LOG_KEY_PREFIX + related_key if _is_logged_line(record) else related_key
    yield
    if (outline := outline_message(record)) != record.message:  # Titles leave the fleet.
        record = msgspec.structs.replace(record, message=outline)
    title, where = _choose_title(unwrap_notebook(unwrap_celery(record)), described)
    return Signed(name, group, title, related_key, where), described


def _choose_title(record: ErrorRecord, described: Description) -> tuple[str, str]:
    """The title, and the place that it names."""
    if is_ci_job(record):
        return make_ci_title(record.type_name, record.message), ""
    if is_fault(record):  # The message is the evidence, which differs between reports.
        return clip(one_line(redact_public(record.type_name)), TITLE_BYTES), ""
    place = described.place
    if limit := find_time_limit(record):
        where = name_place(place.shown_module, place.function)
        message = redact_for_title(word_title(record, place))
        return make_title(record.exceptions[limit[0]].type, message, where), where
    index = find_telling(record, name_place(place.shown_module, place.function))
    kind = record.exceptions[index].type if index else record.type_name
    # A context may give the title its words, but it does not say where the error is.
    is_cause = index and index not in find_chain(record.exceptions).contexts
    if is_cause and (path := locate(record, find_chain(record.exceptions, index))[1]):
        place = path[-1] if path[-1].rank >= place.rank else place
    message = without_values(record, index, "…", keeps_code=True)
    where = name_place(place.shown_module, place.function)
    if broken := _find_broken_file(kind, message):
        message, where = message[: broken.start()], name_file(broken[1])
    elif record.exceptions and (frame := _find_bare_panic(record.exceptions[index])):
        where = name_file(f"{frame.file}:{frame.line}")
    elif record.fingerprint[:2] == _DAGSTER_FINGERPRINT:
        where = name_place("step", record.fingerprint[-1])
    codes = dict(reversed(described.lines))  # The outermost exception wins.
    title = make_title(
        kind, redact_for_title(message), where, codes.get("status", ""), codes.get("code", "")
    )
    return title, where


def digest(parts: list[str], size: int) -> str:
    """A hash over `parts` and their lengths, as hex digits."""
    text = "".join([f"{len(part)}:{part}\n" for part in parts])
    return blake2b(normalize("NFC", text).encode(errors="surrogatepass"), digest_size=size).hexdigest()


def _hash_lines(lines: Lines) -> str:
    return digest([f"{label} {text}" for label, text in lines], NAME_BYTES)


def _hash_fingerprint(fingerprint: list[str], default: str) -> str:
    parts = ["fingerprint"]
    for part in fingerprint:
        is_default = part.strip("{ }") == "default" and "{{" in part
        parts.append(default if is_default else part)
    return digest(parts, NAME_BYTES)


def find_chain(exceptions: list[ExceptionInfo], start: int = 0) -> Chain:
    """The chain that begins at `exceptions[start]`."""
    chain = Chain([start], [], [])
    here: int | None = start
    while here is not None:
        links: dict[str, int] = {}
        for index, exception in enumerate(exceptions):
            if index == 0 or exception.parent != here:
                continue
            if exception.link == "member":
                chain.members.append(find_chain(exceptions, index))
            else:
                links.setdefault(find_link(exceptions, index), index)
        here = links.get("cause", links.get("context"))
        if here is not None:
            is_cause = "cause" in links and not chain.contexts
            (chain.causes if is_cause else chain.contexts).append(here)
    return chain


def _describe_chain(record: ErrorRecord, chain: Chain) -> Slowly[Description]:
    types = [type_of(exception) for exception in record.exceptions]
    root, path = locate(record, chain)
    lines: Lines = []
    for index in chain.causes:
        yield
        is_firefox = (types[index], record.message_of(index)) == ("InternalError", "too much recursion")
        lines.append(("type", "RangeError" if is_firefox else types[index]))
        if not is_translated_input(record.exceptions[index]):
            lines.append(("message", template_of(record, index)))
            lines += describe_codes(record, index)
            lines += _describe_subject(record.exceptions[index], record.message_of(index))
        if index != root:
            raised = _last_place(_path_of(record, index))
            lines.append(("raised in", _write_places(record, index, [raised])[0]))
    lines += [("context", types[index]) for index in chain.contexts]
    lines += [("frame", text) for text in _write_places(record, root, path)] if path else []
    if path and path[-1].function.endswith("?"):
        lines += _describe_column(record, root, path[-1])
    members: list[Description] = []
    for member in chain.members:
        members.append((yield from _describe_chain(record, member)))
    lines += sorted({("member", _hash_lines(member.lines)) for member in members})
    place = _last_place(path)
    places = {member.place for member in members}
    # all members failed in one place, which says more than the place that waited for them
    if len(places) == 1:
        inner = places.pop()
        place = inner if inner.function and inner.rank >= place.rank else place
    frames = record.exceptions[root].frames if path else ()
    for index in reversed(chain.causes):
        exception = record.exceptions[index]
        if missing := find_missing(exception.type, record.message_of(index), exception.frames):
            return Description(lines, place, missing, frames, path)
    return Description(lines, place, None, frames, path)


def _write_places(record: ErrorRecord, index: int, path: list[Place]) -> list[str]:
    """The places of `exceptions[index]` as they are hashed: without the names that change with each browser build."""
    frames = record.exceptions[index].frames
    bundles = minified.find_bundles(frames)
    in_bundle = {place_of(frame, record) for frame in frames if frame.file in bundles}
    functions = [
        minified.without_short_names(place.function) if place in in_bundle else place.function
        for place in path
    ]
    texts = [f"{place.module} {function}" for place, function in zip(path, functions, strict=True)]
    # The frames of a stack overflow were sorted by the names that are now gone.
    return sorted(texts) if bundles and _is_overflow(record, index) else texts


def _describe_subject(exception: ExceptionInfo, message: str) -> Lines:
    """The command, file or line that failed, if the frames do not tell."""
    if command := find_command(message):
        return [("command", redact_message(command.name))]
    if broken := _find_broken_file(exception.type, message):
        file = "<n>" if broken[1].startswith("tmp") else broken[1]
        return [("file", _LONG_NUMBER.sub("<n>", file))]
    frame = _find_bare_panic(exception)
    return [("line", str(frame.line))] if frame else []


def _describe_column(record: ErrorRecord, index: int, place: Place) -> Lines:
    """Tells apart the functions of a file whose names were minified. Unlike a line, a column survives most edits."""
    frames = record.exceptions[index].frames
    frame = next(each for each in reversed(frames) if place_of(each, record) == place)
    return [("column", str(frame.column))] if minified.has_lost_name(frame) else []


def _find_broken_file(type_name: str, message: str) -> re.Match[str] | None:
    return _SYNTAX_PLACE.search(message) if type_name in _SYNTAX_ERRORS else None


def _find_bare_panic(exception: ExceptionInfo) -> Frame | None:
    """The place of a Rust panic without a backtrace."""
    frames = exception.frames
    return (
        frames[0] if exception.type == "panic" and len(frames) == 1 and not frames[0].function else None
    )


def locate(record: ErrorRecord, chain: Chain) -> tuple[int, list[Place]]:
    """The exception that says where the error is, and its frames. Without any frames, the exception is -1."""
    found: tuple[int, list[Place]] = (-1, [])
    for index in reversed(chain.causes):
        path = _path_of(record, index)
        if path and path[-1].rank == APP:
            return index, path
        if path and found[0] < 0:
            found = index, path
    return found


def raised_at(record: ErrorRecord, start: int = 0) -> tuple[int, Frame | None]:
    """The exception that says where the error is, and the frame that raised it. It is `start` or one of its causes."""
    if not record.exceptions:
        return 0, None
    index, path = locate(record, find_chain(record.exceptions, start))
    if start and (index < 0 or path[-1].rank != APP):
        return start, raised_at(record)[1]
    if index < 0:
        return 0, None
    for frame in reversed(record.exceptions[index].frames):
        if place_of(frame, record) == path[-1]:
            return index, frame
    return index, None


def _path_of(record: ErrorRecord, index: int) -> list[Place]:
    exception = record.exceptions[index]
    places = [place_of(frame, record) for frame in without_top_level(exception.frames)]
    if _is_overflow(record, index):
        return choose_cycle(places)
    return choose_path(places, is_recursion=exception.type in ("RecursionError", "SystemStackError"))


def _is_overflow(record: ErrorRecord, index: int) -> bool:
    kind, message = record.exceptions[index].type, record.message_of(index)
    return kind.endswith(_OVERFLOW_TYPES) or message.startswith(_OVERFLOW_TEXTS)


def _last_place(path: list[Place]) -> Place:
    return path[-1] if path else NOWHERE


def type_of(exception: ExceptionInfo) -> str:
    """The name of the type and its package. The module is left out, because types move within a package."""
    name = exception.type.replace("<locals>.", "")
    if minified.is_short(name) and any(minified.is_source(each.file) for each in exception.frames):
        return "Error"
    if minified.is_generated(name) and minified.find_bundles(exception.frames):
        return "Error"
    package = exception.module.partition(".")[0]
    if not package and "." in name:
        head = name.partition(".")[0]
        if head == head.lower():  # the module stands before the name
            package, name = head, bare_name(name)
    return name if package in _WITHOUT_PACKAGE else f"{package}.{name}"
