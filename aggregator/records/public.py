"""Decides which parts of a record may leave the fleet: to GitHub, to a coding agent, or through MCP.

SDKs attach whatever they find to an event, such as the arguments of a task, and `erase` reaches neither GitHub nor a
model's provider. So this module lists the fields that may leave, and withholds every other field, including any that
an SDK adds in the future. It reads stored records, so it also covers the samples of earlier releases.

A record that a program has sent to our own socket keeps its context, because the program chose that context.
`aggregator.publishing` then leaves the values out of all that this module selects.

Only Python's SDK distinguishes a route from a path. A route from another SDK is therefore published only if it has a
placeholder, as in `/users/:name`.
"""

import re
from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from aggregator.output.pretty import drop_values
from aggregator.records.breadcrumbs import outline_breadcrumb, outline_span_name
from aggregator.records.dependency_logs import outline_dependency_logs
from aggregator.records.facts import select_machine_facts, select_versions
from aggregator.records.fields import Map, as_map, drop_empty
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame, is_from_node
from aggregator.records.sample import mask_sql_values
from aggregator.redact import REDACTED, hide_quoted_values
from aggregator.redact.call_log import hide_call_log

OWN_LIBRARY = "error-aggregator "  # Its version follows.

# One of these fields of `sender` shows that a record came through the socket or the spool.
_OWN_ENTRANCES = frozenset(("pid", "spooled", "repeated"))

_PLACEHOLDER = re.compile(r"/[^/]{0,100}?[:<{*\[]")  # in a route, such as `/users/:name`
_METHOD = re.compile(r"[A-Z]{3,10}")
_STATUS = re.compile(r"\d{3}")
_TRACE_ID = re.compile(r"[0-9a-fA-F\-]{16,36}")
_VERSION = re.compile(r"[v^~]?\d{1,9}\.[\w.+\-!]{1,64}")


def select_public(record: ErrorRecord, *, everything: bool) -> ErrorRecord:
    """The part of a record that readers outside the fleet may see. `everything`: the setting `filing.variables`."""
    record = mask_sql_values(record)  # Earlier releases stored these values.
    if everything:
        return record
    is_sdk = is_from_sdk(record)
    record = outline_dependency_logs(record)
    logs = map(outline_breadcrumb, record.logs) if is_sdk else record.logs
    logs = _hide_across_lines(list(logs))
    # Quoted values are masked here already, because the rules may not recognise a text that a reader has shortened.
    return ErrorRecord(
        message=hide_quoted_values(record.message),
        messages=list(map(hide_quoted_values, record.messages)),
        type=record.type,
        exceptions=_withhold_variables(record),
        logs=list(map(hide_quoted_values, logs)),
        severity=record.severity,
        service=record.service,
        release=record.release,
        environment=record.environment,
        handled=record.handled,
        ended=record.ended,
        at_least=record.at_least,
        count=record.count,
        time=record.time,
        id=record.id,
        fingerprint=[REDACTED] * len(record.fingerprint) if is_sdk else record.fingerprint,
        context=_select_context(record.context) if is_sdk else record.context,
        machine_facts=select_machine_facts(record.machine_facts),
        package_versions=select_versions(record.package_versions),
    )


def _withhold_variables(record: ErrorRecord) -> list[ExceptionInfo]:
    """The lines around an SDK's frame stay behind, too, because they include constants outside the failing function."""
    is_own = str(record.context.get("library")).startswith(OWN_LIBRARY)

    def withhold(frame: Frame) -> Frame:
        frame = replace(frame, variables={})
        return frame if is_own else replace(frame, snippet=(), snippet_start=0)

    return [replace(each, frames=list(map(withhold, each.frames))) for each in record.exceptions]


def _hide_across_lines(lines: list[str]) -> list[str]:
    """Playwright's call logs and loguru's tracebacks span many lines, so the lines are read together."""
    text = "\n".join(lines)
    return lines if (hidden := hide_call_log(drop_values(text))) == text else hidden.split("\n")


