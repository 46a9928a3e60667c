"""A program logs the text of an exception and raises it again. That is one failure, and the exception tells more."""

from __future__ import annotations

import contextlib
import sys
from types import TracebackType

from aggregator.client.capture import read_message

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Generator
    from types import FrameType

_VARIABLE = ("LOAD_FAST", "LOAD_NAME", "LOAD_DEREF")


def find_reraised(text: str) -> BaseException | None:
    """The exception that is being handled, if the logged `text` tells of it and a `raise` of it follows."""
    _, exception, traceback = sys.exc_info()
    if exception is None or traceback is None:
        return None
    message = read_message(exception)[:200]
    is_told = (message and message in text) or type(exception).__name__ in text
    return exception if is_told and _raises_again(traceback.tb_frame) else None


def _raises_again(frame: FrameType) -> bool:
    """Whether `raise` or `raise error` comes before the next `except` clause."""
    from opcode import opname  # few programs get here

    code, before = frame.f_code.co_code, ""
    for at in range(frame.f_lasti, len(code), 2):
        name = opname[code[at]]
        if name == "RAISE_VARARGS" and (
            not code[at + 1] or (code[at + 1] == 1 and before.startswith(_VARIABLE))
        ):
            return True
        if name == "CHECK_EXC_MATCH":
            break
        before = before if name == "CACHE" else name
    return False


@contextlib.contextmanager
def with_callers(exception: BaseException) -> Generator[None]:
    """Meanwhile, the traceback also has the functions that it has not reached yet, as the crash will show them."""
    own = traceback = exception.__traceback__
    frame = own.tb_frame.f_back if own else None
    while frame is not None:
        traceback = TracebackType(traceback, frame, frame.f_lasti, frame.f_lineno)
        frame = frame.f_back
    BaseException.with_traceback(exception, traceback)
    try:
        yield
    finally:
        BaseException.with_traceback(exception, own)
