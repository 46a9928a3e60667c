"""Reads the file with the operator's patterns for CI logs."""

import sys
import time
from collections.abc import Iterable
from pathlib import Path

from aggregator.base.text import escape_controls
from aggregator.ci.logs.patterns import Matcher, Pattern, read_named_patterns
from node.config.load import ConfigError, Loaded
from node.config.small_file import read_small_file

SIMPLIFY = "simplify it; a repeat inside a repeat, as in (a+)+, is the usual cause"


def find_patterns_file(loaded: Loaded) -> Path | None:
    """A relative path begins at the configuration file."""
    name = loaded.config.ci.patterns
    return (loaded.path.parent if loaded.path else Path()) / Path(name).expanduser() if name else None


def load_patterns(path: Path | None) -> tuple[Pattern, ...]:
    """Raises `ConfigError`."""
    return tuple(_load_named(path).values())


def load_matchers(path: Path | None, earlier: Iterable[Matcher] = ()) -> list[Matcher]:
    """One of `earlier` is kept until its table changes, so it stays disabled. Raises `ConfigError`."""
    kept = {(each.name, each.pattern): each for each in earlier}
    return [
        kept.get((name, pattern)) or Matcher(pattern, name, time.thread_time)
        for name, pattern in _load_named(path).items()
    ]


def describe_disabled(matchers: Iterable[Matcher]) -> list[str]:
    return [
        f"the CI pattern [{each.name}] is disabled: {each.why_disabled}"
        for each in matchers
        if each.why_disabled
    ]


def _load_named(path: Path | None) -> dict[str, Pattern]:
    text = read_small_file(path) if path else ""
    try:
        return read_named_patterns(text)
    except ValueError as error:
        raise ConfigError(f"{path}: {error}") from None


def warn_of_disabled(matchers: list[Matcher]) -> None:
    for problem in describe_disabled(matchers):
        print(f"warning: {escape_controls(problem)}\n  {SIMPLIFY}", file=sys.stderr)
