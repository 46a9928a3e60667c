"""Reads the stacks of other threads and tasks while they run. Every stack lists its outermost frame first.

If one task blocks the event loop, the hangs of all other tasks are named after that task.
"""

from __future__ import annotations

import contextlib
import sys
import threading
from _thread import get_ident
from collections import namedtuple
from functools import cached_property
from types import FrameType

from aggregator.client.awaits import continue_in_tasks, has_task_ended, list_loop_tasks, read_task
from aggregator.client.capture import name_package
from aggregator.client.hosts.coroutines import COROUTINE

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

# These functions run while a debugger waits for its user. ipdb, pudb and Celery's rdb build on bdb.
_PROMPTS = ("interaction", "do_wait_suspend", "_do_wait_suspend")
_DEBUGGERS = ("bdb", "pdb", "pdbpp", "pudb", "IPython", "pydevd")


class Owner(namedtuple("Owner", "thread_id thread task greenlet", defaults=(None, None))):  # pyright: ignore[reportUntypedNamedTuple]
    """The thread, task or greenlet that runs a block."""

    __slots__ = ()
    thread_id: int
    thread: threading.Thread  # A later thread may get the same id.
    task: Any
    greenlet: Any


class Look(namedtuple("Look", "frames thread_frames awaited")):  # pyright: ignore[reportUntypedNamedTuple]
    __slots__ = ()
    frames: list[FrameType]  # These show where the owner waits, including the tasks that it awaits.
    thread_frames: list[FrameType]
    awaited: list[Any]  # These are the innermost tasks that the owner waits for.


def find_owner() -> Owner:
    loaded, thread = sys.modules.get, threading.current_thread()
    if (events := loaded("asyncio.events")) and events._get_running_loop():
        return Owner(get_ident(), thread, sys.modules["asyncio.tasks"].current_task())
    if trio := loaded("trio.lowlevel"):
        with contextlib.suppress(RuntimeError):  # No task runs in this thread.
            return Owner(get_ident(), thread, trio.current_task())
    if loaded("gevent") or loaded("eventlet"):
        return Owner(get_ident(), thread, greenlet=sys.modules["greenlet"].getcurrent())
    return Owner(get_ident(), thread)


def find_blocking_task(common: Look) -> list[FrameType]:
    """Return the stack of a task that has blocked the event loop in all looks. All other tasks wait because of it."""
    frames = common.thread_frames
    if frames and frames[-1] not in common.frames:
        for index, frame in enumerate(frames):
            if frame.f_code.co_flags & COROUTINE:
                return frames[index:]
    return []


class Threads:
    """The threads of this process during one tick. Their stacks are read only if somebody asks."""

    @cached_property
    def _stacks(self) -> dict[int, list[FrameType]]:
        innermost = sys._current_frames()  # pyright: ignore[reportPrivateUsage]
        # Our own frame would form a reference cycle, which would keep the program's frames alive.
        innermost.pop(get_ident(), None)
        return {thread: _walk(frame) for thread, frame in innermost.items()}

    @cached_property
    def has_debugger_prompt(self) -> bool:
        """Whether any thread waits in a debugger. The other threads may be waiting for that one."""
        if sys.modules.keys().isdisjoint(_DEBUGGERS):
            return False
        frames = (frame for stack in self._stacks.values() for frame in stack)
        return any(
            each.f_code.co_name in _PROMPTS and name_package(each) in _DEBUGGERS for each in frames
        )

    def has_ended(self, owner: Owner) -> bool:
        """Whether the owner has ended without leaving its block, as it does if it abandons a generator."""
        if owner.greenlet is not None:
            return owner.greenlet.dead
        if owner.task is not None:
            return has_task_ended(owner.task)
        return _find_thread(owner.thread_id) is not owner.thread

    def look_at(self, owner: Owner) -> Look | None:
        """Return where `owner` is. Returns None if a stack cannot be read, or has moved while it was being read."""
        thread_frames = self._stacks.get(owner.thread_id, [])
        frames = self._read_owner(owner)
        with contextlib.suppress(Exception):  # A task may await any object of the program.
            if frames and (followed := continue_in_tasks(frames, owner.task, thread_frames)):
                return Look(followed[0], thread_frames, followed[1])
        return None

    def read_fallback(self, owner: Owner) -> list[FrameType]:
        """Return the stack to report if every look has failed: the owner's own frames, or else its thread's."""
        return self._read_owner(owner) or self._stacks.get(owner.thread_id, [])

    def _read_owner(self, owner: Owner) -> list[FrameType]:
        thread_frames = self._stacks.get(owner.thread_id, [])
        if owner.task is not None:
            return _read_if_possible(owner.task, thread_frames)
        return _walk(getattr(owner.greenlet, "gr_frame", None)) or thread_frames

    def list_others(
        self, owner: Owner, frames: list[FrameType], awaited: list[Any]
    ) -> list[tuple[str, list[FrameType]]]:
        """Return the names and stacks of the awaited tasks and of the threads that `frames` do not show.

        A block around an event loop also gets the other tasks of that loop.
        """
        own_thread = self._stacks.get(owner.thread_id, [])
        tasks = [("awaited task", _read_if_possible(each, own_thread)) for each in awaited]
        threads = [
            (getattr(_find_thread(thread), "name", "unnamed thread"), stack)
            for thread, stack in self._stacks.items()
            if name_package(stack[0]) != "aggregator"
        ]
        others = [*tasks, *threads]
        if owner.task is None:
            with contextlib.suppress(Exception):  # The hang matters more than this list.
                rest = [each for each in list_loop_tasks(own_thread) if each not in awaited]
                others += [("task", _read_if_possible(each, own_thread)) for each in rest]
        return [(name, stack) for name, stack in others if stack and stack[0] not in frames]


def _read_if_possible(task: Any, thread_frames: list[FrameType]) -> list[FrameType]:
    try:
        return read_task(task, thread_frames) or []
    except Exception:  # A task may run any object of the program.
        return []


def _find_thread(thread_id: int) -> threading.Thread | None:
    """`threading.enumerate()` would take a lock, which the hung program may hold."""
    return vars(threading)["_active"].get(thread_id)


def _walk(frame: FrameType | None) -> list[FrameType]:
    stack: list[FrameType] = []
    while frame is not None:
        stack.append(frame)
        frame = frame.f_back
    return stack[::-1]
