"""Finds the message of a call of structlog, after its processors have rendered it together with the fields.

A hook around the processors would be the first frame outside structlog, which would then name that hook as the caller.
So we read the variables of `_proxy_to_logger`, which runs the processors and passes their result to a logger.
"""

from __future__ import annotations

import sys
import time

from aggregator.client.authors.formats import find_author_frame, find_format
from aggregator.client.capture import LogLine, find_caller
from aggregator.client.logged.masking import is_rendered

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import FrameType
    from typing import Any

_FRAMES = 6  # At most this many frames lie between `_proxy_to_logger` and a hook.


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
    texts = (fill_in(event, arguments), str(event)) if arguments else (str(event),)
    text = next((each for each in texts if is_rendered(each, rendered)), None)
    if text is None:
        return None
    caller = _find_awaiting_caller() or find_caller()
    author = find_author_frame(frame=caller)
    template = find_format(event, "", author)
    if template == "" and call.f_back and call.f_back.f_globals["__name__"].startswith("structlog."):
        # The default logger has filled in its arguments already.
        template = find_format(call.f_back.f_locals.get("event"), "", author)
    return LogLine(
        time.time(), level, logger or str(caller.f_globals.get("__name__")), text, template, author
    )


def _find_awaiting_caller() -> FrameType | None:
    """`await log.ainfo(…)` logs in another thread, so structlog notes its caller in a context variable."""
    variable = getattr(sys.modules.get("structlog.contextvars"), "_ASYNC_CALLING_STACK", None)
    return variable and variable.get(None)
