"""Reports each gunicorn worker that times out, is killed or crashes as one error.

At a timeout, the master sends SIGABRT, and SIGKILL at most a second later. A worker that handles the first signal
reports its own stack. The master reports every other death. One byte of shared memory tells the master whether a
worker has reported already.

The master's log lines cannot serve as these errors, because their wording and level differ between versions, and one
death has up to three of them. So this module observes gunicorn's server hooks, which still call the user's functions.

A timeout is no error if a client that sends no request has caused it. If both the limit of `expect_progress` and
gunicorn's timeout pass, the hang counts twice. The stack trace shows the moment of the timeout, so a slow loop can get
one error for each function that it calls.
"""

from __future__ import annotations

import mmap
import os
import signal
import sys
import time
from traceback import walk_stack

from aggregator.base.times import format_duration
from aggregator.client.hang import report_hang
from aggregator.client.hang_report import Circumstances, report_stall
from aggregator.client.hosts.observer import observe
from aggregator.client.killed_tasks import WORKER_LOST, describe_exit
from aggregator.client.marks import find_report

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from types import FrameType
    from typing import Any

    from aggregator.client.client import Client

_FLAG = "_aggregator_is_reported"  # This attribute of a worker holds the shared byte.
_STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGQUIT, signal.SIGHUP)
_SEND_SECONDS = 2.0
_ENDED_BY = {"ended_by": "gunicorn"}  # Other hangs leave their program running.
_MASTER_LINES = (
    r"WORKER TIMEOUT |Worker \(pid:\d+\) (was sent|exited with) "
    r"|Shutting down: |Reason: (Worker|App) failed to "  # Such a worker reports its own exception.
    # The master tries to listen five times, and then logs a final error.
    r"|Connection in use: |Invalid address: |connection to .* failed: |Retrying in "
)


