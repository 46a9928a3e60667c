"""Finds all regular expressions of a package, and generates hostile texts for each from its own pieces."""

import functools
import importlib
import pkgutil
import random
import re
from collections.abc import Iterator
from typing import Any, cast

_parser: Any = importlib.import_module("re._parser")  # the only way to see the parts of an expression
SEEDS = 3  # examples of matching text
_CATEGORIES = {
    "WORD": "a",
    "DIGIT": "1",
    "SPACE": " ",
    "NOT_SPACE": "a",
    "NOT_WORD": "-",
    "NOT_DIGIT": "a",
}


def modules_of(*names: str) -> list[str]:
    """The modules `names`, and all modules within packages."""
    found = list(names)
    for name in names:
        paths = getattr(importlib.import_module(name), "__path__", [])
        found += [f"{name}.{module.name}" for module in pkgutil.iter_modules(paths)]
    return found


def expressions_of(module: str) -> dict[str, re.Pattern[str]]:
    """Every expression in a variable of `module`, also within containers, by the name of the variable."""
    variables = vars(importlib.import_module(module))
    return {
        f"{module}.{name} {number}": pattern
        for name, value in list(variables.items())
        if not name.startswith("__")
        for number, pattern in enumerate(_held(value))
    }


def _held(value: Any) -> Iterator[re.Pattern[str]]:
    if isinstance(value, re.Pattern):
        yield cast("re.Pattern[str]", value)
    elif isinstance(value, functools._lru_cache_wrapper):  # pyright: ignore[reportPrivateUsage]
        if value.__wrapped__.__qualname__.startswith(("lazy_pattern.", "<lambda>")):
            yield from _held(value())
    elif isinstance(value, dict):
        yield from _held([*cast("dict[Any, Any]", value).values()])
    elif isinstance(value, (list, tuple)):
        for item in cast("list[Any]", value):
            yield from _held(item)
    elif type(value).__module__.startswith("aggregator.") and not isinstance(value, type):
        yield from _held(getattr(value, "__dict__", {}))


def hostile_texts(pattern: re.Pattern[str], size: int) -> Iterator[str]:
    """Texts of about `size` characters: the beginning of a match for `pattern`, then a repeated piece of it."""
    pieces: dict[tuple[str, str], None] = {}
    for seed in range(SEEDS):
        chance = random.Random(seed)
        example = _Example(chance).of(pattern)
        for end in {1, 2, len(example) // 2, len(example) - 1, len(example)} & {
            *range(1, len(example) + 1)
        }:
            pieces[("", example[:end])] = None
            pieces[(example[:end], example[end - 1])] = None
            pieces[("", example[end - 1 :])] = None
        for _ in range(4):
            start, end = sorted((chance.randint(0, len(example)), chance.randint(0, len(example))))
            if start < end:
                pieces[(example[:start], example[start:end])] = None
    for head, piece in pieces:
        yield head + piece * (size // len(piece))


def possessive_groups(pattern: re.Pattern[str]) -> int:
    """The number of possessive repetitions in `pattern` that repeat more than one character, as in `(?:ab?c)*+`."""
    return _possessive_groups(_parser.parse(pattern.pattern, pattern.flags))


def _possessive_groups(part: Any) -> int:
    if isinstance(part, _parser.SubPattern):
        part = part.data
    if not isinstance(part, (list, tuple)):
        return 0
    items = cast("list[Any]", part)
    found = sum(map(_possessive_groups, items))
    if len(items) == 2 and str(items[0]) == "POSSESSIVE_REPEAT":
        inner = [str(kind) for kind, _ in items[1][2]]
        found += inner not in (["LITERAL"], ["NOT_LITERAL"], ["IN"], ["ANY"])
    return found


class _Example:
    """Writes a text that matches an expression, without its lookarounds."""

    def __init__(self, chance: random.Random) -> None:
        self._chance = chance
        self._groups: dict[int, str] = {}

    def of(self, pattern: re.Pattern[str]) -> str:
        return self._all(_parser.parse(pattern.pattern, pattern.flags))

    def _all(self, items: Any) -> str:
        return "".join(self._one(str(kind), value) for kind, value in items)

    def _one(self, kind: str, value: Any) -> str:
        match kind:
            case "LITERAL":
                return chr(value)
            case "NOT_LITERAL":
                return "a" if value != ord("a") else "b"
            case "IN":
                return self._character(value)
            case "BRANCH":
                return self._all(self._chance.choice(value[1]))
            case "SUBPATTERN":
                text = self._all(value[3])
                self._groups[value[0] or 0] = text
                return text
            case "MAX_REPEAT" | "MIN_REPEAT" | "POSSESSIVE_REPEAT":
                least, most, inner = value
                times = min(int(most), max(int(least), self._chance.randint(0, 2)), 40)
                return "".join(self._all(inner) for _ in range(times))
            case "ATOMIC_GROUP":
                return self._all(value)
            case "GROUPREF":
                return self._groups.get(value, "")
            case "GROUPREF_EXISTS":
                return self._all(value[1])
            case "ANY":
                return "a"
            case _:  # ASSERT, ASSERT_NOT and AT match no text
                return ""

    def _character(self, items: list[tuple[Any, Any]]) -> str:
        if str(items[0][0]) == "NEGATE":
            taken = {self._member(kind, value) for kind, value in items[1:]}
            return next(c for c in self._chance.sample("aA1 .-/_@=x\\~", 13) if c not in taken)
        return self._member(*self._chance.choice(items))

    def _member(self, kind: Any, value: Any) -> str:
        match str(kind):
            case "LITERAL":
                return chr(value)
            case "RANGE":
                return chr(self._chance.choice(value))
            case _:
                return _CATEGORIES[str(value).removeprefix("CATEGORY_")]
