"""Takes the plain fields of a log call and the arguments of a task, so that a search finds an id among them.

It reads only strings, numbers, UUIDs, paths and dates. The text of any other object may be costly, or may hold a whole
customer.
"""

from __future__ import annotations

import contextlib
import logging
from itertools import islice

from aggregator.base import limits
from aggregator.client.capture import FIELD_CHARS, is_plain

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping
    from typing import Any

DEPTH = 3  # levels of lists and maps
ITEMS = 100  # In all, only so many are examined.
# Each log record has these. Formatters and logging libraries add the others.
USUAL = frozenset(vars(logging.makeLogRecord({}))) | {
    *("message", "asctime", "color_message", "positional_args", "_from_structlog", "_logger", "_name")
}


def read_log_fields(sources: Iterable[Mapping[str, Any]]) -> dict[str, str]:
    """The first plain values in these maps. An item of a list or map gets a name such as `args.0`."""
    fields: dict[str, str] = {}
    with contextlib.suppress(Exception):  # Another thread may change a map.
        for source in sources:
            usual = USUAL if "levelno" in source else ("exc_info", "stack_info", "positional_args")
            given = {name: value for name, value in source.items() if name not in usual}
            for name, value in islice(_flatten("", given, DEPTH), ITEMS):
                if len(fields) < limits.LOG_FIELDS and (text := _show(value)):
                    fields.setdefault(name, text)
    return fields


def _flatten(name: str, value: Any, depth: int) -> Iterator[tuple[str, Any]]:
    if type(value) not in (dict, list, tuple) or depth < 0:
        yield name[1:], value
        return
    items: Any = value.items() if hasattr(value, "items") else enumerate(value)
    for key, item in islice(items, limits.LOG_FIELDS):
        if type(key) in (str, int):
            yield from _flatten(f"{name}.{key}", item, depth - 1)


def _show(value: Any) -> str:
    kind: Any = type(value)  # pyright: ignore[reportUnknownVariableType] - `isinstance` would wake a lazy object
    if issubclass(kind, str):
        text = str.__str__(value)
    elif is_plain(kind) or (kind is int and abs(value) < 2**128):
        text = str(value)
    else:
        return ""
    return text if len(text) <= FIELD_CHARS and "\n" not in text else ""
