"""Shows the context of an error as a short table, with one row for each field."""

import json
from collections.abc import Iterator, Mapping
from itertools import islice
from typing import Any, cast

from aggregator.base import limits
from aggregator.base.text import code_span, plural, truncate
from aggregator.records.facts import PackageVersions
from aggregator.redact import redact_strictly

_HEADER = "| Name | Value |\n|---|---|"
_VALUES = 20  # in one row
_VALUE_BYTES = 400
_NAME_BYTES = 80
# Redaction reads more than the table shows, so that it recognises a secret that the cut divides.
_READ_CHARS = 2_000


def write_table(fields: Mapping[str, Any], budget: int) -> str:
    """The table, in at most `budget` bytes. It is empty if there are no fields."""
    rows, room = list[str](), budget - 100  # The header and the last sentence need the rest.
    for name, value in islice(fields.items(), limits.CONTEXT_ITEMS):
        row = _write_row(name, value)
        room -= len(row.encode()) + 1
        if room < 0:
            break
        rows.append(row)
    more = len(fields) - len(rows)
    note = [f"\nThe table leaves out {plural(more, 'field')}."] if more else []
    return "\n".join([_HEADER, *rows, *note]) if fields else ""


def _write_row(name: str, value: Any) -> str:
    values = list(_flatten(value))
    if isinstance(value, PackageVersions):
        texts = [": ".join(map(redact_strictly, pair)) for pair in islice(value.items(), _VALUES)]
    else:
        texts = [_redact(name, each) for each in values[:_VALUES]]
    cells = [_code(text, _VALUE_BYTES) for text in texts]
    cells += [f"and {len(values) - _VALUES:,} more"] if values[_VALUES:] else []
    return f"| {_code(redact_strictly(name[:_READ_CHARS]), _NAME_BYTES)} | {', '.join(filter(None, cells))} |"


def _flatten(value: Any, path: str = "") -> Iterator[str]:
    """`{"db": {"port": 5432}, "ids": [1, 2]}` gives `db.port: 5432`, `ids: 1` and `ids: 2`."""
    if isinstance(value, dict):
        for name, each in cast("dict[Any, Any]", value).items():
            yield from _flatten(each, f"{path}.{name}" if path else str(name))
    elif isinstance(value, list | tuple):
        for each in cast("list[Any]", value):
            yield from _flatten(each, path)
    else:
        yield f"{path}: {plain(value)}" if path else plain(value)


def plain(value: Any) -> str:
    """A value of the context as text: strings as they are, the rest as JSON."""
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, default=repr)


def _redact(name: str, value: str) -> str:
    """Some secrets are recognised only after the name of their field."""
    line = redact_strictly(f"{name[:_NAME_BYTES]}: {value[:_READ_CHARS]}")
    return line.removeprefix(f"{name[:_NAME_BYTES]}: ")


def _code(text: str, size: int) -> str:
    """A bar would end the cell, even inside code."""
    span = code_span(truncate(text, size)).replace("|", "\\|")
    return "" if span == "``" else span
