"""An event of a Sentry SDK becomes a record.

SDKs of a dozen languages fill in the same fields in different ways. So a value of an unexpected type counts as missing,
and long texts and lists are cut. Only an event without any message or exception is refused.

`sentry-sdk` and our own library must give an exception the same signature. So this file undoes some changes of that
SDK: it takes all files below the working directory for the program's own, makes `<frozen runpy>` a path, and names a
method without its class.

The signatures still differ for plain log messages, lambdas, methods whose class the SDK cannot show, and exceptions
that have notes or their own `message` or `detail`.
"""

import re
from collections.abc import Callable
from datetime import UTC, datetime
from hashlib import blake2b
from itertools import islice
from typing import Any

import msgspec
from msgspec.structs import replace

from aggregator.base import limits
from aggregator.counts.release_names import trim_release
from aggregator.output.statement import is_unfinished, join_statement
from aggregator.records.breadcrumbs import label_breadcrumb
from aggregator.records.dependency_logs import choose_message_format
from aggregator.records.fields import (
    Map,
    as_list,
    as_long_text,
    as_map,
    as_maps,
    as_text,
    drop_empty,
    tags_of,
)
from aggregator.records.generated_code import is_compiled_or_generated
from aggregator.records.public import PUBLIC_FIELDS
from aggregator.records.record import (
    MESSAGE,
    ErrorRecord,
    ExceptionInfo,
    Frame,
    Link,
    frames_per_exception,
)
from aggregator.records.sentry_crash import is_native_crash
from aggregator.records.sentry_evidence import add_variables, read_evidence
from aggregator.records.sentry_fingerprint import read_fingerprint
from aggregator.records.sentry_message import read_message
from aggregator.records.sentry_native import name_addresses
from aggregator.records.severity import severity_of
from aggregator.redact import hide_queries

HALF = limits.FRAMES // 2
LINE_HEAD_CHARS = 300  # of a log line, before its message
SOURCE_LINES = 10  # after the line of a frame; the SDK sends 5
SOURCE_CHARS = 1_024  # of each
SNIPPETS = 3  # frames of the first exception that keep the source around their line
KNOWN_FRAMES = 8_192  # that a `HeadReader` remembers; then it forgets all
USER_BYTES = 8
# SDKs add these contexts by themselves. All others come from the program.
USUAL_CONTEXTS = frozenset(
    "app browser cloud_resource culture device gpu os otel profile response runtime trace".split()  # noqa: SIM905
)
# The node gives these fields of the context a meaning, so a custom context must not take their place.
RESERVED_FIELDS = frozenset(
    {*PUBLIC_FIELDS, "transaction_source", "extra", "attributes", "sender", "ci"}
)
FATAL = ("fatal", "critical")
WANTED_LOSSES = ("before_send", "event_processor", "ignored", "sample_rate")

# It gets the frames, how many to keep, the event, and how many keep their snippet.
ReadFrames = Callable[[list[Map], int, Map, int], list[Frame]]

_INSTALLED = re.compile(r"[\\/](?:dist|site)-packages[\\/]")
# SDKs leave the frames of Python's standard library unmarked.
_LIBRARY = re.compile(
    r"[\\/](?:dist-packages|site-packages|node_modules|Lib|lib(?:64)?/python3\.\d{1,2}t?)[\\/]"
)
_PATH = re.compile(r"(?:\w+://[^/?#]*)?([^?#]*)")  # of an address
_CAUSE = re.compile(r"[\w)\]] from [\w.]+$")  # the end of `raise … from error`
_CRASH = re.compile(
    r"excepthook|uncaught|unhandled_?exception|panic|signal|minidump|crash|at_?exit|^(?:mach|nsexception|cpp_exception|rake)$",
    re.IGNORECASE,
)
# how Python shows objects, classes and dataclasses
_CLASS = re.compile(
    r"^<(?P<object>[\w.<>]+) object at 0x|^<class '(?P<class>[\w.<>]+)'>|^(?P<dataclass>[A-Z]\w*)\((?:\w+=|\)$)"
)


