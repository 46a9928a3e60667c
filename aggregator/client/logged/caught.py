"""Finds the caught exception behind an error line that has no stack trace.

A handler that catches everything logs all the bugs below it with one statement. If the line were the error, those bugs
would share one issue, and the issue would not say where they are. So the exception is the error in two cases:

- The program logs the exception's text in `except Exception`, as in `log.error(f"job {id} failed: {error}")`.
- A dependency logs any error while it handles an exception that came out of the program's code. For example, Dagster
  logs only `Execution of step "load" failed.` If Dagster itself has failed the step, its exception is the error, too.

A narrow handler of the program, such as `except ValueError`, expects its failure, so its line stays the error.
So does a line that names only the exception's type, because people write such lines to keep personal data out of logs.
"""

from __future__ import annotations

import sys
from itertools import takewhile
from traceback import walk_stack, walk_tb

from aggregator.client.capture import (
    follow_chain,
    is_library,
    is_program_frame,
    members_of,
    name_package,
    read_message,
)
from aggregator.client.ignored import is_stop
from aggregator.client.look_ahead import catches_everything, list_raises_after
from aggregator.client.reraise import is_raised_again, watch_exit

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping
    from types import FrameType
    from typing import Any


def find_caught_bug(caller: FrameType, text: str, is_quoted: bool) -> BaseException | None:
    """Return the exception that is the error of a log call, or None if the other rules of `errors` decide.

    `caller` logs `text`. `is_quoted` says whether the text has the type or the message of the handled exception.
    """
    exception = sys.exception()
    if not isinstance(exception, Exception) or exception.__traceback__ is None or is_stop(exception):
        return None
    handler = exception.__traceback__.tb_frame
    if is_library(handler.f_code.co_filename):
        bug = _find_program_failure(exception) if _logs_for_handler(caller, handler) else None
    else:
        is_lost = _shows_message(text, exception) and catches_everything(handler.f_code, handler.f_lasti)
        bug = exception if is_lost else None
    if bug is None or (is_quoted and is_raised_again(exception)):
        return None
    # Before a `raise`, `errors` holds such a line, so that an outer handler can replace it with a longer stack trace.
    is_held = (is_quoted or caller is handler) and list_raises_after(handler.f_code, handler.f_lasti)
    return None if is_held and not watch_exit(exception) else bug


def find_step_failure(record: Mapping[str, Any]) -> tuple[BaseException, str] | None:
    """Return the exception and the step if Dagster logs a failure of its own, such as a failed type check.

    Such an exception has no frame of the program, so only the step tells where the bug is. The job takes the
    place of the step if the run fails outside its steps. `load[berlin]` is one run of the step `load`.
    """
    event, exception = record.get("dagster_event"), sys.exception()
    if event is None or not isinstance(exception, Exception):
        return None
    if is_stop(exception) or _find_program_failure(exception) is not None:
        return None
    step = str(getattr(event, "step_key", None) or getattr(event, "job_name", ""))
    # With `raise_on_error`, Dagster goes on to raise the exception that it has wrapped, which must not count again.
    return getattr(exception, "user_exception", exception), step.partition("[")[0]


def _shows_message(text: str, exception: BaseException) -> bool:
    """Whether `text` has the exception's `str` or `repr`."""
    if f"{type(exception).__name__}(" in text:
        return True
    message = read_message(exception)[:200]
    # A `TimeoutError()` has no message, so `f"job failed: {error}"` ends with a space.
    return message in text if message else text.endswith(" ")


def _logs_for_handler(caller: FrameType, handler: FrameType) -> bool:
    """Whether the dependency that has caught the exception also writes the line.

    A web framework may call the program's error page, which sends a mail. If that mail fails, it is another error.
    """
    between = takewhile(lambda each: each is not handler, (frame for frame, _ in walk_stack(caller)))
    return name_package(caller) == name_package(handler) and not any(map(is_program_frame, between))


def _find_program_failure(caught: BaseException) -> BaseException | None:
    """Return the exception that has left the program's code. The dependency may have wrapped it with `from`."""
    failure = caught
    for exception, link, _ in follow_chain(caught):
        if link == "context":
            break
        if not members_of(failure):  # A group is reported as a whole, so that no member is lost.
            failure = exception
        if any(is_program_frame(frame) for frame, _ in walk_tb(exception.__traceback__)):
            return failure
    return None
