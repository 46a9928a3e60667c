"""An event of a Sentry SDK becomes a record.

SDKs of a dozen languages fill in the same fields in different ways. So a value of an unexpected type counts as missing,
and long texts and lists are cut. Only an event without any message or exception is refused.

`sentry-sdk` and our own library must give an exception the same signature. So this file undoes some changes of that
SDK: it takes all files below the working directory for the program's own, makes `<frozen runpy>` a path, and names a
method without its class.
"""

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from hashlib import blake2b
from itertools import islice
from typing import Any, cast

import msgspec
from msgspec.structs import replace

from aggregator import limits
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame, Link, frames_per_exception
from aggregator.redact import hide_queries

Map = Mapping[str, Any]

HALF = limits.FRAMES // 2
VARIABLES = 10  # of a frame; SDKs send no more
VARIABLE_CHARS = 200
LINE_HEAD_CHARS = 300  # of a log line, before its message
SOURCE_LINES = 10  # after the line of a frame; the SDK sends 5
SOURCE_CHARS = 1_024  # of each
USER_BYTES = 8
# SDKs add these contexts by themselves. All others come from the program.
USUAL_CONTEXTS = frozenset(
    "app browser cloud_resource culture device gpu os otel profile response runtime trace".split()  # noqa: SIM905
)
WANTED_LOSSES = ("before_send", "event_processor", "ignored", "sample_rate")

_INSTALLED = re.compile(r"[\\/](?:dist|site)-packages[\\/]")
_PATH = re.compile(r"(?:\w+://[^/?#]*)?([^?#]*)")  # of an address
_CAUSE = re.compile(r"[\w)\]] from [\w.]+$")  # the end of `raise … from error`
_CRASH = re.compile(r"excepthook|uncaught", re.IGNORECASE)
# how Python shows objects, classes and dataclasses
_CLASS = re.compile(
    r"^<(?P<object>[\w.<>]+) object at 0x|^<class '(?P<class>[\w.<>]+)'>|^(?P<dataclass>[A-Z]\w*)\((?:\w+=|\)$)"
)


def read_event(event: Map, service: str = "", salt: bytes = b"") -> ErrorRecord:
    """The record of an event. `service`: the name in the DSN, if it has one. `salt`: for the hash of a user.

    Raises `BadRecord`.
    """
    # the one that was raised comes last
    raised = _maps(event.get("exception"))[: -limits.EXCEPTIONS - 1 : -1]
    if raised and not raised[0].get("type"):  # JavaScript: a message with the place where it was sent
        raised = []
    share = limits.MESSAGES_CHARS // max(len(raised), 1)
    mechanism = _map(raised[0].get("mechanism") if raised else None)
    message, call = _read_message(event)
    release = _text(event.get("release"))
    # Redaction finds the password of an address only before its `@`.
    package, _, version = ("", "", release) if "://" in release else release.rpartition("@")
    record = ErrorRecord(
        message=_long_text(raised[0].get("value")) if raised else message,
        type=_text(raised[0].get("type")) if raised else "",
        messages=[_long_text(each.get("value"), share) for each in raised[1:]],
        exceptions=_read_exceptions(raised, is_python=event.get("platform") == "python"),
        severity="low" if event.get("level") in ("warning", "info", "log", "debug") else None,
        service=_text(_tags(event).get("service")) or service or package or _program(event),
        release=version,
        environment=_text(event.get("environment")),
        user=_hash_user(_map(event.get("user")), salt),
        fingerprint=_read_fingerprint(event) or ([] if raised else call),
        handled=mechanism.get("handled") is True,
        ended=mechanism.get("handled") is False and bool(_CRASH.search(_text(mechanism.get("type")))),
        time=_read_time(event.get("timestamp")),
        logs=_read_breadcrumbs(event),
        context=_read_context(event),
        id=_text(event.get("event_id")),
    )
    return record.check().cut()


