"""A record as text: its exceptions in the form and order of Python's own tracebacks, its web request and its job.

The text is as hostile as the record. Redact and escape it before you show it.
"""

from collections.abc import Iterator
from typing import Any, cast

from aggregator.output.raised import CAUSE, CONTEXT
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame


def trace(record: ErrorRecord) -> str:
    """The whole traceback, or an empty text if the record has no exceptions."""
    return "\n".join(_lines(record, 0)) if record.exceptions else ""


def request_and_task(record: ErrorRecord) -> dict[str, str]:
    """The web request and the background job that failed: `GET /orders/<id> → 500` and `send_invoice (7f3a)`."""
    method, route, status = _read(record.context.get("request"), "method", "route", "status")
    name, number = _read(record.context.get("task"), "name", "id")
    texts = {
        "request": f"{method} {route}".strip() + (f" → {status}" if status else ""),
        "task": f"{name} ({number})".strip() if number else name,
    }
    return {name: text for name, text in texts.items() if text}


def _read(value: object, *names: str) -> list[str]:
    """These items of a map as text; empty texts for those that are missing."""
    items = cast("dict[Any, Any]", value) if isinstance(value, dict) else {}
    return [str(items.get(name) or "") for name in names]


def _lines(record: ErrorRecord, index: int) -> Iterator[str]:
    """The causes of the exception at `index`, the exception, and its members."""
    exceptions = record.exceptions
    children = [i for i, exception in enumerate(exceptions) if i > index and exception.parent == index]
    members = [i for i in children if exceptions[i].link == "member"]
    for child in children:
        if child not in members:
            yield from _lines(record, child)
            yield from ("", CAUSE if exceptions[child].link == "cause" else CONTEXT, "")
    yield from _exception(exceptions[index], record.message_of(index))
    for number, member in enumerate(members, 1):
        yield f"  +---------------- {number} ----------------"
        for line in _lines(record, member):
            yield f"  | {line}"


def _exception(exception: ExceptionInfo, message: str) -> Iterator[str]:
    if exception.frames:
        yield "Traceback (most recent call last):"
    for frame in exception.frames:
        yield f"  {describe_frame(frame)}"
        if frame.source.strip():
            yield f"    {frame.source.strip()}"
        for name, value in frame.variables.items():
            yield f"      {name} = {value}"
    # The type may name its module itself. As the module, .NET sends the full name of an assembly.
    is_complete = exception.type.startswith((f"{exception.module}.", f"{exception.module}::", "System."))
    is_complete = is_complete or exception.module in ("", "builtins") or "," in exception.module
    name = exception.type if is_complete else f"{exception.module}.{exception.type}"
    yield f"{name}: {message}" if message else name


def describe_frame(frame: Frame) -> str:
    """Other languages may leave out the file or the function."""
    place = f'File "{frame.file}", line {frame.line}' if frame.file else frame.module
    return f"{place}, in {frame.function}".removeprefix(", ") if frame.function else place
