"""Decides which marks of a job are stored. A mark that the program masks in its own log is not.

The library never calls a processor, a patcher or a filter. An exception that has left its block is also logged without
its marks. So the evidence is what recent lines have shown of the marks, and otherwise the configuration.
"""

from __future__ import annotations

import contextlib
import logging
import sys
from collections import deque

from aggregator.client.job_marks import STRUCTLOG, read_loguru_context
from aggregator.client.log_fields import read_log_fields
from aggregator.client.logged.masking import keep_rendered_words

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from typing import Any

    from aggregator.client.job_marks import Marks

_LINES = 100  # This many recent lines are kept for each library.
_RENDERED_CHARS = 4_096  # A mark beyond this part of a line counts as masked.

# Each recent line of structlog has its marks and its rendered text.
_of_structlog = deque[tuple["Marks", str]](maxlen=_LINES)
# Each recent line of loguru has its marks, and the names of those that a patcher or filter has changed.
_of_loguru = deque[tuple["Marks", list[str]]](maxlen=_LINES)


def note_structlog_line(marks: Marks, rendered: str) -> None:
    _of_structlog.append((marks, rendered[:_RENDERED_CHARS]))


def note_loguru_line(marks: Marks, extra: Mapping[str, object]) -> None:
    changed = [name for name, value in read_loguru_context().items() if extra.get(name) is not value]
    _of_loguru.append((marks, changed))


def read_unmasked_fields(marks: Marks) -> dict[str, str]:
    fields: dict[str, str] = {}
    for name in sorted(marks):  # The order of context variables is random.
        with contextlib.suppress(Exception):  # In doubt, a mark is not stored.
            select = _select_of_structlog if name.startswith(STRUCTLOG) else _select_of_loguru
            fields |= select(name, marks[name])
    return fields


def _select_of_structlog(name: str, value: object) -> dict[str, str]:
    def flatten(value: object) -> dict[str, str]:
        return read_log_fields([{name.removeprefix(STRUCTLOG): value}])

    def select_shown(value: object, rendered: str) -> dict[str, str]:
        fields = flatten(value).items()
        return {path: text for path, text in fields if keep_rendered_words(text, rendered) == text}

    line = _find_line(_of_structlog, name, value)
    if line and line[0] == value:
        return select_shown(value, line[1])
    was_masked = line and select_shown(*line) != flatten(line[0])
    return {} if was_masked or _has_custom(_list_processors(), "structlog") else flatten(value)


def _list_processors() -> list[Callable[..., Any] | None]:
    """Return the processors in structlog's configuration and in each `ProcessorFormatter`."""
    processors = list(sys.modules["structlog"].get_config()["processors"])
    for reference in list(vars(logging)["_handlerList"]):
        formatter = getattr(reference(), "formatter", None)
        processors += getattr(formatter, "processors", ())
        processors += getattr(formatter, "foreign_pre_chain", None) or ()
    return processors


def _select_of_loguru(name: str, value: object) -> dict[str, str]:
    line = _find_line(_of_loguru, name, value)
    if line and name in line[1]:
        return {}
    if not line or line[0] != value:
        core = sys.modules["loguru"].logger._core
        if _has_custom([core.patcher, *(each._filter for each in core.handlers.values())], "loguru"):
            return {}
    return read_log_fields([{name: value}])


def _find_line[T](lines: deque[tuple[Marks, T]], name: str, value: object) -> tuple[object, T] | None:
    """Find the newest line whose mark had this value, or else any value. Return that value, and the line's evidence."""
    found = None
    for marks, evidence in reversed(lines.copy()):
        if name in marks and marks[name] == value:
            return value, evidence
        if name in marks and found is None:
            found = marks[name], evidence
    return found


def _has_custom(functions: list[Callable[..., Any] | None], package: str) -> bool:
    """Whether the program has added a function of its own, which may mask a value."""
    modules = (getattr(each, "func", each).__module__ for each in functions if each is not None)
    return any(module.partition(".")[0] != package for module in modules)
