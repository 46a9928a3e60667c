"""Tells when an exception that was raised without `from` wraps the exception that its handler had caught.

Python links the two as it links any crash in an `except` block. But `except Exception: raise HTTPException(500)` hides
every bug below it behind one name, so the caught exception must count as a cause. Only stack traces and their source
lines decide, because the library, the SDKs and printed tracebacks all have them.

The handler's line must begin with `raise`, and the caught exception must have passed through
another function of the program. Even then, the message of a library's parsing or validation error is ignored.
"""

import re

from aggregator.records.record import ExceptionInfo, Frame, Link, bare_name
from aggregator.signature.frames import APP, place_of

_RAISE = re.compile(r"raise[ (]++([\w.]{1,300}+)")
_CLASS = re.compile(r"\A_?[A-Z]++[a-z]")
_CRASHES = ("AttributeError", "IndexError", "KeyError", "NameError", "TypeError", "UnboundLocalError")
_BAD_INPUT = ("DecodeError", "ParseError", "ParserError", "ScannerError", "ValidationError")


def find_link(exceptions: list[ExceptionInfo], index: int) -> Link:
    """Return how `exceptions[index]` counts for its parent. A context that hides a bug of the program is a cause."""
    caught = exceptions[index]
    link = caught.link or "context"
    if (
        link == "context"
        and is_raised_for(exceptions[caught.parent], caught)
        and _has_own_callee(caught)
    ):
        return "cause"
    return link


def is_raised_for(raised: ExceptionInfo, caught: ExceptionInfo) -> bool:
    """Return whether the function that has caught one exception has raised the other one on purpose."""
    if not raised.frames or not caught.frames:
        return False
    frame, handler = raised.frames[-1], caught.frames[0]
    if (frame.file, frame.function) != (handler.file, handler.function):
        return False
    if not (statement := _RAISE.match(frame.source.lstrip())):
        return False
    kind, names = bare_name(raised.type), statement[1].split(".")
    if kind in names:
        return True
    # A helper or a variable gives the exception, unless the statement has crashed, as in `raise Refused(e.reason)`.
    return not _CLASS.match(names[-1]) and kind not in _CRASHES


def is_translated_input(caught: ExceptionInfo) -> bool:
    """Return whether a handler without `from` has caught a library's complaint about its input.

    The message of such an exception differs with each input. It must not split `raise AppError("no JSON")`, only
    because a function of the program stands between the handler and the parser.
    """
    is_from_library = bool(caught.frames) and (
        place_of(caught.frames[-1]).rank != APP or not _is_written(caught.frames[-1])
    )
    return caught.link == "context" and is_from_library and caught.type.endswith(_BAD_INPUT)


def _has_own_callee(caught: ExceptionInfo) -> bool:
    """Without a frame of the program below it, a handler only translates the exception of a library or of a lookup."""
    handler = place_of(caught.frames[0])
    # A comprehension has the place of its function, or no function, so all versions of Python give the same answer.
    places = (place_of(frame) for frame in caught.frames[1:] if _is_written(frame))
    return any(place.rank == APP and place.function and place != handler for place in places)


def _is_written(frame: Frame) -> bool:
    """Code that a library has generated, such as the `__init__` of a dataclass, has a file name like `<string>`."""
    return not frame.file.startswith("<") or frame.file.startswith("<ipython")
