"""The operator's own patterns for CI logs: a TOML file with one table for each category."""

import json
import re
import shlex
import tomllib
from collections.abc import Callable
from typing import Annotated, Any, cast

import msgspec

from aggregator.ci.logs.expression import Expression

EXAMPLES = {"command": '["make", "generate"]', "check": '["make", "check-generated"]'}
SHELL_WORDS = frozenset({"&&", "||", "|", ">", ">>", "2>&1"})
SHELL_CHARS = frozenset("&|;<>$*`\n")


class Pattern(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    pattern: str  # a regular expression that is searched in each line of the failed step
    category: str = ""  # by default the name of the table
    confidence: Annotated[float, msgspec.Meta(ge=0, le=1)] = 0.9
    advice: str = ""
    fix: bool = True  # whether the failure may get a pull request
    fallback: bool = False  # it ranks below the failures that we recognise
    command: tuple[str, ...] = ()  # repairs the failure, in the sandbox
    check: tuple[str, ...] = ()  # fails without the changes of `command`, and passes with them
    programs: bool = False  # it also applies to the errors of programs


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
        tables = tomllib.loads(text)
    except (tomllib.TOMLDecodeError, RecursionError) as error:
        raise ValueError(f"not valid TOML: {error}; {_advise(text, str(error))}") from None
    return {name: read_pattern(name, table) for name, table in tables.items()}


def _advise(text: str, error: str) -> str:
    place = re.search(r"\(at line (\d+), column \d+\)$", error)
    line = text.split("\n")[int(place[1]) - 1 if place else -1]
    if line.rstrip("\r").expandtabs().isprintable():
        return "put each pattern in 'single quotes'"
    return "the line has an invisible character, such as a no-break space: type it again"


def read_pattern(name: str, table: object) -> Pattern:
    """Raises `ValueError`."""
    if isinstance(table, dict) and (why := _why_no_fixer(cast("dict[str, Any]", table))):
        raise ValueError(f"[{name}]: {why}")
    try:
        found = msgspec.convert(table, Pattern)
        matches_all = Expression(found.pattern).search("")
    except msgspec.ValidationError as error:
        keys = "pattern, and may have category, confidence (0 to 1), advice, fix, fallback, programs, command and check"
        raise ValueError(f"[{name}]: {error}; each table has {keys}") from None
    except ValueError as error:
        raise ValueError(f"[{name}]: the pattern is not a regular expression: {error}") from None
    if matches_all:
        raise ValueError(f"[{name}]: the pattern matches an empty line; make it more specific")
    return msgspec.structs.replace(found, category=found.category or name)


def _why_no_fixer(table: dict[str, Any]) -> str:
    """The mistake in `command` and `check`; empty if there is none."""
    for key in EXAMPLES:
        if key in table and (why := _why_no_arguments(key, table[key])):
            return why
    if "command" in table and "check" not in table:
        return f"a command needs a check that fails before it and passes after it, such as check = {EXAMPLES['check']}"
    if "check" in table and "command" not in table:
        return f"a check needs the command that makes it pass; add one, such as command = {EXAMPLES['command']}"
    return ""


def _why_no_arguments(key: str, value: object) -> str:
    if isinstance(value, str) and value.strip():
        return f"{key} must be a list of arguments, not a string; write {key} = {_as_list(value)}"
    try:
        words = msgspec.convert(value, list[str])
    except msgspec.ValidationError:
        words = []
    if not words or not words[0].strip():
        return f"{key} must be a list of strings that begins with a program, such as {EXAMPLES[key]}"
    if any("\0" in each for each in words):
        return f"{key} contains a null character; remove it"
    first, *others = words[0].split()
    if (others and "/" not in first) or "=" in first or not SHELL_WORDS.isdisjoint(words):
        rest = (each if each in SHELL_WORDS else shlex.quote(each) for each in words[1:])
        return f"no shell reads {key}; write {key} = {_as_list(' '.join([words[0], *rest]))}"
    return ""


def _as_list(line: str) -> str:
    """A line for a shell as a list in TOML."""
    needs_shell = not SHELL_CHARS.isdisjoint(line) or "=" in line.split()[0]
    try:
        words = [] if needs_shell else shlex.split(line)
    except ValueError:  # a quote is not closed
        words = []
    return json.dumps(words or ["sh", "-ec", line], ensure_ascii=False)
