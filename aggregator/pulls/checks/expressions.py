"""The expressions and the matrix of a workflow, as far as the file itself gives their values."""

import re
from collections.abc import Callable, Mapping
from itertools import islice, product
from typing import Any

from aggregator.ci.workflows import as_list, as_map

Values = Mapping[str, str]  # by dotted names in lower case, such as `matrix.os`

UNKNOWN = "\0"  # stands for a value that only GitHub has, such as a secret
ROWS = 256  # GitHub's limit for a matrix
_CHARS, _TOKENS = 16_384, 100
_EXPRESSION = re.compile(r"\$\{\{(.{0,1000}?)\}\}", re.DOTALL)
_TOKEN = re.compile(r"'(?:[^']|'')*'|[\w.-]+|[=!]=|&&|\|\||\S")
_FALSE = ("", "false", "0", "null")
_LEVELS = (("||",), ("&&",), ("==", "!="))
_STATUS = {"always": "true", "success": "true", "failure": "false", "cancelled": "false"}
_COMPARISONS: dict[str, Callable[[str, str], bool]] = {
    "==": str.__eq__,
    "!=": str.__ne__,
    "contains": str.__contains__,
    "startswith": str.startswith,
    "endswith": str.endswith,
}


def expand(text: object, values: Values) -> str:
    """The text with the value or `UNKNOWN` in place of each expression."""
    written = str(text)
    expanded = _EXPRESSION.sub(lambda found: _evaluate(found[1], values), written[:_CHARS])
    return expanded.replace("${{", UNKNOWN) if max(len(written), len(expanded)) <= _CHARS else UNKNOWN


def may_run(step: Mapping[str, Any], values: Values) -> bool:
    """False if its `if` is certainly false."""
    condition = str(step.get("if", "true")).strip().removeprefix("${{").removesuffix("}}")
    return _evaluate(condition, values) not in _FALSE


def list_rows(job: Mapping[str, Any]) -> list[dict[str, str]]:
    """The values of each run of a job."""
    matrix = as_map(job.get("strategy")).get("matrix", {})
    if isinstance(matrix, str):
        return [{"matrix": UNKNOWN}]
    axes = {name: as_list(value) or [UNKNOWN] for name, value in as_map(matrix).items()}
    included, excluded = (
        [as_map(each) for each in axes.pop(name, [])[:ROWS] if as_map(each)]
        for name in ("include", "exclude")
    )
    rows = [dict(zip(axes, each, strict=True)) for each in islice(product(*axes.values()), ROWS) if each]
    rows = [row for row in rows if not any(each.items() <= row.items() for each in excluded)]
    added = list[dict[str, Any]]()
    for entry in included:
        fitting = [row for row in rows if all(row[name] == entry[name] for name in entry.keys() & axes)]
        for row in fitting:
            row.update(entry)
        added += [] if fitting else [entry]
    return [flatten("matrix", row) for row in rows + added] or [{}]


def flatten(name: str, value: object) -> dict[str, str]:
    if isinstance(value, str):
        return {name.lower(): UNKNOWN if "${{" in value else value}
    if listed := as_list(value):
        return {f"{name.lower()}.{index}": str(each) for index, each in enumerate(listed)}
    parts = (flatten(f"{name}.{key}", each) for key, each in as_map(value).items())
    return {key: text for part in parts for key, text in part.items()}


def _evaluate(expression: str, values: Values) -> str:
    tokens: list[str] = _TOKEN.findall(re.sub(r"\['?([\w-]+)'?\]", r".\1", expression[:_CHARS]))

    def read(level: int = 0) -> str:
        if level == len(_LEVELS):
            return read_operand(tokens.pop(0))
        value = read(level + 1)
        while tokens and tokens[0] in _LEVELS[level]:
            value = _apply(tokens.pop(0), value, read(level + 1))
        return value

    def read_arguments() -> list[str]:
        arguments = [] if tokens[0] == ")" else [read()]
        while tokens.pop(0) == ",":
            arguments.append(read())
        return arguments

    def read_operand(token: str) -> str:
        name = token.lower()
        if token == "!":  # noqa: S105
            value = read_operand(tokens.pop(0))
            return UNKNOWN if UNKNOWN in value else str(value in _FALSE).lower()
        if name == "(":
            return read_arguments()[0]
        if tokens[:1] == ["("]:
            del tokens[0]
            return _apply(name, *read_arguments())
        if name[0] == "'":
            return token[1:-1].replace("''", "'")
        if name[0].isdigit() or name in ("true", "false"):
            return name
        return values.get(name, values.get("matrix", "") if name.startswith("matrix.") else UNKNOWN)

    try:
        value = read() if len(tokens) <= _TOKENS else UNKNOWN
    except IndexError:
        return UNKNOWN
    return UNKNOWN if tokens else value


def _apply(name: str, first: str = "", *rest: str) -> str:
    second = rest[0] if rest else ""
    if name == "||":
        return second if first in _FALSE else first
    if name == "&&":
        return first if first in _FALSE or (UNKNOWN in first and second not in _FALSE) else second
    if UNKNOWN in first + second:
        return UNKNOWN
    if name == "format" and len(first) * len(second) <= _CHARS and len(rest) == 1:
        return first.replace("{0}", second)
    if name in _COMPARISONS:
        return str(_COMPARISONS[name](first.lower(), second.lower())).lower()
    return _STATUS.get(name, UNKNOWN)
