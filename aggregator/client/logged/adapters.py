"""Finds the message that the program has given to a `LoggerAdapter`, which may add the id of a request to it."""

from __future__ import annotations

import logging
import sys

from aggregator.client.authors.formats import is_forwarder, list_literals
from aggregator.client.authors.literals import find_argument_in
from aggregator.client.authors.places import is_logger
from aggregator.redact.gaps import GAP

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import FrameType

_METHODS = frozenset(("log", "error", "exception", "critical", "fatal"))


def find_adapter_call() -> FrameType | None:
    """Return the frame of the outermost adapter's method, such as `error`, if the running log call has one."""
    frame, found = sys._getframe(3), None  # pyright: ignore[reportPrivateUsage] - `inspect` takes 10 ms to import
    while frame.f_back is not None and (is_forwarder(frame) or is_logger(frame)):
        if frame.f_code.co_name in _METHODS:
            # `isinstance` would wake a lazy object of the program.
            is_adapter = issubclass(type(frame.f_locals.get("self")), logging.LoggerAdapter)
            found = frame if is_adapter else found
        frame = frame.f_back
    return found


def read_given_message(call: FrameType, adapted: object) -> object:
    """`log` replaces its variable `msg`, and so may the program's methods. Then only their caller has the message."""
    message = call.f_locals.get("msg", adapted)
    is_kept = call.f_code.co_filename == logging.__file__ and call.f_code.co_name != "log"
    if is_kept or call.f_back is None or type(message) is not str:
        return message
    return find_argument_in(message, call.f_back)


def adds_only_literals(call: FrameType, additions: tuple[str, ...]) -> bool:
    """Whether the adapter's code spells out what it has added, as in `f"[billing] {msg}"`."""
    codes = call.f_code, getattr(call.f_locals["self"].process, "__code__", call.f_code)
    parts = {part for code in codes for each in list_literals(code) for part in GAP().split(each)}
    return parts.issuperset(filter(None, additions))
