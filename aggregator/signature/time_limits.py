"""Finds the task that has reached its time limit.

Celery and RQ raise an exception wherever the task happens to be when its time is up. So the innermost frames differ in
each occurrence, and only the task's own function names the error.
"""

import re

from aggregator.records.fields import as_map, as_text
from aggregator.records.record import ErrorRecord, bare_name
from aggregator.signature.frames import APP, NOWHERE, Place, place_of
from aggregator.signature.handlers import is_raised_for

_TYPES = ("SoftTimeLimitExceeded", "JobTimeoutException")
# These functions of Celery and RQ call a task.
_RUNNERS = ("trace_task", "__protected_call__", "_execute")
# A decorator passes its arguments on, as in `run(*args, **kwargs)`.
_FORWARDS = re.compile(r"\*\w++, ?\*\*\w++\)")


def find_time_limit(record: ErrorRecord) -> tuple[int, Place] | None:
    """The index of the limit's exception, and the task's function. Other exceptions may wrap the limit's."""
    exceptions = record.exceptions
    index = next((at for at, each in enumerate(exceptions) if bare_name(each.type) in _TYPES), None)
    if index is None:
        return None
    inner = index
    while inner:
        caught, raised = exceptions[inner], exceptions[exceptions[inner].parent]
        if caught.link not in ("cause", "member") and not is_raised_for(raised, caught):
            return None  # A handler has crashed, which is a bug of its own.
        inner = caught.parent
    if task := _find_task(record):
        return index, task
    # The stack trace of a waiting coroutine has no function of the program.
    return (index, NOWHERE) if _read_fingerprint(record) else None


def _read_fingerprint(record: ErrorRecord) -> str:
    """Sentry's SDK and our library name the task in a fingerprint: `["rq", "JobTimeoutException", "jobs.poll"]`."""
    parts = record.fingerprint
    return parts[2] if len(parts) == 3 and parts[1] in _TYPES else ""


def _find_task(record: ErrorRecord) -> Place | None:
    frames = record.exceptions[0].frames
    own = list[tuple[Place, str]]()
    for frame in frames:
        place = place_of(frame, record)
        if place.rank == APP and place.function:
            own.append((place, frame.source))
        elif frame.function.endswith(_RUNNERS) and _is_of_queue(frame.module, frame.file):
            own.clear()  # The earlier frames belong to the worker.
    tasks = (place for place, source in own if not _is_wrapper(place, source))
    return next(tasks, own[-1][0] if own else None)


def _is_of_queue(module: str, file: str) -> bool:
    packages = (module.partition(".")[0], *file.split("/")[-3:-1])
    return "celery" in packages or "rq" in packages


def _is_wrapper(place: Place, source: str) -> bool:
    return place.around or place.function.endswith("__call__") or bool(_FORWARDS.search(source))


def word_title(record: ErrorRecord, task: Place) -> str:
    """The title ends with the function, so it repeats the task's name only if that name is another one."""
    name = as_text(as_map(record.context.get("task")).get("name")) or _read_fingerprint(record)
    is_same = bare_name(name) in ("", bare_name(task.function))
    return f"{'the task' if is_same else name} reached its time limit"