def shorten(record: ErrorRecord) -> ErrorRecord:
    """The record without the parts that may be long: context, log lines and variables."""
    exceptions = [
        replace(exception, frames=[replace(frame, variables={}) for frame in exception.frames])
        for exception in record.exceptions
    ]
    return replace(record, exceptions=exceptions, context={}, logs=[])


def count_dropped(report: Map) -> int:
    """The number of errors that an SDK lost, as it reports. Errors that the program filters out are not lost."""
    lost = 0
    for each in _maps(report.get("discarded_events")):
        quantity = each.get("quantity")
        if each.get("category") in ("error", "default") and each.get("reason") not in WANTED_LOSSES:
            lost += min(max(quantity, 0), limits.COUNT) if isinstance(quantity, int) else 0
    return lost


def _read_message(event: Map) -> tuple[str, list[str]]:
    """The message, and what tells calls of a logger apart: the text without its parameters, and the logger."""
    entry = event.get("logentry") or event.get("message")
    if isinstance(entry, str):
        return _long_text(entry), []
    template, text, parameters = (_map(entry).get(name) for name in ("message", "formatted", "params"))
    call = [_text(template), _text(event.get("logger"))] if parameters and template != text else []
    return _long_text(text or template), call


def _read_fingerprint(event: Map) -> list[str]:
    """Empty for the usual grouping."""
    parts = [
        _long_text(part, limits.NAME_CHARS)
        for part in _items(event.get("fingerprint"))[: limits.FINGERPRINT_PARTS]
    ]
    return [] if parts in (["{{ default }}"], ["{{default}}"]) else parts


# Exceptions


def _read_exceptions(raised: list[Map], is_python: bool) -> list[ExceptionInfo]:
    """`raised`: parents come before their children."""
    exceptions: list[ExceptionInfo] = []
    places: dict[object, int] = {}  # indexes by Sentry's ids
    stacks = [_find_stack(each) for each in raised]
    share = frames_per_exception(stacks)
    for index, each in enumerate(raised):
        mechanism = _map(each.get("mechanism"))
        source = _text(mechanism.get("source"))
        parent = places.get(_text(mechanism.get("parent_id")))
        # Version 2 of Python's SDK has wrong ids for causes, but they follow their parents.
        if parent is None or source.startswith("__"):
            parent = max(index - 1, 0)
        places[_text(mechanism.get("exception_id"))] = index
        link = _find_link(source, raised[parent], is_python)
        exceptions.append(
            ExceptionInfo(
                type=_text(each.get("type")) or "Error",
                module=_text(each.get("module")),
                link=link if index else "",
                parent=parent,
                frames=_read_frames(stacks[index], share, is_python),
            )
        )
    return exceptions


def _find_stack(exception: Map) -> list[Map]:
    frames = _maps(_map(exception.get("stacktrace")).get("frames"))
    del frames[HALF:-HALF]
    return frames


def _find_link(source: str, parent: Map, is_python: bool) -> Link:
    """How an exception belongs to its `parent`."""
    if "[" in source:  # `exceptions[0]`, `errors[0]`
        return "member"
    if source or not is_python:
        return "context" if source == "__context__" else "cause"
    # Version 2 of the SDK does not say it, but sends the source lines.
    frames = _maps(_items(_map(parent.get("stacktrace")).get("frames"))[-1:])
    return "cause" if frames and _raises_from(frames[-1]) else "context"


def _raises_from(frame: Map) -> bool:
    """Whether the frame stands at `raise … from error`, which may have several lines."""
    depth = 0
    for line in (frame.get("context_line"), *_items(frame.get("post_context"))[:SOURCE_LINES]):
        code = _long_text(line, SOURCE_CHARS).partition("  #")[0].rstrip()
        depth += code.count("(") - code.count(")")
        if depth <= 0:
            return bool(_CAUSE.search(code))
    return False


def _read_frames(frames: list[Map], most: int, is_python: bool) -> list[Frame]:
    is_marked = any(frame.get("in_app") is True for frame in frames)
    return [_read_frame(frame, is_python, is_marked) for frame in frames[-most:]]


