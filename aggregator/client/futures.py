"""Reports the failed task of a `ThreadPoolExecutor` or `ProcessPoolExecutor` whose future nobody reads.

asyncio logs such a failure when the future is collected, but `concurrent.futures` stays silent. So a failed future gets
an object that only it refers to, and whose finalizer reports the exception. A future that succeeds gets nothing.

A wrapper of `result()` would appear in the program's tracebacks. Instead, a property observes the attribute that holds
the exception. As in asyncio, a call of `cancel()` gives up the outcome even if it comes too late to stop the task.
`Executor.map` cancels its remaining futures in this way once it has raised the first exception.

A loop over futures often ends with its first failure. The unread failures from the same line would make a second error
of that bug, because their stack traces lack the loop. So they are given up if the first failure is reported. But
`as_completed` lets its futures be collected before that, so there it is enough that the program has read the failure.
"""

from __future__ import annotations

import os
import sys
import threading
import time
from traceback import walk_tb
from weakref import WeakSet, WeakValueDictionary

from aggregator.client.logs import hide_own_frame, replace_method
from aggregator.client.marks import find_report, replaces_line
from aggregator.client.queue import HOLD_SECONDS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Container
    from types import FrameType
    from typing import Any

    from aggregator.client.counters import HookGuard
    from aggregator.client.logs import Logs

# This attribute of a future holds its `_Failure`, or None once the program has read or cancelled the future.
_UNREAD = "__aggregator_unread__"
# The futures of one call of `as_completed` share this attribute. It has the origins of the failures that were read.
_READ = "__aggregator_read__"
_EXECUTORS = ("concurrent.futures.thread", "concurrent.futures.process")


class _Failure:
    """An exception that nobody has read yet, with the circumstances of its task. `siblings` share its origin."""

    exception: BaseException | None = None  # It is None once there is nothing left to report.
    read_origins: Container[object] = ()  # See `_READ`.

    def __init__(
        self, owner: UnreadFutures, exception: BaseException, siblings: WeakSet[_Failure]
    ) -> None:
        job = owner.log.read_job(exception)
        self._options = {
            "logs": job.lines,
            "marks": job.marks,
            "context": {"tags": job.tags} if job.tags else None,
            "user": job.user,
            "thread": threading.current_thread().name,
        }
        self._owner, self._pid, self._failed_at = owner, os.getpid(), time.monotonic()
        self.exception, self.siblings = exception, siblings
        siblings.add(self)

    def report_unread(self) -> None:
        """`logs` and `origin` name this method, because the garbage collector calls it within any request."""
        exception, self.exception = self.exception, None
        if exception is None or sys.is_finalizing() or self._pid != os.getpid():
            return
        with self._owner.guard:
            # If the task has logged a line about its failure, that line can be replaced only while it is held.
            is_late = time.monotonic() > self._failed_at + HOLD_SECONDS
            if _find_origin(exception) in self.read_origins:
                return
            if not find_report(exception) and not (is_late and replaces_line(exception)):
                self._owner.report(exception, **self._options)

    __del__ = report_unread


class UnreadFutures:
    """The hook of one client in `concurrent.futures`."""

    def __init__(
        self, report: Callable[..., None], is_wanted: Callable[[], bool], log: Logs, guard: HookGuard
    ) -> None:
        self.report, self._is_wanted, self.log, self.guard = report, is_wanted, log, guard
        self._broken_executor: type | tuple[()] = ()
        self._failures = WeakValueDictionary[object, WeakSet[_Failure]]()  # by origin
        # The thread that finds its pool broken fails all futures, and then ends.
        self._breaking = threading.local()

    def hook(self, module: Any) -> None:
        cancel, self._broken_executor = module.Future.cancel, module.BrokenExecutor

        def give_up_and_cancel(self: Any) -> bool:
            _give_up(self)
            try:
                return cancel(self)
            except BaseException as exception:
                hide_own_frame(exception)
                raise

        install_waiters = module._create_and_install_waiters

        def share_and_install(futures: Any, return_when: str) -> Any:
            if return_when == module._AS_COMPLETED:
                with self.guard:
                    _share_read_origins(futures)
            return install_waiters(futures, return_when)

        replace_method(module.Future, "cancel", give_up_and_cancel)
        replace_method(module, "_create_and_install_waiters", share_and_install)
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
                failure = self._find_failure(exception)
                failure.read_origins = fields.get(_READ, ())
                if fields.setdefault(_UNREAD, failure) is None:  # Another thread has just cancelled it.
                    failure.exception = None

    def _find_failure(self, exception: BaseException) -> _Failure:
        """All futures of a broken pool share one failure, so it counts once, and not at all if any of them is read."""
        is_broken = isinstance(exception, self._broken_executor)
        if is_broken and hasattr(self._breaking, "failure"):
            return self._breaking.failure
        failure = _Failure(
            self, exception, self._failures.setdefault(_find_origin(exception), WeakSet())
        )
        if is_broken:
            self._breaking.failure = failure
        return failure

    def on_reported(self, exception: BaseException) -> None:
        """Give up the unread failures that are like this one, if the program got it from `result()`."""
        if self._failures and _is_from_result(exception):
            for failure in list(self._failures.get(_find_origin(exception), ())):
                failure.exception = None
                failure.siblings.discard(failure)

    def report_remaining(self) -> None:
        """Report the futures that are still alive, because the program ends before they are collected."""
        for failures in list(self._failures.values()):
            for failure in list(failures):
                failure.report_unread()


def _share_read_origins(futures: Any) -> None:
    origins = set[object]()
    for future in futures:
        future.__dict__[_READ] = origins
        if failure := future.__dict__.get(_UNREAD):
            failure.read_origins = origins


def _is_from_result(exception: BaseException) -> bool:
    return any(frame.f_code.co_name == "__get_result" for frame, _ in walk_tb(exception.__traceback__))


def _find_origin(exception: BaseException) -> object:
    """The line that has raised a task's exception. It stays the same when `result()` raises the exception again."""
    if remote := getattr(exception.__cause__, "tb", ""):  # A process pool sends the stack trace as text.
        return remote.rpartition('  File "')[2].partition("\n")[0]
    places = [(frame.f_code.co_filename, line) for frame, line in walk_tb(exception.__traceback__)]
    return places[-1] if places else None


def _read_exception(future: Any) -> BaseException | None:
    try:
        exception = future.__dict__["_exception"]
    except KeyError:  # A subclass has not called `Future.__init__`.
        raise AttributeError("_exception") from None
    if exception is not None and not _is_only_looking(sys._getframe(1)):  # pyright: ignore[reportPrivateUsage]
        _give_up(future)
        if _READ in future.__dict__:
            future.__dict__[_READ].add(_find_origin(exception))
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
