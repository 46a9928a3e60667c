"""Reports the background tasks that cannot report their own failure, because they were killed or are unknown.

Each error names its task. The main process of a Celery worker mentions a kill up to three times, and its exceptions
are the same for all tasks. The first mention makes the report.
"""

from __future__ import annotations

import contextlib
import os
import re
import signal
import sys
from collections import deque

from aggregator.client.hosts.observer import observe
from aggregator.client.ignored import is_listed
from aggregator.client.log_fields import read_log_fields
from aggregator.client.marks import MARK

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from logging import LogRecord
    from typing import Any

    from aggregator.client.counters import HookGuard
    from aggregator.client.settings import Settings

PROCESS_EXITED = "Process %r pid:%r exited with %r"
HARD_LIMIT = "Hard time limit (%ss) exceeded for %s[%s]"
WORKER_LOST = "WorkerLostError"  # Celery's name also serves for the processes of RQ and gunicorn.
AT_TIME_LIMIT = "was killed at its time limit"
KILLS = 1_024  # Beyond this many, the oldest kill is forgotten.


class KilledTasks:
    def __init__(
        self, report: Callable[..., str], settings: Callable[[], Settings], guard: HookGuard
    ) -> None:
        self.is_wanted = False
        self._send, self._settings, self._guard = report, settings, guard
        self._celery: Any = None  # the module `celery.worker.request`
        self._reported: deque[tuple[str, int]] = deque(maxlen=KILLS)  # ids of task and process

    def hook(self, module: Any) -> None:
        """Celery sends no signal for a task that it queues again, and its loggers may be disabled."""
        self._observe(module.Request, "on_failure", self._on_failure)
        self._celery = module

    def hook_consumer(self, module: Any) -> None:
        """Celery logs the same `KeyError` for all unknown tasks."""
        self._observe(module.Consumer, "on_unknown_task", self._on_unknown_task)

    def hook_rq(self, module: Any) -> None:
        """RQ logs a killed job only as a warning. It does not call this method for a job that a user has stopped."""
        self._observe(module.Worker, "handle_work_horse_killed", self._on_killed_job)

    def _observe(self, owner: type, method: str, observer: Callable[..., None]) -> None:
        setattr(
            owner, method, observe(getattr(owner, method), observer, lambda: self.is_wanted, self._guard)
        )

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

    def _on_failure(self, request: Any, *_: object) -> None:
        exception = sys.exception()  # The pool raises these two itself, and is still handling them.
        kinds = (self._celery.WorkerLostError, self._celery.TimeLimitExceeded)
        if exception and type(exception) in kinds:
            self._report(request, request.worker_pid, exception)
            setattr(exception, MARK, (request.id, 0))

    def _report(self, request: Any, pid: int, exception: BaseException) -> None:
        if (request.id, pid) in self._reported:
            return
        self._reported.append((request.id, pid))
        if is_listed(exception, self._settings().ignore):
            return
        if type(exception) is self._celery.TimeLimitExceeded:
            ending = AT_TIME_LIMIT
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

    def _on_unknown_task(self, _consumer: Any, _body: Any, message: Any, error: KeyError) -> None:
        name, task_id = str(error.args[0]), message.properties.get("correlation_id", "")
        unknown = sys.modules["celery.exceptions"].NotRegistered(name)
        if not is_listed(unknown, self._settings().ignore):
            self._send(
                f"the worker does not know the task {name}",
                type(unknown).__name__,
                fingerprint=("celery", name, "is unknown"),
                context={"task": {"name": name, "id": task_id}},
                logs=(),  # Celery's lines about earlier unknown tasks contain their arguments.
            )
        setattr(error, MARK, (name, 0))

    def _on_killed_job(self, _worker: Any, job: Any, _pid: int, status: int | None, *_: object) -> None:
        """RQ has no status for a job that it has killed because the job ignored its timeout."""
        if status is None:
            kind, ending = "TimeLimitExceeded", AT_TIME_LIMIT
        else:
            kind, ending = WORKER_LOST, describe_exit(os.waitstatus_to_exitcode(status))
        if kind in self._settings().ignore:
            return
        name = _name_job(job)
        self._send(
            f"{name} {ending}",
            kind,
            fingerprint=("rq", name, ending),
            context={"task": {"name": name, "id": job.id}},
            logs=(),
        )


def describe_exit(status: int) -> str:
    """Describe how a process has ended. `status` is negative for a signal."""
    if status >= 0:
        return f"ended with exit code {status}"
    try:
        return f"ended with signal {-status} ({signal.Signals(-status).name})"
    except ValueError:  # Real-time signals have no names.
        return f"ended with signal {-status}"


def _name_job(job: Any) -> str:
    """Prefer RQ's default description, because `func_name` unpickles the arguments that may have caused the crash."""
    call = re.match(r"(\w+(?:\.\w+)+)\(", job.description or "")
    return call[1] if call else job.func_name


def _find_process(request: Any) -> int | None:
    """A process may die before the worker has read that it has accepted the task."""
    job = request._apply_result and request._apply_result()
    receiver = getattr(job, "_write_to", None)
    return request.worker_pid or (receiver.pid if receiver else None)
