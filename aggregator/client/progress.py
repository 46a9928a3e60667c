"""`expect_progress`: the block in which a program promises to make progress. `watchdog` checks that promise."""

from __future__ import annotations

import contextlib
import functools
import sys

from aggregator.client import api
from aggregator.client.capture import find_caller, name_package
from aggregator.client.hang import EXPECTED_LIMIT, read_limit
from aggregator.client.hosts.coroutines import is_coroutine_function
from aggregator.client.stacks import Owner, find_owner
from aggregator.client.watchdog import WATCHDOG, Block

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from datetime import timedelta
    from typing import Any


def expect_progress(within: str | float | timedelta | None = None) -> Expectation:
    """Report a hang if a block stalls: `with aggregator.expect_progress("5m") as progress: …`.

    `within` is a duration, a number of seconds or a `timedelta`. Each call of `progress()` starts that time anew.
    Without such calls, the limit is a deadline for the whole block. As a decorator, it sets a deadline for each call.

    The report is a critical error with the stack of the waiting thread or task. The program is never interrupted.
    While an inner block runs, the outer blocks of its thread or task pause.
    """
    expectation = Expectation(within)
    given: Any = within
    if callable(given):  # The decorator lacks its limit, but its function must still run.
        decorated: Any = expectation(given)
        return decorated
    return expectation


class Expectation:
    """A context manager and a decorator. Several threads and tasks may use it at the same time."""

    def __init__(self, within: object) -> None:
        self._limit = read_limit(within)
        self._blocks: dict[Owner, tuple[Block, ...]] = {}  # An owner's innermost block comes last.
        caller = find_caller()
        self._package = name_package(caller)
        self._place = f"{caller.f_code.co_filename}:{caller.f_lineno}"

    def __call__[Function: Callable[..., Any]](self, function: Function) -> Function:
        def run(*args: Any, **kwargs: Any) -> Any:
            with self:
                return function(*args, **kwargs)

        async def run_async(*args: Any, **kwargs: Any) -> Any:
            with self:
                return await function(*args, **kwargs)

        wrapper: Any = functools.wraps(function)(run_async if is_coroutine_function(function) else run)
        return wrapper

    def __enter__(self) -> Callable[..., None]:
        if api.installed() is None:
            return _ignore_progress
        if self._limit is None:
            _warn_once(self._place, EXPECTED_LIMIT)
            return _ignore_progress
        try:
            block = Block(self._limit, self._package)
            self._blocks[block.owner] = (*self._blocks.get(block.owner, ()), block)
            WATCHDOG.add(block)
        except Exception as error:  # For example, no further thread can be started.
            _warn_once(self._place, f"{type(error).__name__}: {error}")
            return _ignore_progress
        return block.progress

    def __exit__(self, *raised: object) -> None:
        if not self._blocks:
            return
        with contextlib.suppress(Exception):
            owner = find_owner()
            # A generator may end in another thread or task than the one that has entered its block.
            *outer, block = self._blocks.pop(owner, None) or self._blocks.popitem()[1]
            if outer:
                self._blocks[block.owner] = tuple(outer)
            WATCHDOG.remove(block)

    async def __aenter__(self) -> Callable[..., None]:
        return self.__enter__()

    async def __aexit__(self, *raised: object) -> None:
        self.__exit__()


def _ignore_progress(*_args: object, **_kwargs: object) -> None:
    """This replaces `progress` in a block that is not watched."""


@functools.lru_cache(maxsize=64)
def _warn_once(place: str, problem: str) -> None:
    with contextlib.suppress(Exception):  # Standard error may be closed, or any object.
        sys.stderr.write(f"error-aggregator: expect_progress() at {place} is ignored: {problem}\n")
