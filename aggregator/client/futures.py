"""Reports the failed task of a `ThreadPoolExecutor` or `ProcessPoolExecutor` whose future nobody reads.

asyncio logs such a failure when the future is collected, but `concurrent.futures` stays silent. So a failed future gets
an object that only it refers to, and whose finalizer reports the exception. A future that succeeds gets nothing.

A wrapper of `result()` would appear in the program's tracebacks. Instead, a property observes the attribute that holds
the exception. As in asyncio, a call of `cancel()` gives up the outcome even if it comes too late to stop the task.
`Executor.map` cancels its remaining futures in this way once it has raised the first exception.
"""

from __future__ import annotations

import os
import sys
import threading
import time
from weakref import WeakSet

from aggregator.client.logs import hide_own_frame, replace_method
from aggregator.client.marks import find_report, replaces_line
from aggregator.client.queue import HOLD_SECONDS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from types import FrameType
    from typing import Any

    from aggregator.client.counters import HookGuard
    from aggregator.client.logs import Logs

# This attribute of a future holds its `_Failure`, or None once the program has read or cancelled the future.
_UNREAD = "__aggregator_unread__"
_EXECUTORS = ("concurrent.futures.thread", "concurrent.futures.process")


class _Failure:
    """An exception that nobody has read yet, with the circumstances of its task."""

    exception: BaseException | None = None  # It is None once there is nothing left to report.

    def __init__(self, owner: UnreadFutures, exception: BaseException) -> None:
        lines, tags = owner.log.read_with_tags(exception)
        context = {"tags": tags} if tags else None
        self._options = {"logs": lines, "context": context, "thread": threading.current_thread().name}
        self._owner, self._pid, self._failed_at = owner, os.getpid(), time.monotonic()
        self.exception = exception

    def report_unread(self) -> None:
        """`logs` and `origin` name this method, because the garbage collector calls it within any request."""
        exception, self.exception = self.exception, None
        if exception is None or sys.is_finalizing() or self._pid != os.getpid():
            return
        with self._owner.guard:
            # If the task has logged a line about its failure, that line can be replaced only while it is held.
            is_late = time.monotonic() > self._failed_at + HOLD_SECONDS
            if not find_report(exception) and not (is_late and replaces_line(exception)):
                self._owner.report(exception, **self._options)

    __del__ = report_unread


class UnreadFutures:
    """The hook of one client in `concurrent.futures`."""

    def __init__(
        self, report: Callable[..., None], is_wanted: Callable[[], bool], log: Logs, guard: HookGuard
    ) -> None:
        self.report, self._is_wanted, self.log, self.guard = report, is_wanted, log, guard
        self._failures = WeakSet[_Failure]()

    def hook(self, module: Any) -> None:
        cancel = module.Future.cancel

        def give_up_and_cancel(self: Any) -> bool:
            _give_up(self)
            try:
                return cancel(self)
            except BaseException as exception:
                hide_own_frame(exception)
                raise

        replace_method(module.Future, "cancel", give_up_and_cancel)
        module.Future._exception = property(_read_exception, self._write_exception)

    def _write_exception(self, future: Any, exception: BaseException | None) -> None:
        fields = future.__dict__
        fields["_exception"] = exception
        if exception is None or _UNREAD in fields or not self._is_wanted():
            return
        with self.guard:
            # The frame between this method and the executor is `set_exception`.
            caller = sys._getframe(1).f_back  # pyright: ignore[reportPrivateUsage]
            if caller and caller.f_globals.get("__name__") in _EXECUTORS:
                failure = _Failure(self, exception)
                self._failures.add(failure)
                if fields.setdefault(_UNREAD, failure) is None:  # Another thread has just cancelled it.
                    failure.exception = None

    def report_remaining(self) -> None:
        """Report the futures that are still alive, because the program ends before they are collected."""
        for failure in list(self._failures):
            failure.report_unread()


def _read_exception(future: Any) -> BaseException | None:
    try:
        exception = future.__dict__["_exception"]
    except KeyError:  # A subclass has not called `Future.__init__`.
        raise AttributeError("_exception") from None
    if exception is not None and not _is_only_looking(sys._getframe(1)):  # pyright: ignore[reportPrivateUsage]
        _give_up(future)
    return exception


def _is_only_looking(reader: FrameType) -> bool:
    """`repr(future)` and `wait(…, FIRST_EXCEPTION)` look at the exception, but do not give it to the program."""
    caller = reader.f_back
    if caller and caller.f_globals is reader.f_globals and caller.f_code.co_qualname.startswith("wait."):
        return True
    return reader.f_code.co_name == "__repr__"


def _give_up(future: Any) -> None:
    fields = future.__dict__
    if failure := fields.setdefault(_UNREAD, None):
        failure.exception = fields[_UNREAD] = None
