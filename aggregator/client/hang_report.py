"""Makes the error `Hang` from the frames in which a block of `expect_progress` has stalled."""

from __future__ import annotations

import os
import threading
from types import TracebackType

from aggregator.base.times import format_duration
from aggregator.client.capture import ExceptionSnapshot, is_library, name_package
from aggregator.client.hang import report_hang
from aggregator.client.job_marks import read_marks
from aggregator.client.logs import find_log
from aggregator.client.origin import find_origin

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import FrameType

    from aggregator.client.client import Client

MAX_OTHER_STACKS = 12
INNERMOST_FRAMES = 3
THREAD_STARTERS = ("Thread._bootstrap", "Thread._bootstrap_inner", "Thread.run")


class Hang(Exception):
    """This exception is never raised. It only carries the frames into the record."""

    __module__ = "builtins"


class Circumstances:
    """Holds the log, request and background task of a block. Only the thread that enters it can find them."""

    def __init__(self, package: str) -> None:
        self.package = package  # It has opened the block, so it is the program even if it is installed.
        self.thread = threading.current_thread().name
        self.log, self.marks = find_log(), read_marks()
        self.context, self.user, self.personal = find_origin(Hang(), True, {})


def report_stall(
    client: Client,
    circumstances: Circumstances,
    limit: float,
    frames: list[FrameType],
    others: list[tuple[str, list[FrameType]]],
) -> None:
    """Report a hang in `frames`. `others` has the names and stacks of the other threads and the awaited tasks."""
    job = client.log.read_job_of_stack(frames, circumstances.log, circumstances.marks)
    if not client.settings.stack_trace:
        frames, others = [], []
    called = _name_library_call(frames, circumstances.package)
    message = f"{called} makes no progress" if called else "no progress"
    traceback = None
    for frame in reversed(frames):
        traceback = TracebackType(traceback, frame, frame.f_lasti, frame.f_lineno or 0)
    # Local variables are never read, because showing one may wait for the very lock or device that hangs.
    snapshot = ExceptionSnapshot((Hang().with_traceback(traceback), "", 0), message, with_frames=True)
    details = {
        "limit": format_duration(limit),
        "tags": job.tags,
        "other_stacks": _describe_others(others, circumstances.package),
    }
    report_hang(
        client,
        message,
        called,
        chain=[snapshot],
        place=tuple((frame.f_code, frame.f_lineno) for frame in frames),
        context=circumstances.context | {name: value for name, value in details.items() if value},
        logs=job.lines,
        marks=job.marks,
        thread=circumstances.thread,
        user=circumstances.user if job.user is None else job.user,
        personal=circumstances.personal,
    )


def _count_to_last_own(frames: list[FrameType], package: str) -> int:
    """Return the number of frames up to the program's innermost own function, or 0 if it has none."""
    for count in range(len(frames), 0, -1):
        frame = frames[count - 1]
        name = name_package(frame)
        if name == package or not (name == "aggregator" or is_library(frame.f_code.co_filename)):
            return count
    return 0


def _name_library_call(frames: list[FrameType], package: str) -> str:
    """Return the function that the innermost own function calls, such as `Queue.get` or `requests.get`."""
    for frame in frames[_count_to_last_own(frames, package) :]:
        name, library = frame.f_code.co_qualname, name_package(frame)
        # The wrapper of a decorator would give all collective operations of PyTorch the same name.
        if "<" not in name and library not in ("aggregator", "contextlib"):
            return name if "." in name else f"{library}.{name}"
    return ""


def _describe_others(others: list[tuple[str, list[FrameType]]], package: str) -> list[str]:
    """Describe equal stacks once, and begin with those that run the program's own code."""
    names_by_stack: dict[str, list[str]] = {}
    for name, whole in sorted(others, key=lambda other: not _count_to_last_own(other[1], package)):
        stack = [frame for frame in whole if frame.f_code.co_qualname not in THREAD_STARTERS] or whole
        own = _count_to_last_own(stack, package)
        # A thread may be deep within a library, so the last own frames and the library's entry are shown, too.
        chosen = [*stack[: own + 1][-INNERMOST_FRAMES:], stack[-1]] if own else stack[-INNERMOST_FRAMES:]
        text = "".join(f"\n  {_describe_frame(frame)}" for frame in dict.fromkeys(chosen))
        names_by_stack.setdefault(text, []).append(name)
    return [
        f"{names[0]} and {len(names) - 1} more:{text}" if names[1:] else f"{names[0]}:{text}"
        for text, names in list(names_by_stack.items())[:MAX_OTHER_STACKS]
    ]


def _describe_frame(frame: FrameType) -> str:
    code = frame.f_code
    return f"{os.path.basename(code.co_filename)}, line {frame.f_lineno}, in {code.co_qualname}"
