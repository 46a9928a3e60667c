"""Writes an exception that a JSON line has as an object in the form that its language prints.

The readers of stack traces then give both the same name. Only types, messages and places are taken, never variables.

The names can still differ if the logger omits source lines or causes.
"""

from typing import Any, cast

from aggregator.base import limits
from aggregator.output.raised import CAUSE, CONTEXT

Object = dict[str, Any]

DEPTH = 4  # of groups within groups

_KEYS = (
    "exception",
    "err",
    "error",
    "thrown",
    "throwable",
    "context.exception",
    "exc_info",
    "stacktrace",
    "stack",
)
_TYPE = ("exc_type", "type", "name", "class", "className", "exceptionType", "kind")
_MESSAGE = ("exc_value", "message", "value")
_STACK = (
    "stack",
    "stack_trace",
    "stacktrace",
    "stackTrace",
    "traceback",
    "extendedStackTrace",
    "stepArray",
    "frames",
)
_HEADER = "Traceback (most recent call last):"


def render_exception(fields: Object, printed: str) -> str:
    """Empty if the fields have no exception with frames, or if `printed`, the text in one of them, is complete."""
    if printed:
        # The Elastic Common Schema for Python has only the frames in that text.
        if printed.startswith('File "') and printed.rpartition("\n")[2].startswith(("  ", 'File "')):
            head = _write_head({key: fields.get(f"error.{key}") for key in ("type", "message")})
            return f"{_HEADER}\n  {printed}\n{head}" if head else ""
        return ""
    for key in _KEYS:
        if key in fields and (lines := _render(fields[key])):
            return "\n".join(lines)
    return ""


def describe_exception(fields: Object) -> str:
    """Type and message of an exception without frames."""
    for key in _KEYS:
        if key in fields and (found := _list_objects(fields[key])) and _get_text(found[0], *_MESSAGE):
            return _write_head(found[0])
    return ""


def _render(value: object) -> list[str]:
    chain = _list_objects(value)
    if not chain:
        return _list_lines(value)
    error = chain[0]
    stack = _get(error, *_STACK)
    if isinstance(stack, str):
        return [_write_head(error), stack] if stack.lstrip().startswith("at ") else [stack]
    if frames := _list_objects(stack):
        return _render_python(chain, DEPTH) if "lineno" in frames[0] else _render_java(error)
    return _render_php(error) if "class" in error and "file" in error else _list_lines(stack)


def _render_python(chain: list[Object], depth: int) -> list[str]:
    """structlog lists an exception before its cause."""
    lines: list[str] = []
    for error in reversed(chain[: limits.EXCEPTIONS]):
        own = [_HEADER]
        for frame in _list_objects(_get(error, *_STACK)):
            if file := _get_text(frame, "filename"):  # a note about skipped frames has none
                function, source = _get_text(frame, "name", "function"), frame.get("line")
                own.append(f'  File "{file}", line {_get_text(frame, "lineno") or 0}, in {function}')
                own += [f"    {source.strip()}"] if source and isinstance(source, str) else []
        own += [*_write_head(error).split("\n"), *_list_lines(error.get("exc_notes"))]
        members = _as_list(error.get("exceptions"))[: limits.EXCEPTIONS] if depth else []
        lines += _render_group(own, members, depth) if members else own
        lines += ["", CAUSE if error.get("is_cause") else CONTEXT, ""]
    return lines[:-3]


def _render_group(own: list[str], members: list[Any], depth: int) -> list[str]:
    corner = "+" if depth == DEPTH else "|"
    lines = [f"  {corner} Exception Group {_HEADER}", *(f"  | {line}" for line in own[1:])]
    for number, member in enumerate(members, 1):
        lines.append(f"  {'+-' if number == 1 else '  '}+---------------- {number} ----------------")
        for line in _render_python(_list_objects(member), depth - 1):
            has_margin = line.startswith("  ") and line.lstrip().startswith(("| ", "+-"))
            lines.append(f"  {line}" if has_margin else f"    | {line}")
    return [*lines, "    +------------------------------------"]


def _render_java(outer: Object) -> list[str]:
    """Log4j 2, Logback and Quarkus."""
    lines: list[str] = []
    for error in _list_causes(outer):
        lines.append(("Caused by: " if lines else "") + _write_head(error))
        for frame in _list_objects(_get(error, *_STACK)):
            owner, method = (
                _get_text(frame, "class", "className"),
                _get_text(frame, "method", "methodName"),
            )
            if not owner or not method:
                return []
            file = _get_text(frame, "file", "fileName") or "Unknown Source"
            line = _get_text(frame, "line", "lineNumber")
            lines.append(f"\tat {owner}.{method}({file}{f':{line}' if line.isdecimal() else ''})")
        if shared := _get_text(error, "commonElementCount", "commonFramesCount"):
            lines.append(f"\t... {shared} more")
    return lines


def _render_php(outer: Object) -> list[str]:
    """Monolog names no functions, so only the file that threw is a frame."""
    lines: list[str] = []
    for error in reversed(_list_causes(outer)):
        lead = "\nNext" if lines else "PHP Fatal error:  Uncaught"
        lines += [f"{lead} {_write_head(error)} in {_get_text(error, 'file')}", "Stack trace:"]
        lines.append(_get_text(error, "trace") or "#0 {main}")
    return lines


def _list_causes(error: Object) -> list[Object]:
    chain = [error]
    while len(chain) < limits.EXCEPTIONS and (
        inner := _list_objects(_get(chain[-1], "cause", "previous", "causedBy"))
    ):
        chain.append((_list_objects(inner[0].get("exception")) or inner)[0])
    return chain


def _write_head(error: Object) -> str:
    type, message = _get_text(error, *_TYPE), _get_text(error, *_MESSAGE)
    return f"{type}: {message}" if type and message else type


def _get(owner: Object, *keys: str) -> object:
    return next((owner[key] for key in keys if owner.get(key)), None)


def _get_text(owner: Object, *keys: str) -> str:
    return str(value) if isinstance(value := _get(owner, *keys), str | int) else ""


def _as_list(value: object) -> list[Any]:
    return cast("list[Any]", value) if isinstance(value, list) else []


def _list_objects(value: object) -> list[Object]:
    return [cast("Object", each) for each in _as_list(value) or [value] if isinstance(each, dict)]


def _list_lines(value: object) -> list[str]:
    """Elasticsearch lists the lines of a stack trace without their indentation."""
    lines = [each.removesuffix("\n") for each in _as_list(value) if isinstance(each, str)]
    return [f"\t{line}" if line.startswith(("at ", "... ")) else line for line in lines]
