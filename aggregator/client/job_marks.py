"""Reads the marks of a job: the values of loguru's `contextualize`, and structlog's context variables.

Each log line keeps the marks of its moment, so that an error can leave out the lines of other jobs. A line must not
keep the program's objects alive, so it has only a plain copy of the marks.

Both libraries remove their marks before an outer handler sees an exception. So a hook in each library attaches the
marks to an exception that leaves the block.
"""

from __future__ import annotations

import sys
import weakref
from contextvars import ContextVar, copy_context
from enum import Enum
from itertools import islice
from operator import is_
from types import FunctionType

from aggregator.client.capture import FIELD_CHARS, is_plain
from aggregator.client.hidden_attributes import attach

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from contextvars import Token
    from typing import Any

    Marks = Mapping[str, object]

STRUCTLOG = "structlog_"  # The name of each context variable of structlog begins with this.
NO_MARKS: Marks = {}
_DEPTH, _ITEMS = 2, 8  # A list or map is copied to this depth, with this many items on each level.
_GENERATOR = 0x20  # This is a flag of a code object.
_HOOK = "_aggregator_hook"

# The hooks replace these two with the variables of the libraries.
_of_loguru: ContextVar[Marks] = ContextVar("no_loguru", default=NO_MARKS)
_of_structlog: Mapping[str, object] = {}
_plain_context = NO_MARKS  # See `_copy_loguru_context`.


def has_mark_libraries() -> bool:
    return "loguru" in sys.modules or bool(_of_structlog)


def read_marks() -> Marks:
    """Return the marks of the job that runs now. The names of structlog's marks keep their prefix."""
    try:
        marks = _of_loguru.get()
        if marks and marks is not _plain_context:
            marks = _copy_loguru_context(marks)
        if _of_structlog:
            marks = {**marks}
            for variable, value in copy_context().items():
                if value is not ... and (name := variable.name).startswith(STRUCTLOG):
                    marks[name] = _copy_value(value)
    except Exception:  # Another thread may change a map, and the error matters more than its marks.
        return NO_MARKS
    return marks


def _copy_loguru_context(context: Marks) -> Marks:
    """loguru never changes a context, so one with only plain values serves all lines of its block without a copy."""
    global _plain_context
    copy = {name: _copy_value(value) for name, value in context.items()}
    if all(map(is_, copy.values(), context.values(), strict=True)):
        _plain_context = context
    return copy


def _copy_value(value: Any, depth: int = _DEPTH) -> object:
    """Return something that is equal for equal values, and that refers to no object of the program."""
    kind: Any = type(value)  # pyright: ignore[reportUnknownVariableType] - `isinstance` would wake a lazy object
    if kind is int or (kind is str and len(value) <= FIELD_CHARS) or is_plain(kind):
        return value
    if issubclass(kind, str):
        text = str.__str__(value)
        return text if len(text) <= FIELD_CHARS else hash(text).to_bytes(8, signed=True)
    if issubclass(kind, Enum):
        return value._name_
    if kind is dict and depth:
        items = islice(value.items(), _ITEMS)
        return {key: _copy_value(item, depth - 1) for key, item in items if type(key) in (str, int)}
    if kind in (list, tuple) and depth:
        return [_copy_value(item, depth - 1) for item in value[:_ITEMS]]
    if kind.__weakrefoffset__:
        # Weak references would call the program's `__eq__`, but their methods compare identities.
        return weakref.ref(value).__call__
    return id(value).to_bytes(8)


def is_of_other_job(line: Marks, error: Marks) -> bool:
    """Whether a mark of a line has another value than the error's. A mark that the error lacks decides nothing."""
    # `in` compares identities first, so a mark whose value is NaN equals itself.
    return any(error.get(name, value) not in (value,) for name, value in line.items())


def read_loguru_context() -> Mapping[str, object]:
    return _of_loguru.get()


def hook_loguru_context(module: Any) -> None:
    global _of_loguru
    if not isinstance(module.context, _LoguruContext):  # Otherwise an earlier client has set the hook.
        _of_loguru, module.context = module.context, _LoguruContext(module.context)


class _LoguruContext:
    """Replaces loguru's context variable, so it also serves a decorator that was applied before `install()`."""

    def __init__(self, variable: ContextVar[Any]) -> None:
        self.get, self.set, self._reset = variable.get, variable.set, variable.reset

    def reset(self, token: Token[Any]) -> None:
        _mark_leaving_exception()
        try:
            self._reset(token)
        except ValueError as error:  # An asynchronous generator may end in another context.
            error.__traceback__ = None  # The traceback stays as it is without the library.
            raise


def hook_structlog_context(module: Any) -> None:
    global _of_structlog
    _of_structlog = module._CONTEXT_VARS
    for function in (module.unbind_contextvars, module.clear_contextvars, module.reset_contextvars):
        if function.__code__ is not _mark_and_call.__code__:
            _insert_hook(function)


def _insert_hook(function: Any) -> None:
    """Change the function itself, because programs import it by name before they call `install()`."""
    function.__wrapped__ = FunctionType(function.__code__, function.__globals__)
    function.__wrapped__.__annotations__ = function.__annotations__
    function.__kwdefaults__ = {_HOOK: (_mark_leaving_exception, function.__wrapped__)}
    function.__code__ = _mark_and_call.__code__


def _mark_and_call(*args: Any, _aggregator_hook: tuple[Callable[..., Any], ...], **kwargs: Any) -> Any:
    """This code runs with the global variables of structlog, so it gets ours as the default of an argument."""
    mark, original = _aggregator_hook
    mark()
    try:
        return original(*args, **kwargs)
    except BaseException as error:  # The traceback stays as it is without the library.
        error.__traceback__ = error.__traceback__ and error.__traceback__.tb_next
        raise


def _mark_leaving_exception() -> None:
    """Attach the marks to the exception that is being handled, because the caller is about to remove them."""
    exception = sys.exception()
    if not isinstance(exception, Exception) or exception.__traceback__ is None:
        return
    try:
        caller = sys._getframe(2)  # pyright: ignore[reportPrivateUsage] - `inspect` takes 10 ms to import
        # A block within an `except` clause may end well. The generator of that block never saw the exception.
        is_passing = (
            exception.__traceback__.tb_frame is caller or not caller.f_code.co_flags & _GENERATOR
        )
        if is_passing and (marks := read_marks()):
            attach(exception, "marks", marks)
    except Exception:  # noqa: S110 - The program's own exception must go on.
        pass