def read_event(event: Map, service: str = "", salt: bytes = b"") -> ErrorRecord:
    """The record of an event. `service`: the name in the DSN, if it has one. `salt`: for the hash of a user.

    Raises `BadRecord`.
    """
    record = _read_event(event, service, salt, _read_whole_frames)
    logs, context = _read_breadcrumbs(event), _read_context(event) | read_evidence(event, record)
    if logged := context.get("logged"):  # the SDK adds its breadcrumb only after the event
        line = {
            "timestamp": event.get("timestamp"),
            "category": event.get("logger"),
            "message": logged,
            "level": event.get("level") or "error",
        }
        logs = [*logs[1 - limits.LOG_LINES :], _format_breadcrumb(line)]
    return replace(record, logs=logs, context=context).check().cut()


class HeadReader:
    """Reads only what `shorten` leaves of an event, which is all that counting needs. It remembers the last stacks."""

    def __init__(self) -> None:
        self._stacks: dict[int, list[Frame]] = {}
        self._frames = 0

    def read(self, event: Map, service: str, salt: bytes) -> ErrorRecord:
        """Raises `BadRecord`."""
        return _read_event(event, service, salt, self._recall_frames).check().cut()

    def _recall_frames(self, frames: list[Map], most: int, event: Map, _snippets: int) -> list[Frame]:
        # Of the variables, only the class of `self` or `cls` goes into a frame.
        places = [
            {**each, "pre_context": 0, "vars": _has_class(each) and _add_class("", each)}
            for each in frames
        ]
        key = hash(msgspec.json.encode((places, most, event.get("platform"), event.get("debug_meta"))))
        if key not in self._stacks:
            if self._frames >= KNOWN_FRAMES:
                self._stacks, self._frames = {}, 0
            self._stacks[key] = _read_frames(frames, most, event)
            self._frames += 1 + len(self._stacks[key])
        return self._stacks[key]


def _read_event(event: Map, service: str, salt: bytes, read_frames: ReadFrames) -> ErrorRecord:
    message = read_message(event)
    raised = _find_raised(event, message.text)
    first = as_map(raised[0] if raised else None)
    is_message = not raised or first.get("type") == MESSAGE
    share = limits.MESSAGES_CHARS // max(len(raised), 1)
    stacks = [_find_stack(each) for each in raised]
    exception: Map = {} if is_message else first
    fingerprint = read_fingerprint(event, message.text, exception, stacks[0] if stacks else [])
    handled, ended = _read_outcome(event, exception)
    stack_trace = message.stack_trace if is_message else ""
    release = trim_release(as_text(event.get("release")))
    # Redaction finds the password of an address only before its `@`.
    package, _, version = ("", "", release) if "://" in release else release.rpartition("@")
    record = ErrorRecord(
        message=message.text if is_message else _read_value(first, event),
        type=as_text(exception.get("type")) or ("Error" if raised else ""),
        messages=[as_long_text(each.get("value"), share) for each in raised[1:]],
        exceptions=[] if stack_trace else _read_exceptions(raised, stacks, event, read_frames),
        stack_trace=stack_trace,
        severity="low" if event.get("level") in ("warning", "info", "log", "debug") else None,
        service=as_text(tags_of(event).get("service")) or service or package or _program(event),
        release=version,
        environment=as_text(event.get("environment")),
        user=hash_user(as_map(event.get("user")), salt),
        fingerprint=fingerprint or (message.call if is_message else []),
        handled=handled,
        ended=ended,
        at_least=_drops_repeats(as_map(event.get("sdk"))),
        time=_read_time(event.get("timestamp")),
        id=as_text(event.get("event_id")),
    )
    if is_message and message.format:
        format = choose_message_format(message.format, as_text(event.get("logger")))
        record = replace(record, message_format=format)
    if not record.severity and is_native_crash(event, first, ended):
        record = replace(record, severity="critical", ended=True)
    elif event.get("level") in FATAL and severity_of(record) == "low":
        record = replace(record, severity="medium")
    return record


