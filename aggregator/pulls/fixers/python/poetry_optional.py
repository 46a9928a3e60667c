"""Poetry lists an optional package among the others, with a mark. Its extras name it a second time."""

import re
from collections.abc import Collection
from itertools import islice
from typing import Any

import msgspec

from aggregator.pulls.fixers.python.manifest import Unreadable, dig, normalize, read_toml

_MARK = r"optional *= *true"
MOST_PLACES = 200  # that one edit tries; each try parses the file


def find_optional(names: Collection[str], text: str) -> str:
    """The key of the package in a pyproject.toml, if it is optional. Raises `Unreadable`."""
    listed: dict[str, object] = dig(read_toml(text), "tool", "poetry", "dependencies") or {}
    return next((key for key in listed if normalize(key) in names and dig(listed[key], "optional")), "")


def read_poetry_extras(document: object) -> dict[str, list[str]]:
    """Raises `Unreadable`."""
    try:
        return msgspec.convert(dig(document, "tool", "poetry", "extras") or {}, dict[str, list[str]])
    except msgspec.ValidationError as error:
        raise Unreadable(f"tool.poetry.extras: {error}") from None


def make_required(key: str, text: str) -> str | None:
    """None: there is no safe way. An extra that still named the package would keep it optional in the wheel."""
    expected = read_toml(text)
    poetry = expected["tool"]["poetry"]
    del poetry["dependencies"][key]["optional"]
    edited = _remove(_MARK, text, expected)
    for extra, names in read_poetry_extras(expected).items():
        for name in [each for each in names if normalize(each) == normalize(key)]:
            poetry["extras"][extra].remove(name)
            edited = edited and _remove(rf"[\"']{re.escape(name)}[\"']", edited, expected)
    return edited


def _remove(item: str, text: str, expected: dict[str, Any]) -> str | None:
    """Remove an item, with its line or its comma, from the one place that gives the expected document."""
    forms = rf"(?m)^[ \t]*{item},? *\r?\n|, *{item}|{item} *,? *"
    for found in islice(re.finditer(forms, text), MOST_PLACES):
        candidate = text[: found.start()] + text[found.end() :]
        try:
            if read_toml(candidate) == expected:
                return candidate
        except Unreadable:
            continue
    return None
