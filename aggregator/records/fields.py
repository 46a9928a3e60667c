"""Reads the fields of an event that an SDK sent. A value of an unexpected type counts as missing."""

from collections.abc import Mapping
from typing import Any, cast

from aggregator.base import limits

Map = Mapping[str, Any]


def as_map(value: Any) -> Map:
    return cast("Map", value) if isinstance(value, dict) else {}


def drop_empty(fields: Map) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value}


def as_list(value: Any) -> list[Any]:
    return cast("list[Any]", value) if isinstance(value, list) else []


def as_text(value: Any) -> str:
    """A name. Some SDKs send numbers."""
    if isinstance(value, str):
        return value[: limits.NAME_CHARS]
    return str(value) if isinstance(value, (int, float)) and abs(value) < limits.INTEGER else ""


def as_long_text(value: Any, most: int = limits.MESSAGE_CHARS) -> str:
    """A text that may contain secrets. It is cut between words, because nobody recognises half a secret."""
    text = value if isinstance(value, str) else as_text(value)
    if len(text) <= most:
        return text
    return f"{' '.join(text[: most - 2].rsplit(None, 1)[:-1])} …"


def as_maps(value: Any) -> list[Map]:
    """The maps in a list, which some SDKs put into another map: `{"values": […]}`."""
    return [
        as_map(item) for item in as_list(as_map(value).get("values", value)) if isinstance(item, dict)
    ]


def tags_of(event: Map) -> Map:
    """Some SDKs send a list of pairs."""
    tags = event.get("tags")
    pairs = [pair for pair in map(as_list, as_list(tags)[: limits.CONTEXT_ITEMS]) if len(pair) == 2]
    return {as_text(name): value for name, value in pairs} if pairs else as_map(tags)
