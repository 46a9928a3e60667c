"""Reads the local variables of a function without keeping their values alive.

Before Python 3.13, `frame.f_locals` copies the variables into a dictionary that stays in the frame. This snapshot keeps
every value alive until the function returns. A trainer that catches `MemoryError` and logs a line could then not free
the buffers of its failed step. So we empty the snapshot after each read.

`locals()` and `vars()` return the same dictionary, and every read rewrites it. So we do not read the variables of a
function that uses one of these two names.

Read `f_locals` directly only in a library's function that is about to return, or whose variables do not change.
"""

from __future__ import annotations

import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from types import CodeType, FrameType
    from typing import Any


_HAS_SNAPSHOTS = sys.version_info < (3, 13) and sys.implementation.name == "cpython"
_IS_FUNCTION = 0x01  # inspect.CO_OPTIMIZED
# The frame, the caller of `_may_empty`, that function and `getrefcount` each refer to a snapshot.
_OWN_REFERENCES = 4


def read_locals(frame: FrameType) -> Mapping[str, Any]:
    """Return the variables of `frame`, or none if reading them could change the program."""
    code = frame.f_code
    if not _HAS_SNAPSHOTS or not code.co_flags & _IS_FUNCTION:
        return frame.f_locals
    if "locals" in code.co_names or "vars" in code.co_names:
        return {}
    snapshot = frame.f_locals
    variables = snapshot.copy()
    if _may_empty(frame, snapshot):
        _remove_variables(snapshot, code)
    return variables


def store_in_frame[T](frame: FrameType, key: str, create: Callable[[], T]) -> T:
    """Return the value that `frame` stores under `key`, and create it on the first call. It is freed with the frame.

    This also reads a function that calls `locals()`, because nothing else lives exactly as long as its frame.
    """
    snapshot = frame.f_locals
    value = snapshot.get(key) or snapshot.setdefault(key, create())
    if not _HAS_SNAPSHOTS or not _may_empty(frame, snapshot):
        return value
    if "exec" in frame.f_code.co_names:
        _remove_variables(snapshot, frame.f_code)
    else:  # This is faster, which matters because it runs for each log line of a request.
        snapshot.clear()
        snapshot[key] = value
    return value


def _remove_variables(snapshot: dict[str, Any], code: CodeType) -> None:
    """Other keys stay, because `exec` and `store_in_frame` have no other place for their values."""
    for name in code.co_varnames + code.co_cellvars + code.co_freevars:
        snapshot.pop(name, None)


def _may_empty(frame: FrameType, snapshot: dict[str, Any]) -> bool:
    if sys.getrefcount(snapshot) > _OWN_REFERENCES:  # The program is using it, as during `eval`.
        return False
    # When a debugger's or profiler's callback returns, Python deletes each variable that the snapshot lacks.
    return not (frame.f_trace or sys.gettrace() or callable(sys.getprofile()))