def is_from_sdk(record: ErrorRecord) -> bool:
    """Whether a stored record came from a Sentry SDK or from OpenTelemetry."""
    library = str(record.context.get("library"))
    if library.startswith(("sentry.", OWN_LIBRARY)):
        return not library.startswith(OWN_LIBRARY)
    if is_from_node(record):
        return False
    sender = as_map(record.context.get("sender"))  # The node writes it when it stores a record.
    return bool(sender) and _OWN_ENTRANCES.isdisjoint(sender)


def _select_context(context: Map) -> dict[str, Any]:
    return drop_empty({name: select(context, name) for name, select in PUBLIC_FIELDS.items()})


def _match(pattern: re.Pattern[str], value: object) -> object:
    return value if isinstance(value, str | int) and pattern.fullmatch(str(value)) else None


def _select_text(fields: Map, name: str) -> str:
    value = fields.get(name)
    return value if isinstance(value, str) else ""


def _select_number(context: Map, name: str) -> object:
    value = context.get(name)
    return value if isinstance(value, int | float) else None


def _select_trace_id(context: Map, name: str) -> object:
    return _match(_TRACE_ID, context.get(name))


def _select_tags(context: Map, name: str) -> Map:
    tags = as_map(context.get(name))
    return {tag: value for tag, value in tags.items() if isinstance(value, str | int | float)}


def _select_versions(context: Map, name: str) -> Map:
    versions = as_map(context.get(name))
    return {package: version for package, version in versions.items() if _match(_VERSION, version)}


def _select_transaction(context: Map, name: str) -> str:
    """The name of a route, view or task. An SDK that knows none of these uses the URL, which may name a customer."""
    text = _select_text(context, name)
    if context.get("transaction_source") == "url" or "://" in text:
        return ""
    # Only Python's SDK always says that it has used the URL. From other SDKs, a route must have a placeholder.
    library = _select_text(context, "library")
    is_unmarked = library.startswith("sentry.") and not library.startswith("sentry.python")
    is_path = text.startswith("/") or " /" in text
    return "" if is_unmarked and is_path and not _PLACEHOLDER.search(text) else outline_span_name(text)


def _select_span(context: Map, name: str) -> str:
    return outline_span_name(_select_text(context, name))


def _select_request(context: Map, name: str) -> Map:
    """If a Sentry SDK names no route, the record has the request's path there. The view's name replaces that path."""
    request = as_map(context.get(name))
    route = _select_text(request, "route")
    is_opentelemetry = _select_text(context, "span") or "attributes" in context
    if route and not is_opentelemetry:
        transaction = _select_transaction(context, "transaction")
        route = route if transaction.endswith(route) else transaction
    method, status = _match(_METHOD, request.get("method")), _match(_STATUS, request.get("status"))
    return drop_empty({"method": method, "route": route, "status": status})


def _select_task(context: Map, _name: str) -> Map:
    """Celery's task. It is read from its source, because a custom context replaced `task` in earlier releases."""
    job, tags = as_map(as_map(context.get("extra")).get("celery-job")), as_map(context.get("tags"))
    return drop_empty(
        {"name": _select_text(job, "task_name"), "id": _select_text(tags, "celery_task_id")}
    )


# The context of an SDK's record: each field that may leave the fleet, and the function that checks its shape.
PUBLIC_FIELDS: dict[str, Callable[[Map, str], object]] = {
    "host": _select_text,
    "request": _select_request,
    "task": _select_task,
    "transaction": _select_transaction,
    "span": _select_span,
    "runtime": _select_text,
    "platform": _select_text,  # the operating system
    "browser": _select_text,
    "library": _select_text,  # the SDK
    "packages": _select_versions,
    "trace": _select_trace_id,
    "tags": _select_tags,
    "logged": _select_text,  # the log line of the exception
    "seconds": _select_number,  # the duration of a job that failed
}