def shorten(record: ErrorRecord) -> ErrorRecord:
    """The record without the parts that may be long: context, log lines, variables and snippets."""
    exceptions = [
        replace(
            exception,
            frames=[
                replace(frame, variables={}, snippet=(), snippet_start=0) for frame in exception.frames
            ],
        )
        for exception in record.exceptions
    ]
    return replace(record, exceptions=exceptions, context={}, logs=[])


def hash_causes(record: ErrorRecord) -> list[int]:
    """The chain of a record, as `aggregator.output.wrapped.list_causes` gives that of a stack trace."""
    if any(each.link == "member" for each in record.exceptions):
        return []
    chain: list[int] = []
    for index, each in enumerate(record.exceptions):
        if not each.frames or (index and each.link != "cause"):
            break
        places = [(frame.file, frame.function, frame.line) for frame in each.frames]
        chain.append(hash((each.type, record.message_of(index), *places)))
    return chain


def count_dropped(report: Map) -> int:
    """The number of errors that an SDK lost, as it reports. Errors that the program filters out are not lost."""
    lost = 0
    for each in as_maps(report.get("discarded_events")):
        quantity = each.get("quantity")
        if each.get("category") in ("error", "default") and each.get("reason") not in WANTED_LOSSES:
            lost += min(max(quantity, 0), limits.COUNT) if isinstance(quantity, int) else 0
    return lost


def _drops_repeats(sdk: Map) -> bool:
    """JavaScript's `Dedupe` drops equal errors in a row. Elsewhere, it drops only a second report of one exception."""
    is_javascript = as_text(sdk.get("name")).startswith("sentry.javascript.")
    return is_javascript and "Dedupe" in as_list(sdk.get("integrations"))


def _read_outcome(event: Map, exception: Map) -> tuple[bool, bool]:
    """Whether the program handled the error, and whether the error ended it."""
    mechanism, is_fatal = as_map(exception.get("mechanism")), event.get("level") in FATAL
    if mechanism.get("handled") is True:
        return not is_fatal, False
    flags = {**as_map(mechanism.get("data")), **mechanism}
    is_crash = mechanism.get("handled") is False and _CRASH.search(as_text(mechanism.get("type")))
    has_crashed = any(thread.get("crashed") is True for thread in as_maps(event.get("threads")))
    is_said = any(
        flags.get(name) is True for name in ("terminal", "is_terminating", "process_terminated")
    )
    return False, bool(is_crash or is_said or (is_fatal and (exception or has_crashed)))


# Exceptions


def _find_raised(event: Map, message: str) -> list[Map]:
    """The exceptions, parents before their children. A stack trace may stand beside them, or belong to a message."""
    raised = _drop_suppressed(as_maps(event.get("exception"))[::-1])[: limits.EXCEPTIONS]
    first = as_map(raised[0] if raised else None)
    if not (frames := _find_stack(first)):
        frames = _find_thread_stack(event, first.get("thread_id"))
        first = {**first, "stacktrace": {"frames": frames}}
    if message and not first.get("type"):
        return [{**first, "type": MESSAGE, "module": ""}] if frames else []
    return [first, *raised[1:]] if first.get("type") or first.get("value") or frames else raised[1:]


def _drop_suppressed(raised: list[Map]) -> list[Map]:
    """Java attaches the failures of `close()` to an exception. They and their causes would pass for its causes."""
    kept, dropped = raised[:1], set[str]()
    for each in raised[1:]:
        mechanism = as_map(each.get("mechanism"))
        parent = as_text(mechanism.get("parent_id"))
        if mechanism.get("type") == "suppressed" or (parent and parent in dropped):
            dropped.add(as_text(mechanism.get("exception_id")))
        else:
            kept.append(each)
    return kept


