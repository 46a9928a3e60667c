"""Lets the library see the calls of a server's function, without changing what that function does."""

from __future__ import annotations

import contextlib
import functools

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any


def observe(
    function: Callable[..., Any], observer: Callable[..., None], is_wanted: Callable[[], bool]
) -> Callable[..., Any]:
    """Return a wrapper of `function` that first calls `observer` with the positional arguments."""

    @functools.wraps(function)
    def observe_and_call(*args: Any, **kwargs: Any) -> Any:
        with contextlib.suppress(Exception):  # Another version of the server may pass other arguments.
            if is_wanted():
                observer(*args)
        return function(*args, **kwargs)

    return observe_and_call
