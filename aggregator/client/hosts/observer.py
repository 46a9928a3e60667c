"""Lets the library see the calls of a server's function, without changing what that function does."""

from __future__ import annotations

import functools

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from aggregator.client.counters import HookGuard


def observe(
    function: Callable[..., Any],
    observer: Callable[..., None],
    is_wanted: Callable[[], bool],
    guard: HookGuard,
) -> Callable[..., Any]:
    """Return a wrapper of `function` that first calls `observer` with the positional arguments."""

    @functools.wraps(function)
    def observe_and_call(*args: Any, **kwargs: Any) -> Any:
        with guard:  # Another version of the server may pass other arguments.
            if is_wanted():
                observer(*args)
        return function(*args, **kwargs)

    return observe_and_call