def _find_thread_stack(event: Map, thread_id: object) -> list[Map]:
    threads = as_maps(event.get("threads"))
    candidates = (
        *(
            each
            for each in threads
            if thread_id is not None and as_text(each.get("id")) == as_text(thread_id)
        ),
        event,
        *(each for mark in ("crashed", "current", "main") for each in threads if each.get(mark) is True),
        *(threads if len(threads) == 1 else ()),
    )
    return next((frames for each in candidates if (frames := _find_stack(each))), list[Map]())


def _read_value(exception: Map, event: Map) -> str:
    """JavaScript may throw any object. The SDK then names only its keys, and sends the object as extra data."""
    value = as_long_text(exception.get("value"))
    if " with keys: " not in value:
        return value
    return as_long_text(as_map(as_map(event.get("extra")).get("__serialized__")).get("message")) or value


def _read_exceptions(
    raised: list[Map], stacks: list[list[Map]], event: Map, read_frames: ReadFrames
) -> list[ExceptionInfo]:
    """`raised`: parents come before their children."""
    exceptions: list[ExceptionInfo] = []
    places: dict[object, int] = {}  # indexes by Sentry's ids
    is_python = event.get("platform") == "python"
    share = frames_per_exception(stacks)
    for index, each in enumerate(raised):
        mechanism = as_map(each.get("mechanism"))
        source = as_text(mechanism.get("source"))
        parent = places.get(as_text(mechanism.get("parent_id")))
        # Version 2 of Python's SDK has wrong ids for causes, but they follow their parents.
        if parent is None or source.startswith("__"):
            parent = max(index - 1, 0)
        places[as_text(mechanism.get("exception_id"))] = index
        link = _find_link(source, raised[parent], is_python)
        frames = read_frames(stacks[index], share, event, 1 if index else SNIPPETS)
        exceptions.append(
            ExceptionInfo(
                type=as_text(each.get("type")) or "Error",
                module=as_text(each.get("module")),
                link=link if index else "",
                parent=parent,
                frames=frames,
            )
        )
    return exceptions


def _find_stack(exception: Map) -> list[Map]:
    frames = as_maps(as_map(exception.get("stacktrace")).get("frames"))
    del frames[HALF:-HALF]
    return frames


def _find_link(source: str, parent: Map, is_python: bool) -> Link:
    """How an exception belongs to its `parent`."""
    if "[" in source:  # `exceptions[0]`, `errors[0]`
        return "member"
    if source or not is_python:
        return "context" if source == "__context__" else "cause"
    # Version 2 of the SDK does not say it, but sends the source lines.
    frames = as_maps(as_list(as_map(parent.get("stacktrace")).get("frames"))[-1:])
    return "cause" if frames and _raises_from(frames[-1]) else "context"


def _raises_from(frame: Map) -> bool:
    """Whether the frame stands at `raise … from error`, which may have several lines."""
    depth = 0
    for line in (frame.get("context_line"), *as_list(frame.get("post_context"))[:SOURCE_LINES]):
        code = as_long_text(line, SOURCE_CHARS).partition("  #")[0].rstrip()
        depth += code.count("(") - code.count(")")
        if depth <= 0:
            return bool(_CAUSE.search(code))
    return False


def _read_whole_frames(sent: list[Map], most: int, event: Map, snippets: int) -> list[Frame]:
    frames = _read_frames(sent, most, event)
    _add_snippets(frames, sent[-most:], snippets)
    add_variables(frames, sent[-most:], event.get("platform") == "python")
    return frames


def _read_frames(frames: list[Map], most: int, event: Map) -> list[Frame]:
    is_python = event.get("platform") == "python"
    frames = frames[:-most] + name_addresses(frames[-most:], event)
    is_marked = any(frame.get("in_app") is True for frame in frames)
    return [_read_frame(frame, is_python, is_marked) for frame in frames[-most:]]


