"""A record as text: its exceptions in the form and order of their language, its web request and its job.

The text is as hostile as the record. Redact and escape it before you show it.
"""

from typing import Any, cast

from aggregator.records.facts import list_facts
from aggregator.records.hangs import describe_other_stacks, without_other_stacks
from aggregator.records.languages import PYTHON, language_of
from aggregator.records.record import ErrorRecord, Frame
from aggregator.records.trace_forms import FORMS, read_thrown


def trace(record: ErrorRecord) -> str:
    """The whole stack trace, or an empty text if the record has no exceptions."""
    if not record.exceptions:
        return ""
    text = "\n".join(FORMS[language_of(record)].lines(read_thrown(record)))
    others = describe_other_stacks(record)
    return f"{text}\n\nOther threads and tasks (innermost frames):\n{others}" if others else text


def request_and_task(record: ErrorRecord) -> dict[str, str]:
    """The web request and the background job that failed: `GET /orders/<id> → 500` and `send_invoice (7f3a)`."""
    method, route, status = _read(record.context.get("request"), "method", "route", "status")
    name, number = _read(record.context.get("task"), "name", "id")
    texts = {
        "request": f"{method} {route}".strip() + (f" → {status}" if status else ""),
        "task": f"{name} ({number})".strip() if number else name,
    }
    return {name: text for name, text in texts.items() if text}


def list_context(record: ErrorRecord) -> dict[str, Any]:
    """The context as people read it, with the fields of the log call and the facts about machine and packages."""
    fields = {"log_fields": record.log_fields} if record.log_fields else {}
    return without_other_stacks(record) | request_and_task(record) | fields | list_facts(record)


def _read(value: object, *names: str) -> list[str]:
    """These items of a map as text; empty texts for those that are missing."""
    items = cast("dict[Any, Any]", value) if isinstance(value, dict) else {}
    return [str(items.get(name) or "") for name in names]


def describe_frame(frame: Frame, language: str = PYTHON) -> str:
    """Go and Rust take two lines."""
    return FORMS[language].frame(frame)