class Gunicorn:
    def __init__(self, client: Client) -> None:
        self._client = client
        self._is_stopping = False

    def hook(self, module: Any) -> None:
        """`module` is `gunicorn.arbiter`, which has the class of the master."""
        self._observe_hook("worker_abort", self._on_abort)
        if "status" not in module.Arbiter.reap_workers.__code__.co_varnames:
            return  # In an unknown version, the master's lines remain errors.
        self._observe_hook("pre_fork", self._on_fork)
        self._observe_hook("worker_exit", self._on_own_exit)
        self._observe_hook("child_exit", self._on_death)
        module.Arbiter.stop = self._wrap(module.Arbiter.stop, self._on_stop)
        module.Arbiter.kill_worker = self._wrap(module.Arbiter.kill_worker, self._on_kill)
        self._client.hooks.skip_lines("gunicorn.error", _MASTER_LINES)

    def _observe_hook(self, name: str, observer: Callable[..., None]) -> None:
        """A property works both before and after gunicorn has read its settings, and survives a reload."""
        hook = property(lambda config: self._wrap(config.settings[name].get(), observer))
        setattr(sys.modules["gunicorn.config"].Config, name, hook)

    def _wrap(self, function: Callable[..., Any], observer: Callable[..., None]) -> Callable[..., Any]:
        hooks = self._client.hooks
        return observe(function, observer, lambda: hooks.is_set("logging"), hooks.guard)

    # These methods run in a worker.

    def _on_abort(self, worker: Any) -> None:
        interrupted = _find_call("handle_abort").f_locals["frame"]
        frames = _list_worker_frames(interrupted)
        if _has_recent_heartbeat(worker):  # Somebody other than the master has sent the signal.
            self._report_death(-signal.SIGABRT)
        elif not _waits_for_request(frames):
            circumstances = Circumstances("")
            circumstances.context |= _ENDED_BY
            report_stall(self._client, circumstances, worker.cfg.timeout, frames, [])
        self._client.worker.send_now(_SEND_SECONDS)
        _mark_reported(worker)

    def _on_own_exit(self, _master: Any, worker: Any) -> None:
        """gunicorn logs the exception that ends a worker, and then raises `SystemExit`."""
        cause = getattr(sys.exception(), "__context__", None)
        if type(cause).__name__ == "AppImportError":  # gunicorn only prints this exception.
            self._client.hooks.capture("logging", cause)
        if cause is not None and find_report(cause):
            _mark_reported(worker)

    # These methods run in the master.

    def _on_fork(self, _master: Any, worker: Any) -> None:
        setattr(worker, _FLAG, mmap.mmap(-1, 1))

    def _on_stop(self, *_: object) -> None:
        self._is_stopping = True

    def _on_kill(self, master: Any, pid: int, number: int) -> None:
        """A worker that waits for a broken disk or GPU can survive SIGKILL, which the master then repeats."""
        worker = master.WORKERS[pid]
        if number == signal.SIGKILL and worker.aborted:
            first_kill = worker.__dict__.setdefault("_aggregator_first_kill", time.monotonic())
            if time.monotonic() > first_kill + _SEND_SECONDS and not _is_reported(worker):
                self._report_timeout(worker)

    def _on_death(self, _master: Any, worker: Any) -> None:
        status = os.waitstatus_to_exitcode(_find_call("reap_workers").f_locals["status"])
        if _is_reported(worker):
            return
        if worker.aborted:
            self._report_timeout(worker)
        elif not self._is_ordinary_end(status):
            self._report_death(status)

    def _is_ordinary_end(self, status: int) -> bool:
        if status == 0 or -status in _STOP_SIGNALS:
            return True
        # A stopping master interrupts its workers, and kills those that outlast `graceful_timeout`.
        return self._is_stopping and (status > 0 or status == -signal.SIGKILL)

    def _report_timeout(self, worker: Any) -> None:
        _mark_reported(worker)
        subject, context = (
            self._name_worker(),
            {"limit": format_duration(worker.cfg.timeout), **_ENDED_BY},
        )
        report_hang(self._client, f"{subject} timed out", subject, context=context)

    def _report_death(self, status: int) -> None:
        if WORKER_LOST in self._client.settings.ignore:
            return
        message = f"{self._name_worker()} {describe_exit(status)}"
        severity = "critical" if status < 0 else "high"
        self._client.report(message, WORKER_LOST, fingerprint=("gunicorn", message), severity=severity)

    def _name_worker(self) -> str:
        """Without a stack trace, only the service keeps the errors of different programs apart."""
        service = self._client.settings.service
        return "a gunicorn worker" if service == "gunicorn" else f"a gunicorn worker of {service}"


def _mark_reported(worker: Any) -> None:
    """A worker has no shared byte if its master had not called `install()` before the fork."""
    worker.__dict__.setdefault(_FLAG, bytearray(1))[0] = 1


def _is_reported(worker: Any) -> bool:
    return getattr(worker, _FLAG, b"\0")[0] == 1


def _find_call(function: str) -> FrameType:
    """Return the frame of the running function with this name. Raises `StopIteration` if there is none."""
    frames = (frame for frame, _ in walk_stack(sys._getframe()))  # pyright: ignore[reportPrivateUsage]
    return next(frame for frame in frames if frame.f_code.co_name == function)


def _list_worker_frames(innermost: FrameType) -> list[FrameType]:
    """Return the stack, outermost first, without the frames that the worker has inherited from the master."""
    frames: list[FrameType] = []
    for frame, _ in walk_stack(innermost):
        if frame.f_globals.get("__name__") == "gunicorn.arbiter":
            break
        frames.append(frame)
    return frames[::-1]


def _has_recent_heartbeat(worker: Any) -> bool:
    """Before version 22, gunicorn recorded the heartbeat by the wall clock."""
    heartbeat, timeout = worker.tmp.last_update(), worker.cfg.timeout
    return not timeout or any(abs(now - heartbeat) < timeout for now in (time.monotonic(), time.time()))


def _waits_for_request(frames: list[FrameType]) -> bool:
    """Whether a client has connected and has sent no request, as browsers do. That is a mistake of the caller."""
    return any(frame.f_globals.get("__name__") == "gunicorn.http.parser" for frame in frames)