def _read_frame(frame: Map, is_python: bool, is_marked: bool) -> Frame:
    """`is_marked`: the SDK marks frames of the program. Java does not mark any others."""
    file = as_text(frame.get("abs_path")) or as_text(frame.get("filename"))
    function, in_app = as_text(frame.get("function")), frame.get("in_app")
    if is_python:
        file = file[file.rfind("/<") + 1 :] if file.endswith(">") else file
        function = _add_class(function, frame)
        if in_app is True and not _INSTALLED.search(file):
            in_app = None  # the file says more than the working directory
    elif is_marked:
        in_app = in_app is True
    return Frame(
        function=function,
        module=as_text(frame.get("module")),
        file=file,
        line=_read_position(frame.get("lineno")),
        column=_read_position(frame.get("colno")),
        in_app=in_app if isinstance(in_app, bool) else None,
        source=_read_source(frame),
    )


def _add_snippets(frames: list[Frame], sent: list[Map], most: int) -> None:
    """Only for the innermost frames of the program, because all of them would make a sample several times as large."""
    known = [at for at, each in enumerate(sent) if each.get("pre_context") or each.get("post_context")]
    own = [at for at in known if _is_own(frames[at])]
    for at in own[-most:] or known[-1:]:
        before = as_list(sent[at].get("pre_context"))[-limits.SNIPPET_LINES :]
        after = as_list(sent[at].get("post_context"))[: limits.SNIPPET_LINES]
        lines = (*before, sent[at].get("context_line"), *after)
        frames[at] = replace(
            frames[at],
            snippet=tuple(line.rstrip() if isinstance(line, str) else "" for line in lines),
            snippet_start=frames[at].line - len(before),
        )


def _is_own(frame: Frame) -> bool:
    if frame.in_app is False or _LIBRARY.search(frame.file):
        return False
    return not is_compiled_or_generated(frame.file, frame.function)


def _read_position(value: object) -> int:
    return int(value) if isinstance(value, int) and abs(value) < limits.INTEGER else 0


def _read_source(frame: Map) -> str:
    line = as_long_text(frame.get("context_line"), limits.NAME_CHARS).strip()
    if not is_unfinished(line):
        return line
    following = (as_long_text(each, SOURCE_CHARS) for each in as_list(frame.get("post_context")))
    return as_long_text(join_statement(line, following), limits.NAME_CHARS)


def _has_class(frame: Map) -> bool:
    return type(names := frame.get("vars")) is dict and ("self" in names or "cls" in names)


def _add_class(function: str, frame: Map) -> str:
    """`Cart.total` for `total`, if the variable `self` or `cls` shows a class of the same module."""
    variables = as_map(frame.get("vars"))
    name = next(iter(variables), "")
    shown = _CLASS.match(as_text(variables.get(name))) if name in ("self", "cls") else None
    if not shown:
        return function
    module = f"{as_text(frame.get('module'))}."
    path = shown["object"] or shown["class"] or module + shown["dataclass"]
    return f"{path.removeprefix(module)}.{function}" if path.startswith(module) else function


# Everything else


def _read_context(event: Map) -> dict[str, Any]:
    contexts = dict(islice(as_map(event.get("contexts")).items(), limits.CONTEXT_ITEMS))
    is_url = as_map(event.get("transaction_info")).get("source") == "url"
    runtime = contexts.get("runtime") or (event.get("platform") == "node" and {"name": "node"})
    context: dict[str, Any] = {
        "host": as_text(event.get("server_name")),
        "request": _read_request(event),
        "task": _read_task(event),
        "transaction": as_long_text(event.get("transaction")),
        "transaction_source": is_url and "url",
        "runtime": _name_with_version(runtime),
        "platform": _name_with_version(contexts.get("os")),
        "library": _name_with_version(event.get("sdk")),
        "tags": tags_of(event),
        "extra": event.get("extra"),
    }
    for name, value in contexts.items():
        if name not in USUAL_CONTEXTS:
            context[f"custom_{name}" if name in RESERVED_FIELDS else name] = value
    return drop_empty(context)


def _name_with_version(value: Any) -> str:
    product = as_map(value)
    return f"{as_text(product.get('name'))} {as_text(product.get('version'))}".strip()