def _read_frame(frame: Map, is_python: bool, is_marked: bool) -> Frame:
    """`is_marked`: the SDK marks frames of the program. Java does not mark any others."""
    file = _text(frame.get("abs_path")) or _text(frame.get("filename"))
    function, in_app = _text(frame.get("function")), frame.get("in_app")
    if is_python:
        file = file[file.rfind("/<") + 1 :] if file.endswith(">") else file
        function = _add_class(function, frame)
        if in_app is True and not _INSTALLED.search(file):
            in_app = None  # the file says more than the working directory
    elif is_marked:
        in_app = in_app is True
    line = frame.get("lineno")
    return Frame(
        function=function,
        module=_text(frame.get("module")),
        file=file,
        line=line if isinstance(line, int) and abs(line) < limits.INTEGER else 0,
        in_app=in_app if isinstance(in_app, bool) else None,
        source=_long_text(frame.get("context_line"), limits.NAME_CHARS).strip(),
        variables=_read_variables(frame),
    )


def _add_class(function: str, frame: Map) -> str:
    """`Cart.total` for `total`, if the variable `self` or `cls` shows a class of the same module."""
    variables = _map(frame.get("vars"))
    name = next(iter(variables), "")
    shown = _CLASS.match(_text(variables.get(name))) if name in ("self", "cls") else None
    if not shown:
        return function
    module = f"{_text(frame.get('module'))}."
    path = shown["object"] or shown["class"] or module + shown["dataclass"]
    return f"{path.removeprefix(module)}.{function}" if path.startswith(module) else function


def _read_variables(frame: Map) -> dict[str, str]:
    """The local variables of the program's own functions. Those of a module are all its names."""
    if frame.get("in_app") is not True or frame.get("function") == "<module>":
        return {}
    variables = list(_map(frame.get("vars")).items())[:VARIABLES]
    return {_text(name): _show(value) for name, value in variables}


def _show(value: object) -> str:
    items = _items(value)
    if set(map(type, items)) == {str} and items[0].startswith("'"):
        # Python's SDK sends the `repr` of each item.
        value = f"[{', '.join(items)}]"
    text = value if isinstance(value, str) else msgspec.json.encode(value).decode()
    return _long_text(text, VARIABLE_CHARS)


# Everything else


def _read_context(event: Map) -> dict[str, Any]:
    contexts = dict(islice(_map(event.get("contexts")).items(), limits.CONTEXT_ITEMS))
    context: dict[str, Any] = {
        "host": _text(event.get("server_name")),
        "request": _read_request(event),
        "task": _read_task(event),
        "transaction": _long_text(event.get("transaction")),
        "runtime": _name_with_version(contexts.get("runtime")),
        "platform": _name_with_version(contexts.get("os")),
        "library": _name_with_version(event.get("sdk")),
        "tags": _tags(event),
        "extra": event.get("extra"),
        **{name: value for name, value in contexts.items() if name not in USUAL_CONTEXTS},
    }
    return _drop_empty(context)


def _name_with_version(value: Any) -> str:
    product = _map(value)
    return f"{_text(product.get('name'))} {_text(product.get('version'))}".strip()


def _read_request(event: Map) -> dict[str, Any]:
    """Method, route and status. Nothing else, because headers, cookies, query and body may contain secrets."""
    request = _map(event.get("request"))
    if not request:
        return {}
    path = _PATH.match(_long_text(request.get("url")))
    route = _long_text(event.get("transaction")).rpartition(" ")[2]  # `GET /orders/:id`
    response = _map(_map(event.get("contexts")).get("response"))
    found = {
        "method": _text(request.get("method")),
        "route": route if route.startswith("/") else path and path[1],
        "status": response.get("status_code"),
    }
    return _drop_empty(found)


def _read_task(event: Map) -> dict[str, str]:
    """The task of Celery."""
    job = _map(_map(event.get("extra")).get("celery-job"))
    found = {"name": _text(job.get("task_name")), "id": _text(_tags(event).get("celery_task_id"))}
    return _drop_empty(found)


