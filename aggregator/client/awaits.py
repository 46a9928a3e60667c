"""Follows the awaits of a task of asyncio or trio, and continues in the tasks that it waits for.

A block around a whole asyncio loop, such as `loop.run_forever()`, also lists the other tasks of that loop. That
does not work with uvloop, which has no frame and does not reveal its thread.
"""

from __future__ import annotations

import gc
import sys

from aggregator.client.capture import is_library

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import CodeType, FrameType
    from typing import Any

MAX_DEPTH = 16  # Tasks may await each other in a circle.
MAX_TASKS = 100  # So many tasks of one group are compared.
MAX_LOOP_TASKS = 1_000  # A report reads at most this many tasks of an event loop.

# These functions wait for other tasks. Each has the local variable, and its attribute, that holds the tasks.
_WAITING_FUNCTIONS = {
    ("asyncio.runners", "Runner.run"): ("task", ""),
    ("asyncio.base_events", "BaseEventLoop.run_until_complete"): ("future", ""),
    ("asyncio.tasks", "wait_for"): ("fut", ""),
    ("asyncio.tasks", "_wait"): ("fs", ""),
    ("asyncio.taskgroups", "TaskGroup.__aexit__"): ("self", "_tasks"),
    ("anyio._backends._asyncio", "TaskGroup.__aexit__"): ("self", "_tasks"),
    ("trio._core._run", "run"): ("runner", "main_task"),
    ("trio._core._run", "Nursery._nested_child_finished"): ("self", "child_tasks"),
}
# Coroutines, generators and asynchronous generators name their frame and what they await differently.
_ATTRIBUTES = (("cr_frame", "cr_await"), ("gi_frame", "gi_yieldfrom"), ("ag_frame", "ag_await"))
# These objects wrap one of them, but have no attribute that leads to it.
_WRAPPERS = ("async_generator_asend", "async_generator_athrow", "coroutine_wrapper", "anext_awaitable")


def has_task_ended(task: Any) -> bool:
    if hasattr(task, "get_coro"):
        return task.done() or task.get_loop().is_closed()
    return task.coro.cr_frame is None


def read_task(task: Any, thread_frames: list[FrameType]) -> list[FrameType] | None:
    """Return the stack of a task, which is empty if the task has ended or its coroutine cannot be read.

    `thread_frames` is the stack of its thread. Returns None if the task has begun to run since that was read.
    """
    if has_task_ended(task):
        return []
    step = _unwrap(task.get_coro() if hasattr(task, "get_coro") else task.coro)
    if (root := getattr(step, "cr_frame", None)) in thread_frames:
        return thread_frames[thread_frames.index(root) :]
    frames: list[FrameType] = []
    while step is not None:
        if getattr(step, "cr_running", False):
            return None
        if type(step).__name__ in _WRAPPERS:
            step = gc.get_referents(step)[0]
            continue
        frame_name, await_name = next((each for each in _ATTRIBUTES if hasattr(step, each[0])), ("", ""))
        if frame := getattr(step, frame_name, None):
            frames.append(frame)
        step = getattr(step, await_name, None)
    return frames


def _unwrap(coroutine: Any) -> Any:
    """A task may run an object that imitates a coroutine and holds the real one, as a request of aiohttp does."""
    if type(coroutine).__name__ in _WRAPPERS or any(hasattr(coroutine, name) for name, _ in _ATTRIBUTES):
        return coroutine
    held = [*gc.get_referents(coroutine), *getattr(coroutine, "__dict__", {}).values()]
    return next((each for each in held if type(each).__name__ in ("coroutine", *_WRAPPERS)), None)


def continue_in_tasks(
    frames: list[FrameType], task: Any, thread_frames: list[FrameType]
) -> tuple[list[FrameType], list[Any]] | None:
    """Extend the stack of a thread or of `task` through the tasks that it waits for, and also return the last of them.

    The stack ends at a group of tasks that run different functions, because any of them may be the one that hangs.
    It also ends at a task that cannot be read. Returns None if a task has moved while it was being read.
    """
    outer: list[FrameType] = []
    awaited: list[Any] = []
    for _ in range(MAX_DEPTH):
        frames, children = _find_children(frames, task)
        stacks = [stack for each in children if (stack := read_task(each, thread_frames)) is not None]
        if len(stacks) < len(children):
            return None
        awaited = children or awaited
        if not all(stacks) or len(set(map(_find_function, stacks))) != 1:
            break
        outer += frames
        # Tasks of one function usually wait at one place. If they do not, the choice must still be repeatable.
        frames, task = min(zip(stacks, children, strict=True), key=_order_tasks)
    return outer + frames, awaited


def _find_function(stack: list[FrameType]) -> CodeType:
    """Return the function that a task runs. anyio and `wait_for` put a function of their own around it."""
    own = (frame for frame in stack if not is_library(frame.f_code.co_filename))
    return next(own, stack[0]).f_code


def _order_tasks(pair: tuple[list[FrameType], Any]) -> tuple[list[str], int]:
    return [frame.f_code.co_qualname for frame in pair[0]], id(pair[1])


def _find_children(frames: list[FrameType], task: Any) -> tuple[list[FrameType], list[Any]]:
    """Return the frames up to the one that waits for other tasks, and these tasks."""
    for index, frame in enumerate(frames):
        function = str(frame.f_globals.get("__name__")), frame.f_code.co_qualname
        if function in _WAITING_FUNCTIONS:
            variable, attribute = _WAITING_FUNCTIONS[function]
            value = frame.f_locals.get(variable)
            if children := _list_unfinished(getattr(value, attribute, value)):
                return frames[: index + 1], children
    return frames, _list_unfinished(getattr(task, "_fut_waiter", None))


def _list_unfinished(awaited: Any) -> list[Any]:
    """`awaited` may be a task, a set of tasks, the result of `asyncio.gather`, or any other object."""
    group: Any = getattr(awaited, "_children", awaited)
    members: list[Any] = list(group) if type(group) in (list, set, frozenset) else [group]
    tasks = [each for each in members if hasattr(each, "get_coro") or hasattr(each, "parent_nursery")]
    return [each for each in tasks if not has_task_ended(each)][:MAX_TASKS]


def list_loop_tasks(thread_frames: list[FrameType]) -> list[Any]:
    """Return the unfinished tasks of the asyncio loop that runs in the thread with this stack."""
    module = sys.modules.get("asyncio.tasks")
    if module is None:
        return []
    for frame in thread_frames:
        if frame.f_code.co_qualname == "BaseEventLoop.run_forever":
            return list(module.all_tasks(frame.f_locals["self"]))[:MAX_LOOP_TASKS]
    return []