def _read_request(event: Map) -> dict[str, Any]:
    """Method, route and status. Nothing else, because headers, cookies, query and body may contain secrets."""
    request = as_map(event.get("request"))
    if not request:
        return {}
    path = _PATH.match(as_long_text(request.get("url")))
    route = as_long_text(event.get("transaction")).rpartition(" ")[2]  # `GET /orders/:id`
    response = as_map(as_map(event.get("contexts")).get("response"))
    found = {
        "method": as_text(request.get("method")),
        "route": route if route.startswith("/") else path and path[1],
        "status": response.get("status_code"),
    }
    return drop_empty(found)


def _read_task(event: Map) -> dict[str, str]:
    """The task of Celery."""
    job = as_map(as_map(event.get("extra")).get("celery-job"))
    found = {"name": as_text(job.get("task_name")), "id": as_text(tags_of(event).get("celery_task_id"))}
    return drop_empty(found)


def hash_user(user: Map, salt: bytes) -> str:
    """Tells users apart, and names nobody. An IP address is not used: there are so few that a hash hides none."""
    for field in ("id", "username", "email"):
        if name := as_text(user.get(field)):
            return blake2b(name.encode(errors="replace"), digest_size=USER_BYTES, key=salt).hexdigest()
    return ""


def _program(event: Map) -> str:
    """The name of the script, or of the package that runs as `-m`. Only Python sends the arguments."""
    arguments = as_list(as_map(event.get("extra")).get("sys.argv"))
    path = as_text(arguments[0] if arguments else "").replace("\\", "/").removesuffix("/__main__.py")
    name = path.rpartition("/")[2].removesuffix(".py")
    return "" if name in ("-c", "-m") else name


def _read_breadcrumbs(event: Map) -> list[str]:
    """The newest ones as log lines. They leave room in the record for its context and variables."""
    lines: list[str] = []
    room = limits.FRAME_BYTES // 2
    for crumb in reversed(as_maps(event.get("breadcrumbs"))[-limits.LOG_LINES :]):
        lines.append(_format_breadcrumb(crumb))
        room -= len(lines[-1])
        if room <= 0:
            break
    return lines[::-1]


def _format_breadcrumb(crumb: Map) -> str:
    """A line like those of our own library: `12:00:00.250 WARNING shop.cart: …`."""
    label = label_breadcrumb(as_text(crumb.get("type")), as_text(crumb.get("category")))
    clock = _format_clock(_read_time(crumb.get("timestamp")))
    level = "".join(as_text(crumb.get("level")).upper().split())
    text = hide_queries(
        as_long_text(_describe_breadcrumb(crumb), limits.LOG_LINE_CHARS - LINE_HEAD_CHARS)
    )
    return f"{clock} {level or 'INFO'} {label}: {text}"


def _describe_breadcrumb(crumb: Map) -> object:
    """The message. SDKs describe a request, and the program of a Node.js subprocess, only in the breadcrumb's data."""
    data, message = as_map(crumb.get("data")), crumb.get("message")
    if crumb.get("category") == "child_process":
        subject = as_text(data.get("spawnfile"))
    elif not message or crumb.get("type") == "http":
        method = data.get("method") or data.get("http.request.method") or data.get("http.method")
        address = as_long_text(data.get("url") or data.get("url.full")).partition("?")[0]
        status = data.get("status_code") or data.get("http.response.status_code")
        subject = " ".join(filter(None, (as_text(method), address, as_text(status))))
    else:
        return message
    return f"{subject} ({as_long_text(message)})" if subject and message else subject or message


def _read_time(value: object) -> float | str | None:
    if isinstance(value, int | float):
        return float(value) if abs(value) < limits.INTEGER else None
    return as_text(value) or None


def _format_clock(time: float | str | None) -> str:
    if isinstance(time, str):
        return time[11:23].partition(" ")[0]
    try:
        return "" if time is None else datetime.fromtimestamp(time, UTC).strftime("%H:%M:%S.%f")[:12]
    except ValueError, OverflowError, OSError:
        return ""
