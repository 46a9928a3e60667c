"""Finds the exceptions that a framework prints by itself, so that neither `sys.excepthook` nor `logging` sees them.

Typer replaces the hook, but Python still keeps the exception in `sys.last_value`. Hydra catches it, prints it with
`traceback`, and exits.
"""

from __future__ import annotations

import os
import sys
from itertools import islice
from traceback import walk_stack

from aggregator.client.capture import name_package
from aggregator.client.hosts import uwsgi

TYPE_CHECKING = False
if TYPE_CHECKING:
    from traceback import TracebackException
    from types import FrameType

# These print a failure of the log itself, or of what a person has typed.
IGNORED = ("logging", "loguru", "code", "pdb", "IPython")
RICH = ("rich.traceback", "rich.console")
REDIRECTING_FRAMES = 5  # between the `write` of a stream and its log call


def is_trial() -> bool:
    """Whether this is a prompt, a notebook or pytest. People cause exceptions there on purpose."""
    # A child of a test inherits the variables, and some programs import pytest without running it.
    is_test = "PYTEST_VERSION" in os.environ or "PYTEST_CURRENT_TEST" in os.environ
    return hasattr(sys, "ps1") or (is_test and "_pytest" in sys.modules)


def find_crash() -> BaseException | None:
    """The exception that has ended the program. Consoles, tests, Tkinter and uWSGI set `last_value` too."""
    traceback = getattr(sys, "last_traceback", None)
    has_left_main = traceback is not None and traceback.tb_frame.f_back is None
    if not has_left_main or is_trial() or uwsgi.is_worker():
        return None
    return getattr(sys, "last_value", None)


def find_printed(summary: TracebackException, file: object, caller: FrameType) -> BaseException | None:
    """The exception that `caller` prints with `summary.print(file=file)`, if it is to be reported."""
    if (file is not None and file is not sys.stderr and file is not sys.__stderr__) or is_trial():
        return None
    handled = sys.exc_info()[1]
    exception = handled if str(handled) == str(summary) else None
    while name_package(caller) == "traceback":
        if caller.f_code.co_name == "_print_exception_bltin":  # Python's own hooks
            return None
        if caller.f_code.co_name == "print_exception":
            exception = caller.f_locals.get("value")
        if caller.f_back is None:
            break
        caller = caller.f_back
    is_ignored = name_package(caller) in IGNORED or caller.f_code.co_name == "handleError"
    return None if is_ignored else exception


def is_drawn(exception: object, caller: FrameType) -> bool:
    """Whether `caller` draws the exception with rich for its own sake. A crash is reported when the program ends."""
    if caller.f_code.co_name == "extract":  # It draws the members of a group.
        return False
    while caller.f_back is not None and caller.f_globals.get("__name__") in RICH:
        caller = caller.f_back
    is_for_log = name_package(caller) in (*IGNORED, "rich", "structlog")
    return not is_for_log and not is_trial() and exception is not find_crash()


def find_writer(caller: FrameType) -> FrameType | None:
    """If the program has redirected standard error to a logger: the function whose output `caller` logs."""
    if sys.stderr is sys.__stderr__:
        return None
    stream: object = sys.stderr
    methods = [getattr(getattr(stream, name, None), "__code__", None) for name in ("write", "flush")]
    frames = [frame for frame, _ in islice(walk_stack(caller), REDIRECTING_FRAMES)]
    return next((frame.f_back or frame for frame in reversed(frames) if frame.f_code in methods), None)
