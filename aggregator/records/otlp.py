"""OpenTelemetry's exceptions and error logs become records. All maps have the form of OTLP's JSON.

OTLP carries a stack trace only as text. An exception may therefore get another signature than our library gives it if
its stack trace is partial, or has a method or a `raise` of several lines.
"""

import re
from collections.abc import Iterator
from itertools import islice
from typing import Any

from aggregator.base import limits
from aggregator.output.levels import read_level
from aggregator.output.structured import read_object, read_structured
from aggregator.records.fields import Map, as_long_text, as_map, as_maps, as_text, drop_empty
from aggregator.records.record import ErrorRecord
from aggregator.records.sentry import hash_user

ERROR, FATAL = 17, 21  # the lowest severity numbers of these levels
ATTRIBUTES = 1_000  # that are read; SDKs keep 128
TRACE_LINES = 100
BODY_FIELDS = 64  # that are read of a body that is a map, and of each map in it

_SCALARS = ("stringValue", "intValue", "doubleValue", "boolValue")
_LEVELS = {"info": 9, "warning": 13, "error": ERROR, "fatal": FATAL}
# The record shows these attributes elsewhere, or they may contain secrets and personal data.
_LEFT_OUT = (
    *(
        "exception.",
        "code.",
        "http.",
        "url.",
        "net.",
        "network.",
        "client.",
        "user.",
        "enduser.",
        "user_agent.",
    ),
    *("session.", "db.statement", "db.query.", "db.connection_string", "gen_ai.", "rpc.grpc.request."),
)
# A span adds frames of the SDK. They look like the program's if an agent has put the SDK into a folder of its own.
_SDK_FRAME = re.compile(
    r'(?m)^  File "[^"\n]{0,256}/opentelemetry/(?:sdk/)?trace/.*+\n(?>(?:    .*+\n)*)'
)
_READABLE = ('File "', "\tat ", "  at ", ":in ")


def find_events(item: Map) -> Iterator[Map]:
    """A log record with an exception or of level error, or the events of a span that have an exception."""
    if "name" in item or "events" in item:
        yield from (
            each for each in as_maps(item.get("events")) if _has_exception(read_attributes(each))
        )
    elif _has_exception(read_attributes(item)) or _read_level(item) >= ERROR:
        yield item


def read_exception(event: Map, item: Map, resource: Map, salt: bytes = b"") -> ErrorRecord:
    """The record of an event that `find_events` found in `item`. `resource`: its attributes."""
    found = {**read_attributes(item), **read_attributes(event)}
    level, service = _read_level(event) or ERROR, as_text(resource.get("service.name"))
    message, stack = found.get("exception.message"), found.get("exception.stacktrace")
    if not _has_exception(found):
        message, stack = _read_body(event, found)
    stack_trace = _SDK_FRAME.sub("", _cut_middle(stack))
    logs = [as_long_text(as_map(event.get("body")).get("stringValue"), limits.LOG_LINE_CHARS)]
    if not any(mark in stack_trace for mark in _READABLE):  # people can still read it
        logs += stack_trace.splitlines()[:TRACE_LINES]
    user = {"id": found.get("user.id") or found.get("enduser.id"), "email": found.get("user.email")}
    return ErrorRecord(
        message=as_long_text(message),
        type=as_text(found.get("exception.type")) or "Error",
        stack_trace=stack_trace,
        severity="low" if level < ERROR else None,
        ended=level >= FATAL,
        service="" if service.startswith("unknown_service") else service,
        release=as_text(resource.get("service.version")),
        environment=_first(resource, "deployment.environment.name", "deployment.environment"),
        user=hash_user(user, salt),
        time=read_time(event.get("timeUnixNano")) or read_time(event.get("observedTimeUnixNano")),
        logs=[line for line in logs if line],
        context=_read_context(found, item, resource)
        | drop_empty({"logged": _has_exception(found) and logs[0]}),
    ).cut()


def read_attributes(owner: Map) -> dict[str, Any]:
    """Those with a text, number or truth value."""
    found: dict[str, Any] = {}
    for attribute in as_maps(owner.get("attributes"))[:ATTRIBUTES]:
        for kind, value in as_map(attribute.get("value")).items():
            if kind in _SCALARS:
                found[as_text(attribute.get("key"))] = (
                    value if isinstance(value, str) else as_text(value)
                )
    return found


def _has_exception(attributes: Map) -> bool:
    names = ("exception.type", "exception.message", "exception.stacktrace")
    return any(as_text(attributes.get(name)).strip() for name in names)


def _read_body(event: Map, attributes: Map) -> tuple[str, str]:
    """Message and stack trace of a log record, as `follow` reads them in a line of JSON."""
    body = _read_value(event.get("body"), depth=2)
    fields = as_map(body) or {"msg": body}
    texts = {name: _cut_middle(value) for name, value in attributes.items()}
    logged = read_structured(body) if isinstance(body, str) and body.startswith("{") else None
    if logged := logged or read_object({**texts, **fields, "level": "error"}):
        has_frames = any(mark in logged.stack for mark in _READABLE)
        return logged.message, logged.stack if has_frames else ""
    # The values of unknown fields may be personal, but their names tell log statements apart.
    name = as_text(event.get("eventName")) or _first(attributes, "event.name")
    return name or f"log record with {', '.join(sorted(as_map(body))) or 'no message'}", ""


def _read_value(value: object, depth: int) -> Map | str:
    kinds = as_map(value)
    if depth and (pairs := as_maps(as_map(kinds.get("kvlistValue")).get("values"))[:BODY_FIELDS]):
        return {as_text(each.get("key")): _read_value(each.get("value"), depth - 1) for each in pairs}
    text = kinds.get("stringValue")
    return _cut_middle(text).strip() or as_long_text(text)


def _read_context(found: Map, item: Map, resource: Map) -> dict[str, Any]:
    request = {
        "method": _first(found, "http.request.method", "http.method"),
        "route": _first(found, "http.route"),
        "status": _first(found, "http.response.status_code", "http.status_code"),
    }
    own = (
        (name, as_long_text(value)) for name, value in found.items() if not name.startswith(_LEFT_OUT)
    )
    context = {
        "host": _first(resource, "host.name"),
        "request": drop_empty(request),
        "span": as_long_text(item.get("name")).partition("?")[0],
        "trace": as_text(item.get("traceId")),
        "attributes": dict(islice(own, limits.CONTEXT_ITEMS)),
    }
    return drop_empty(context)


def _first(attributes: Map, *names: str) -> str:
    return next(filter(None, (as_text(attributes.get(name)) for name in names)), "")


def _read_level(event: Map) -> int:
    """0 if it has none."""
    number = event.get("severityNumber")
    if isinstance(number, int) and number > 0:
        return number
    name = as_text(number).removeprefix("SEVERITY_NUMBER_")
    if name.isdecimal() and int(name):
        return int(name)
    levels = (
        read_level(each.rstrip("0123456789")) for each in (name, as_text(event.get("severityText")))
    )
    return next((_LEVELS[level] for level in levels if level), 0)


def read_time(nanoseconds: object) -> float | None:
    digits = as_text(nanoseconds)
    return (int(digits) / 1e9 or None) if digits.isdecimal() else None


def _cut_middle(text: object) -> str:
    """Python ends its stack trace with the exception, and other languages begin with it."""
    if not isinstance(text, str):
        return ""
    if len(text) <= limits.STACK_TRACE_CHARS:
        return text
    half = limits.STACK_TRACE_CHARS // 2 - 1
    return text[:half].rpartition("\n")[0] + "\n" + text[-half:].partition("\n")[2]
