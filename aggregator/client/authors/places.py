"""Finds the function after which a logged error is named, which is not a helper that only passes the line on."""

from __future__ import annotations

import logging
from itertools import islice
from traceback import walk_stack

from aggregator.client.capture import LOGGERS, name_package

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping
    from types import FrameType
    from typing import Any

_STACK_LEVELS = 16  # The frame that a log record names is searched this far above the call.


def find_place(caller: FrameType, record: Mapping[str, Any]) -> FrameType:
    """Return the frame that the log record names, which obeys `stacklevel`, or the first caller that is no logger.

    `caller` makes the log call. It takes the place of a frame that is not on the stack, as in another thread.
    """
    named = record.get("funcName"), record.get("lineno")
    frames = islice(walk_stack(caller), _STACK_LEVELS)
    place = next((frame for frame, line in frames if (frame.f_code.co_name, line) == named), caller)
    while place.f_back is not None and is_logger(place):
        place = place.f_back
    return place


def is_logger(frame: FrameType) -> bool:
    if name_package(frame) in LOGGERS:
        return True
    if frame.f_code.co_varnames[:1] != ("self",):
        return False
    # `isinstance` would wake a lazy object of the program.
    return issubclass(type(frame.f_locals.get("self")), (logging.Logger, logging.LoggerAdapter))
