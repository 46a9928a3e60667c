"""Finds the message of a call of structlog, after its processors have rendered it together with the fields.

A hook around the processors would be the first frame outside structlog, which would then name that hook as the caller.
So we read the variables of `_proxy_to_logger`, which runs the processors and passes their result to a logger.
"""

from __future__ import annotations

import sys
import time
import weakref
from contextvars import ContextVar

from aggregator.client.authors.formats import find_author_frame, find_format
from aggregator.client.capture import LogLine, find_caller, name_package
from aggregator.client.logged.masking import is_rendered
from aggregator.client.logs import hide_own_frame, replace_method

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import FrameType
    from typing import Any

_FRAMES = 6  # At most this many frames lie between `_proxy_to_logger` and a hook.

# It has the format of the last awaited call, and its coroutine, which has the arguments.
_awaited: ContextVar[tuple[object, weakref.ref[Any]]] = ContextVar("__aggregator_awaited__")


def keep_awaited_formats(native: Any) -> None:
    """The default logger's `aerror` overwrites its format with the finished text, and logs that in another thread."""
    interpolate = native._maybe_interpolate

    def keep_format(event: object, args: object) -> object:
        if args and (coroutine := sys._getframe(1).f_generator):  # pyright: ignore[reportPrivateUsage]
            _awaited.set((event, weakref.ref(coroutine)))
        try:
            return interpolate(event, args)
        except BaseException as exception:
            hide_own_frame(exception)
            raise

    replace_method(native, "_maybe_interpolate", keep_format)


def read_given_event(call: FrameType) -> tuple[object, tuple[Any, ...]]:
    """Return the program's message, and the arguments that the default logger has filled in before `call`."""
    event, method = call.f_locals["event"], call.f_back
    if method is None or name_package(method) != "structlog":
        return event, ()
    if method.f_code.co_name != "<lambda>":
        return method.f_locals.get("event", event), method.f_locals.get("args", ())
    format, reference = _awaited.get((None, lambda: None))
    frame = getattr(reference(), "cr_frame", None)
    is_this_call = frame is not None and frame.f_locals["event"] is event
    return (format, frame.f_locals["args"]) if frame and is_this_call else (event, ())


def find_structlog_call(depth: int) -> FrameType | None:
    """Return the frame of `_proxy_to_logger` if it makes the running log call. `depth` is as in `find_author_frame`."""
    try:
        frame = sys._getframe(depth)  # pyright: ignore[reportPrivateUsage] - `inspect` takes 10 ms to import
    except ValueError:  # The stack is not that deep.
        return None
    for _ in range(_FRAMES):
        name = frame.f_code.co_name
        if name == "_proxy_to_logger":
            return frame
        # A processor may log a line of its own.
        if name == "_process_event" or (frame := frame.f_back) is None:
            break
    return None


def fill_in(event: Any, arguments: Any) -> str:
    """Format a message as `PositionalArgumentsFormatter` does. Arguments that do not match are left out."""
    if len(arguments) == 1 and type(arguments[0]) is dict and arguments[0]:
        arguments = arguments[0]
    try:
        return event % arguments if arguments else str(event)
    except TypeError, ValueError, KeyError:
        return str(event)


def read_structlog_line(call: FrameType, rendered: str, level: str, logger: str) -> LogLine | None:
    """Return the line of `call`, unless a processor has changed its message, perhaps to mask a person's name.

    If `logger` is empty, the line names the module of the caller.
    """
    variables = call.f_locals
    event, arguments = variables["event"], variables["event_kw"].get("positional_args") or ()
    if event is None:  # The call has only fields.
        return None
    # Without `PositionalArgumentsFormatter`, the output shows the event as it was given.
    text = fill_in(event, arguments)
    if not is_rendered(text, rendered) and not is_rendered(text := str(event), rendered):
        return None
    caller = find_awaiting_caller() or find_caller(call)
    author = find_author_frame(frame=caller)
    template = find_format(event, "", author)
    if template == "":
        template = find_format(read_given_event(call)[0], "", author)
    return LogLine(
        time.time(), level, logger or str(caller.f_globals.get("__name__")), text, template, author
    )


def find_awaiting_caller() -> FrameType | None:
    """`await log.ainfo(…)` logs in another thread, so structlog notes its caller in a context variable."""
    variable = getattr(sys.modules.get("structlog.contextvars"), "_ASYNC_CALLING_STACK", None)
    return variable and variable.get(None)
