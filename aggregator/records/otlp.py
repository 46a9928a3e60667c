"""The exceptions in a log record or span of OpenTelemetry become records. All maps have the form of OTLP's JSON."""

import re
from collections.abc import Iterator
from itertools import islice
from typing import Any

from aggregator import limits
from aggregator.records.fields import Map, as_long_text, as_map, as_maps, as_text, drop_empty
from aggregator.records.record import ErrorRecord
from aggregator.records.sentry import hash_user

ERROR, FATAL = 17, 21  # the lowest severity numbers of these levels
ATTRIBUTES = 1_000  # that are read; SDKs keep 128
TRACE_LINES = 100

_SCALARS = ("stringValue", "intValue", "doubleValue", "boolValue")
_LEVELS = {
    "TRACE": 1,
    "DEBUG": 5,
    "INFO": 9,
    "WARN": 13,
    "WARNING": 13,
    "FATAL": FATAL,
    "CRITICAL": FATAL,
}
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
    """A log record with an exception, or the events of a span that have one."""
    for event in as_maps(item.get("events")) if "name" in item or "events" in item else [item]:
        found = read_attributes(event)
        if any(
            as_text(found.get(f"exception.{name}")).strip() for name in ("type", "message", "stacktrace")
        ):
            yield event


def read_exception(event: Map, item: Map, resource: Map, salt: bytes = b"") -> ErrorRecord:
    """The record of an event that `find_events` found in `item`. `resource`: its attributes."""
    found = {**read_attributes(item), **read_attributes(event)}
    level, service = _read_level(event), as_text(resource.get("service.name"))
    stack_trace = _SDK_FRAME.sub("", _cut_middle(found.get("exception.stacktrace")))
    logs = [as_long_text(as_map(event.get("body")).get("stringValue"), limits.LOG_LINE_CHARS)]
    if not any(mark in stack_trace for mark in _READABLE):  # people can still read it
        logs += stack_trace.splitlines()[:TRACE_LINES]
    user = {"id": found.get("user.id") or found.get("enduser.id"), "email": found.get("user.email")}
    return ErrorRecord(
        message=as_long_text(found.get("exception.message")),
        type=as_text(found.get("exception.type")) or "Error",
        stack_trace=stack_trace,
        severity="low" if level < ERROR else None,
        ended=level >= FATAL,
        service="" if service.startswith("unknown_service") else service,
        release=as_text(resource.get("service.version")),
        environment=_first(resource, "deployment.environment.name", "deployment.environment"),
        user=hash_user(user, salt),
        time=_read_time(event.get("timeUnixNano")) or _read_time(event.get("observedTimeUnixNano")),
        logs=[line for line in logs if line],
        context=_read_context(found, item, resource),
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
    number = event.get("severityNumber")
    if isinstance(number, int) and number > 0:
        return number
    name = as_text(number or event.get("severityText")).upper()
    return _LEVELS.get(name.removeprefix("SEVERITY_NUMBER_").rstrip("234"), ERROR)


def _read_time(nanoseconds: object) -> float | None:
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
