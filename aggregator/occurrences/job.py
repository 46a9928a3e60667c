"""The job of an occurrence: the task or route that failed, and the tags and fields that the program gave it.

Each sender has its own places for them. Our library uses `log_fields` and the context, a Sentry SDK uses `extra`, and
OpenTelemetry uses `attributes`. All texts are as hostile as the record.
"""

import json
import zlib
from collections.abc import Iterator, Mapping
from itertools import chain, islice
from typing import Any

from aggregator.occurrences.terms import DEPTH, FIELDS, NOT_ATTACHED, TAG_CHARS, flatten
from aggregator.records.fields import as_map, as_text, drop_empty
from aggregator.records.hangs import is_hang
from aggregator.records.personal import USER_HASH
from aggregator.records.record import ErrorRecord, is_from_node
from aggregator.records.traceback_text import list_context, request_and_task

TASK = "task"
_SPLIT_ITEMS = 8  # A map with at most this many items gets one row for each item.
_OPERATIONS = ("transaction", "span")  # SDKs name a view or a task in these fields.
_SUMMARIZED = {"request": ("method", "route", "status"), TASK: ("name", "id")}  # by `request_and_task`

Row = tuple[str, str]  # a name and a value


def list_job(record: ErrorRecord, personal: Mapping[str, str]) -> list[Row]:
    """The task or route, the tags, the fields, and the request. The list is empty if the record has none of these."""
    if is_from_node(record):
        return []
    names = request_and_task(record)
    for key in _OPERATIONS:
        operation = as_text(record.context.get(key))
        if operation and not any(operation in text for text in names.values()):
            names[key] = operation
    tags = dict(as_map(record.context.get("tags")))
    if TASK in names:
        tags.pop("celery_task_id", None)  # The row of the task has this id.
    values = sorted((*tags.items(), *list_fields(record)), key=lambda pair: pair[0] != TASK)
    rows = chain.from_iterable(_write_rows(str(name), value) for name, value in values)
    request = [(name, text) for name, text in personal.items() if name != USER_HASH]
    return list(dict.fromkeys([*names.items(), *rows, *request]))


def list_fields(record: ErrorRecord) -> list[tuple[str, Any]]:
    """The values that the program has attached, apart from tags. Two sources may use the same name."""
    if is_from_node(record):
        return []
    context = record.context
    extra = {name: value for name, value in as_map(context.get("extra")).items() if name != "sys.argv"}
    celery = as_map(extra.pop("celery-job", None))
    arguments = drop_empty({name: celery.get(name) for name in ("args", "kwargs")})
    further = {
        f"{key}.{name}": value
        for key, summarized in _SUMMARIZED.items()
        for name, value in as_map(context.get(key)).items()
        if name not in summarized
    }
    sources = (record.log_fields, arguments, extra, as_map(context.get("attributes")), further)
    own = [(name, context[name]) for name in _list_own_names(record)]
    return [*((str(name), value) for source in sources for name, value in source.items()), *own]


def list_other_context(record: ErrorRecord) -> dict[str, Any]:
    """The rows of `list_context` that `list_job` lacks. They describe the process and the machine."""
    context = list_context(record)
    if is_from_node(record):
        return context
    maps = [name for name in (*_SUMMARIZED, "tags", "extra", "attributes") if _is_map(record, name)]
    in_job = {*maps, *_OPERATIONS, "transaction_source", "log_fields", *_list_own_names(record)}
    command = drop_empty({"sys.argv": as_map(context.get("extra")).get("sys.argv")})
    return {name: value for name, value in context.items() if name not in in_job} | command


def read_compared_fields(record: ErrorRecord, tags: Mapping[str, str]) -> dict[str, str]:
    """The name of the task and the plain fields, whose values are counted across occurrences as `tags` are."""
    task = as_text(as_map(record.context.get(TASK)).get("name"))
    named = [(TASK, task), *list_fields(record)] if task else list_fields(record)
    plain = chain.from_iterable(flatten(name, value, DEPTH - 1) for name, value in named)
    fields: dict[str, str] = {}
    for name, value in islice((pair for pair in plain if pair[0] not in tags), FIELDS):
        fields.setdefault(_abbreviate(name), _abbreviate(_write_value(value)))
    return fields


def _list_own_names(record: ErrorRecord) -> list[str]:
    """The fields of the context that the program has chosen, and not the library or a reporter."""
    ours = {*NOT_ATTACHED, TASK, "arguments", "notes"}
    if is_hang(record):
        ours |= {"limit", "ended_by"}
    if "exit_status" in record.context:
        ours |= {"exit_status", "seconds", "unit", "result"}
    # In `context={"task": "resize"}`, the program uses one of our names for a field of its own.
    ours -= {name for name in _SUMMARIZED if not _is_map(record, name)}
    return [name for name in record.context if name not in ours]


def _is_map(record: ErrorRecord, name: str) -> bool:
    return isinstance(record.context.get(name), dict)


def _write_rows(name: str, value: object) -> Iterator[Row]:
    if 0 < len(items := as_map(value)) <= _SPLIT_ITEMS:
        for key, item in items.items():
            yield from _write_rows(f"{name}.{key}", item)
    else:
        yield name, _write_value(value)


def _write_value(value: object) -> str:
    if isinstance(value, str) and value:
        return value
    return json.dumps(value, ensure_ascii=False, skipkeys=True, default=repr)


def _abbreviate(text: str) -> str:
    """A checksum replaces the end of a long text, so that two URLs with the same beginning remain two values."""
    if len(text) <= TAG_CHARS:
        return text
    return f"{text[: TAG_CHARS - 9]}…{zlib.crc32(text.encode(errors='replace')):08x}"
