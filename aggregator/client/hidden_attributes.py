"""Attaches values to an exception that leaves a job, for whatever reports that exception later.

Most such exceptions are caught and never reported, and a program may send `vars(error)` to its caller. So an ordinary
attribute would change the program's output. A table of exceptions would keep their frames alive, because a built-in
exception has no weak references. We therefore give the exception a `__dict__` that has further slots.
"""

from __future__ import annotations

import contextlib

from aggregator.client.capture import follow_chain

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any, Literal

    Name = Literal["log", "marks"]


class _Attributes(dict[str, object]):
    """To the program, to `pickle` and to JSON encoders, this is the plain dictionary of the exception."""

    __slots__ = ("log", "marks")

    def __reduce__(self) -> tuple[type, tuple[dict[str, object]]]:
        return dict, (dict(self),)


def attach(exception: BaseException, name: Name, value: object) -> None:
    """Do nothing if the exception has this value already, so that the innermost job wins."""
    with contextlib.suppress(Exception):  # The program's own class may refuse the change.
        if find_attached(exception, name) is None:
            if type(vars(exception)) is dict:
                object.__setattr__(exception, "__dict__", _Attributes(vars(exception)))
            if type(attributes := vars(exception)) is _Attributes:
                setattr(attributes, name, value)


def find_attached(exception: BaseException, name: Name) -> Any:
    """Return the value of the exception, or of an exception that it wraps, or else None."""
    for each, link, _ in follow_chain(exception):
        if link == "context":  # The next job may run while this exception is handled.
            break
        attributes = getattr(each, "__dict__", None)
        if type(attributes) is _Attributes and hasattr(attributes, name):
            return getattr(attributes, name)
    return None
