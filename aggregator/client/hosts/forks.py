"""Resets the library in a forked child, which has inherited its parent's locks and records but not its threads.

uWSGI forks without calling Python's hooks. So every entry point of the library calls `notice_fork` before it takes a
lock.
"""

import os
from _thread import RLock
from collections.abc import Callable

_pid = os.getpid()
_resets: list[Callable[[], None]] = []
# Several threads may notice a fork at once. Each process has its own lock, because an inherited lock may be held.
_locks: dict[int, RLock] = {}


def reset_after_fork(reset: Callable[[], None]) -> None:
    """Call `reset` in each later child, before the child uses the library."""
    notice_fork()
    _resets.append(reset)


def notice_fork() -> None:
    global _pid
    pid = os.getpid()
    if pid == _pid:
        return
    with _locks.setdefault(pid, RLock()):
        if pid != _pid:
            for reset in _resets:
                reset()
            _pid = pid


if hasattr(os, "register_at_fork"):  # Windows lacks it.
    os.register_at_fork(after_in_child=notice_fork)
