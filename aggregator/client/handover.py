"""A thread that logs an error waits a moment, until the socket or the spool has it.

A signal may end the process at any time: `with Pool()` always ends its workers so. A signal handler of ours would
change the program, and would not run while native code does. A storm soon uses up the budget, and then nobody waits.
"""

from __future__ import annotations

import math
import sys
import threading

ONCE_SECONDS = 0.2
MINUTE_SECONDS = 0.5  # of all threads together
MINUTE = 60.0
TASK_SECONDS = 2.0  # The worker of a pool waits at most this long before it returns a result.
# While the node is away, repeats are added up before they go to disk. So many records need not wait for that.
SPOOLED_AT_ONCE = 128


class Handover:
    """A request to the sender. From `spool_at` (monotonic seconds) on, it waits for the node no longer.

    `is_urgent`: the process may be killed next, so no repeat may stay in memory.
    """

    def __init__(self, spool_at: float, is_urgent: bool = False) -> None:
        self.is_urgent = is_urgent
        self.spool_at = spool_at
        self.done = threading.Event()


class WaitBudget:
    """Times are monotonic seconds."""

    def __init__(self) -> None:
        self._began = -math.inf
        self._spent = 0.0

    def seconds_left(self, now: float) -> float:
        """For one wait."""
        if now >= self._began + MINUTE:
            self._began, self._spent = now, 0.0
        return min(ONCE_SECONDS, MINUTE_SECONDS - self._spent)

    def spend(self, seconds: float) -> None:
        self._spent += seconds


def is_daemon_process() -> bool:
    """Return whether `multiprocessing` will end this process with a signal, as it does with the workers of a pool."""
    module = sys.modules.get("multiprocessing.process")
    process = getattr(module, "_current_process", None)
    # Celery registers its own kind of process there, and lets it end normally.
    return (
        module is not None
        and getattr(process, "daemon", False)
        and isinstance(process, module.BaseProcess)
    )


def is_in_event_loop() -> bool:
    """Whether other tasks share this thread, and would all have to wait."""
    loaded = sys.modules.get
    if loaded("gevent") or loaded("eventlet"):
        return True
    if (asyncio := loaded("asyncio.events")) and asyncio._get_running_loop():
        return True
    if (twisted := loaded("twisted.python.threadable")) and twisted.isInIOThread():
        return True
    try:
        return bool((trio := loaded("trio.lowlevel")) and trio.current_trio_token())
    except RuntimeError:
        return False