def _hash_user(user: Map, salt: bytes) -> str:
    """Tells users apart, and names nobody. An IP address is not used: there are so few that a hash hides none."""
    for field in ("id", "username", "email"):
        if name := _text(user.get(field)):
            return blake2b(name.encode(errors="replace"), digest_size=USER_BYTES, key=salt).hexdigest()
    return ""


def _program(event: Map) -> str:
    """The name of the script, or of the package that runs as `-m`. Only Python sends the arguments."""
    arguments = _items(_map(event.get("extra")).get("sys.argv"))
    path = _text(arguments[0] if arguments else "").replace("\\", "/").removesuffix("/__main__.py")
    name = path.rpartition("/")[2].removesuffix(".py")
    return "" if name in ("-c", "-m") else name


def _read_breadcrumbs(event: Map) -> list[str]:
    """The newest ones as log lines. They leave room in the record for its context and variables."""
    lines: list[str] = []
    room = limits.FRAME_BYTES // 2
    for crumb in reversed(_maps(event.get("breadcrumbs"))[-limits.LOG_LINES :]):
        lines.append(_format_breadcrumb(crumb))
        room -= len(lines[-1])
        if room <= 0:
            break
    return lines[::-1]


def _format_breadcrumb(crumb: Map) -> str:
    """A line like those of our own library: `12:00:00.250 WARNING shop.cart: …`."""
    data = _map(crumb.get("data"))
    message = crumb.get("message")
    if not message:  # a request or a click
        address = _long_text(data.get("url")).partition("?")[0]
        method = _text(data.get("method") or data.get("http.request.method"))
        message = " ".join(filter(None, (method, address, _text(data.get("status_code")))))
    clock = _format_clock(_read_time(crumb.get("timestamp")))
    level = _text(crumb.get("level")).upper()
    text = hide_queries(_long_text(message, limits.LOG_LINE_CHARS - LINE_HEAD_CHARS))
    return f"{clock} {level or 'INFO'} {_text(crumb.get('category'))}: {text}"


# Values that may be missing, or of another type


def _map(value: Any) -> Map:
    return cast("Map", value) if isinstance(value, dict) else {}


def _drop_empty(fields: Map) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value}


def _items(value: Any) -> list[Any]:
    return cast("list[Any]", value) if isinstance(value, list) else []


def _text(value: Any) -> str:
    """A name. Some SDKs send numbers."""
    if isinstance(value, int | float) and abs(value) < limits.INTEGER:
        value = str(value)
    return value[: limits.NAME_CHARS] if isinstance(value, str) else ""


def _long_text(value: Any, most: int = limits.MESSAGE_CHARS) -> str:
    """A text that may contain secrets. It is cut between words, because nobody recognises half a secret."""
    text = value if isinstance(value, str) else _text(value)
    if len(text) <= most:
        return text
    return f"{' '.join(text[: most - 2].rsplit(None, 1)[:-1])} …"


def _maps(value: Any) -> list[Map]:
    """The maps in a list, which some SDKs put into another map: `{"values": […]}`."""
    return [_map(item) for item in _items(_map(value).get("values", value)) if isinstance(item, dict)]


def _tags(event: Map) -> Map:
    """Some SDKs send a list of pairs."""
    tags = event.get("tags")
    pairs = [pair for pair in map(_items, _items(tags)[: limits.CONTEXT_ITEMS]) if len(pair) == 2]
    return {_text(name): value for name, value in pairs} if pairs else _map(tags)


def _read_time(value: object) -> float | str | None:
    if isinstance(value, int | float):
        return float(value) if abs(value) < limits.INTEGER else None
    return _text(value) or None


def _format_clock(time: float | str | None) -> str:
    if isinstance(time, str):
        return time[11:23]
    try:
        return "" if time is None else datetime.fromtimestamp(time, UTC).strftime("%H:%M:%S.%f")[:12]
    except (ValueError, OverflowError, OSError):
        return ""
