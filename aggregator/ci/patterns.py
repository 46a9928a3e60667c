"""The operator's own patterns for CI logs: a TOML file with one table for each category."""

import tomllib
from collections.abc import Callable
from typing import Annotated

import msgspec

from aggregator.ci.expression import Expression


class Pattern(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    pattern: str  # a regular expression that is searched in each line of the failed step
    category: str = ""  # by default the name of the table
    confidence: Annotated[float, msgspec.Meta(ge=0, le=1)] = 0.9
    advice: str = ""
    fix: bool = True  # whether the failure may get a pull request
    fallback: bool = False  # it ranks below the failures that we recognise


class Matcher(Expression):
    """A pattern in use. `name`: that of its table."""

    def __init__(
        self, pattern: Pattern, name: str = "", cpu_time: Callable[[], float] | None = None
    ) -> None:
        super().__init__(pattern.pattern, cpu_time)
        self.pattern, self.name, self.fallback = pattern, name, pattern.fallback


def read_patterns(text: str) -> tuple[Pattern, ...]:
    """Raises `ValueError` with the place and the reason."""
    return tuple(read_named_patterns(text).values())


def read_named_patterns(text: str) -> dict[str, Pattern]:
    """By the name of the table. Raises `ValueError`."""
    try:
        tables = tomllib.loads(text.removeprefix("\ufeff"))
    except tomllib.TOMLDecodeError as error:
        raise ValueError(f"not valid TOML: {error}; put each pattern in 'single quotes'") from None
    return {name: read_pattern(name, table) for name, table in tables.items()}


def read_pattern(name: str, table: object) -> Pattern:
    """Raises `ValueError`."""
    try:
        found = msgspec.convert(table, Pattern)
        matches_all = Expression(found.pattern).search("")
    except msgspec.ValidationError as error:
        keys = "pattern, and may have category, confidence (0 to 1), advice, fix and fallback"
        raise ValueError(f"[{name}]: {error}; each table has {keys}") from None
    except ValueError as error:
        raise ValueError(f"[{name}]: the pattern is not a regular expression: {error}") from None
    if matches_all:
        raise ValueError(f"[{name}]: the pattern matches an empty line; make it more specific")
    return msgspec.structs.replace(found, category=found.category or name)
