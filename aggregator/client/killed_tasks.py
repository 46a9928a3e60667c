"""Reports a Celery task whose process was killed as one error that names the task.

The main process of the worker mentions a kill up to three times, and its exceptions are the same for all tasks.
The first mention makes the report.
"""

from __future__ import annotations

import contextlib
import functools
import sys
from collections import deque

from aggregator.client.ignored import is_listed
from aggregator.client.log_fields import read_log_fields
from aggregator.client.marks import MARK

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from logging import LogRecord
    from typing import Any

    from aggregator.client.settings import Settings

PROCESS_EXITED = "Process %r pid:%r exited with %r"
HARD_LIMIT = "Hard time limit (%ss) exceeded for %s[%s]"
KILLS = 1_024  # Beyond this many, the oldest kill is forgotten.


class KilledTasks:
    def __init__(self, report: Callable[..., str], settings: Callable[[], Settings]) -> None:
        self.is_wanted = False
        self._send, self._settings = report, settings
        self._celery: Any = None  # the module `celery.worker.request`
        self._reported: deque[tuple[str, int]] = deque(maxlen=KILLS)  # ids of task and process

    def hook(self, module: Any) -> None:
        """Celery sends no signal for a task that it queues again, and its loggers may be disabled."""
        on_failure = module.Request.on_failure

        @functools.wraps(on_failure)
        def report_and_fail(request: Any, *args: Any, **kwargs: Any) -> Any:
            with contextlib.suppress(Exception):
                self._on_failure(request)
            return on_failure(request, *args, **kwargs)

        module.Request.on_failure = report_and_fail
        self._celery = module

    def take(self, record: LogRecord) -> bool:
        """Report the kill that a log record is about. Returns False if the record is an error of its own."""
        arguments: Any = record.args
        with contextlib.suppress(Exception):  # Another version of Celery may have other attributes.
            if self._celery and record.msg == HARD_LIMIT:
                return any(task == arguments[2] for task, _ in self._reported)
            if self._celery and record.msg == PROCESS_EXITED:
                return self._on_exit(*arguments[1:])
        return False

    def _on_exit(self, pid: int, status: str) -> bool:
        if any(process == pid for _, process in self._reported):
            return True
        for request in list(self._celery.state.reserved_requests):
            if _find_process(request) == pid:
                self._report(request, pid, self._celery.WorkerLostError(status))
                return True
        return False

    def _on_failure(self, request: Any) -> None:
        exception = sys.exception()  # The pool raises these two itself, and is still handling them.
        kinds = (self._celery.WorkerLostError, self._celery.TimeLimitExceeded)
        if self.is_wanted and exception and type(exception) in kinds:
            self._report(request, request.worker_pid, exception)
            setattr(exception, MARK, (request.id, 0))

    def _report(self, request: Any, pid: int, exception: BaseException) -> None:
        if (request.id, pid) in self._reported:
            return
        self._reported.append((request.id, pid))
        if is_listed(exception, self._settings().ignore):
            return
        if type(exception) is self._celery.TimeLimitExceeded:
            ending = "was killed at its time limit"
        else:
            status = str(exception).removeprefix("Worker exited prematurely: ").partition(" Job: ")[0]
            ending = f"ended with {status.removesuffix('.')}"
        arguments = {"args": request.args, "kwargs": request.kwargs}
        self._send(
            f"{request.name} {ending}",
            type(exception).__name__,
            fingerprint=("celery", request.name, ending),
            context={"task": {"name": request.name, "id": request.id}},
            log_fields=read_log_fields([arguments]) if self._settings().log_lines else None,
            logs=(),  # The task's own lines have died with its process.
        )


def _find_process(request: Any) -> int | None:
    """A process may die before the worker has read that it has accepted the task."""
    job = request._apply_result and request._apply_result()
    receiver = getattr(job, "_write_to", None)
    return request.worker_pid or (receiver.pid if receiver else None)
