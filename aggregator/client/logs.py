"""Recent log lines. Each request and each job has its own, so that an error never shows the data of another one.

A log for each thread would not do: servers reuse threads, and coroutines share one. Hooks at the start and end of a
request would not do either: servers stream and log after the framework has returned, and RQ imports this library in
the middle of a job.

But a request or job is always one call of some function. So we look for that call on the stack, and keep the log among
its local variables. The log is made when it is first needed, and is freed with the call. A traceback still leads to it.

Only work that runs on another stack needs a hook: tasks, another thread's event loop, thread pools and new threads.
For any other job, the program opens a `Scope`, or marks the job with loguru or structlog (`job_marks`). Marked jobs
write to the log of their process or thread, and an error leaves out the lines of other jobs.

Known gaps: the log does not follow work into another thread's uvloop, and under uvloop a failed task that nobody awaits
lacks the lines of its request. A streamed WSGI response shares its request's log only under gunicorn, waitress and the
development servers. Elsewhere, a stream of Flask has its own log, and a stream of Django writes to the process's log.
"""

from __future__ import annotations

import contextlib
import functools
import gc
import sys
import threading
from collections import deque
from contextvars import Context, ContextVar, copy_context
from weakref import WeakValueDictionary

from aggregator.client.capture import VARIABLE_CHARS
from aggregator.client.hidden_attributes import attach, find_attached
from aggregator.client.hosts.coroutines import is_coroutine_function
from aggregator.client.job_marks import NO_MARKS, has_mark_libraries, is_of_other_job, read_marks

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping
    from types import CodeType, FrameType
    from typing import Any

    from aggregator.client.capture import LogLine
    from aggregator.client.job_marks import Marks

KEY = "__aggregator_log__"  # among local variables, in an ASGI scope, on a thread, or on work for a pool
FUNCTIONS_KNOWN = 8_192  # remembered; then all are forgotten

# The roles of functions:
WHOLE = "whole"  # one call is one request or job; the innermost counts
PART = "part"  # an application or middleware; without a known server, the outermost counts
POOL = "pool"  # it runs work that another thread has submitted
STRAY = "stray"  # the garbage collector calls it within any request, about an object of any other
FORWARDER = "forwarder"  # The function runs a log handler, which may log a line that was kept already.
# name of the function: its role, and how the name of its module begins
ROLES: dict[str, tuple[str, str | tuple[str, ...]]] = {
    "handle_request": (WHOLE, "gunicorn.workers."),
    "handle_http2_request": (WHOLE, "gunicorn.workers."),
    "service": (WHOLE, "waitress.channel"),
    "handle_one_request": (WHOLE, ("http.server", "django.core.servers.")),  # also `flask run`
    "handle": (WHOLE, "wsgiref.simple_server"),
    "run_asgi": (WHOLE, "uvicorn.protocols."),
    "_handle": (WHOLE, ("hypercorn.asyncio.task_group", "hypercorn.trio.task_group")),
    "_handle_request": (WHOLE, "aiohttp.web_protocol"),
    "_execute": (WHOLE, ("tornado.web", "huey.api")),
    "trace_task": (WHOLE, "celery.app.trace"),
    "perform_job": (WHOLE, "rq."),
    # Before and after a job, these log its arguments or its failure.
    "task_message_handler": (WHOLE, "celery.worker.strategy"),
    "on_failure": (WHOLE, "celery.worker.request"),
    "on_timeout": (WHOLE, "celery.worker.request"),
    "dequeue_job_and_maintain_ttl": (WHOLE, "rq."),
    "monitor_work_horse": (WHOLE, "rq."),
    "get_response": (PART, "django.core.handlers."),
    "_iter_encoded": (PART, "werkzeug."),  # a streamed response
    "run": (POOL, "concurrent.futures.thread"),
    "call_exception_handler": (STRAY, "asyncio."),
    "_on_stray_record": (STRAY, "aggregator.client.logged.loggers"),
    "_on_unraisable": (STRAY, "aggregator.client.hooks"),
    "report_unread": (STRAY, "aggregator.client.futures"),
    "callHandlers": (FORWARDER, "logging"),
    "_monitor": (FORWARDER, "logging.handlers"),  # It is the thread of a `QueueListener`.
    "emit": (FORWARDER, "loguru._handler"),
    "_queued_writer": (FORWARDER, "loguru._handler"),  # It serves a sink with `enqueue=True`.
    "msg": (FORWARDER, "structlog._output"),  # Its output may be redirected to a logger.
}
# Their lines are about a request even if the server writes them afterwards.
ACCESS_LOGGERS = (
    "aiohttp.access",
    "tornado.access",
    "gunicorn.access",
    "hypercorn.access",
    "uvicorn.access",
    "django.channels.server",
)


class Log:
    """The lines of one request, job, thread or process. When it is full, the oldest line goes."""

    __slots__ = ("era", "is_shared", "lines", "tags", "user", "within")

    def __init__(self, is_shared: bool = False) -> None:
        self.is_shared = is_shared  # It belongs to a process or thread, which may run many jobs.
        self.era: object = None  # see `Logs.clear`
        self.lines: deque[LogLine] = deque()
        self.tags: dict[str, str] = {}  # only a scope has them
        self.user: str | None = None  # Only a scope has a user.
        self.within: Log | None = None  # the request or job in which a scope was opened


class Job:
    """Holds the log lines, marks, tags and user of the request or job in which an error has occurred."""

    __slots__ = ("lines", "marks", "tags", "user")

    def __init__(self, log: Log, lines: tuple[LogLine, ...], marks: Marks) -> None:
        if marks and log.is_shared:
            lines = tuple(line for line in lines if not is_of_other_job(line.marks, marks))
        self.lines, self.marks, self.tags, self.user = lines, marks, log.tags, log.user


_of_task: ContextVar[Log | None] = ContextVar(KEY, default=None)
_FORWARDED = Log()  # `find_log` returns this placeholder for a forwarded line.
_roles: dict[int, tuple[str, CodeType]] = {}
# Each log line skips the functions without a role, which are nearly all of `_roles`.
_without_role: dict[int, CodeType] = {}
# Another thread cannot read `_of_task`, so the report of a hang finds a scope by the frame that has opened it.
_open_scopes: WeakValueDictionary[int, Scope] = WeakValueDictionary()


class Logs:
    """All logs of one client. Each keeps `length` lines."""

    def __init__(self, length: int) -> None:
        self.length = length
        self._of_process = Log(is_shared=True)
        self._era = object()

    def clear(self) -> None:
        """Forget all lines. Nobody has a list of the logs, so each is emptied when it is next used."""
        self._era = object()

    def append(self, line: LogLine, marks: Marks, exception: BaseException | None = None) -> None:
        """Keep a line that the caller logs, perhaps about `exception`, unless a log handler writes that line."""
        if not self.length or (log := find_log(exception, _FORWARDED)) is _FORWARDED:
            return
        if log or line.logger not in ACCESS_LOGGERS:
            line.marks = marks if exception is None else _find_marks(exception)
            self._open(log).append(line)

    def read_job(self, exception: BaseException | None) -> Job:
        """Return the job of an error that the caller reports."""
        return self._make_job(find_log(exception), _find_marks(exception))

    def read_job_of_stack(self, frames: list[FrameType], inherited: Log | None, marks: Marks) -> Job:
        """Return the job of another thread or task. `frames` is its stack, outermost first."""
        for reference in _open_scopes.valuerefs():
            if scope := reference():
                inherited = scope.find_log_in(frames) or inherited
        return self._make_job(_search(reversed(frames), inherited), marks)

    def _make_job(self, log: Log | None, marks: Marks) -> Job:
        log = log or self._of_process
        return Job(log, tuple(self._open(log)), marks if self.length else NO_MARKS)

    def _open(self, log: Log | None) -> deque[LogLine]:
        log = log or self._of_process
        if log.era is not self._era:
            log.lines, log.era = deque(maxlen=self.length), self._era
        elif log.lines.maxlen != self.length:
            log.lines = deque(log.lines, maxlen=self.length)
        return log.lines


class Scope:
    """See `api.scope`. It is for one task or thread at a time."""

    has_named_users = False  # Until a scope has a user, a repeated error need not look for its scope.

    def __init__(self, tags: Mapping[str, object], user: object = None) -> None:
        self._frame: FrameType | None = None
        self._tags: dict[str, str] = {}
        for name, value in tags.items():
            with contextlib.suppress(Exception):  # its text cannot be shown
                self._tags[name] = str(value)[:VARIABLE_CHARS]
        self._user: str | None = None
        if user is not None:
            with contextlib.suppress(Exception):
                self._user, Scope.has_named_users = str(user), True

    def __call__(self, job: Callable[..., Any]) -> Callable[..., Any]:
        def run(*args: Any, **kwargs: Any) -> Any:
            with Scope(self._tags, self._user):
                return job(*args, **kwargs)

        async def run_async(*args: Any, **kwargs: Any) -> Any:
            with Scope(self._tags, self._user):
                return await job(*args, **kwargs)

        return functools.wraps(job)(run_async if is_coroutine_function(job) else run)

    async def __aenter__(self) -> None:
        self._begin()

    async def __aexit__(self, *raised: Any) -> None:
        self.__exit__(*raised)

    def __enter__(self) -> None:
        self._begin()

    def find_log_in(self, frames: list[FrameType]) -> Log | None:
        """Return the log of this scope if one of `frames` has opened it."""
        return self._log if self._frame in frames else None

    def _begin(self) -> None:
        self._outer, self._log = _of_task.get(), Log()
        outer = find_log() or self._log
        self._log.tags = outer.tags | self._tags
        self._log.user = outer.user if self._user is None else self._user
        # A request may learn its user halfway through, and its earlier lines still explain the error.
        if self._user is not None and not outer.is_shared:
            self._log.lines, self._log.era = outer.lines.copy(), outer.era
        with contextlib.suppress(Exception):
            self._frame = sys._getframe(2)  # pyright: ignore[reportPrivateUsage]
            _open_scopes[id(self)] = self
            self._log.within = _search(_walk_stack())
        _of_task.set(self._log)

    def __exit__(self, kind: object, exception: BaseException | None, traceback: object) -> None:
        self._frame = None
        _open_scopes.pop(id(self), None)
        if _of_task.get() is self._log:  # the garbage collector may close a coroutine in any task
            _of_task.set(self._outer)
        if exception is not None:
            attach(exception, "log", self._log)


def find_user(exception: BaseException | None) -> str | None:
    """Return the user of the scope of an error that the caller reports."""
    log = find_log(exception) if Scope.has_named_users else None
    return log and log.user


def _find_marks(exception: BaseException | None) -> Marks:
    """Return the marks of the running job, together with the marks of the block that `exception` has left."""
    if exception is None or not has_mark_libraries():
        return read_marks()
    try:
        context = _find_ended_context(exception)
        marks = read_marks() if context is None else context.copy().run(read_marks)
        return {**marks, **(find_attached(exception, "marks") or {})}
    except Exception:  # The error matters more than its marks.
        return NO_MARKS


def _find_ended_context(exception: BaseException) -> Context | None:
    """Return the context of the task or thread that `exception` has ended, unless that is the running context."""
    callers = list(_walk_stack())
    if any((_roles.get(id(each.f_code)) or _learn_role(each))[0] is STRAY for each in callers):
        return _find_context_of_task(callers) or Context()
    for frame in _walk_traceback(exception):
        if frame.f_code.co_qualname == "Runner.run" and frame.f_globals["__name__"] == "asyncio.runners":
            return frame.f_locals["context"]
        if frame.f_code.co_qualname == "Thread._bootstrap_inner":
            return frame.f_locals["self"]._context
    return None


def find_log(exception: BaseException | None = None, in_handler: Log | None = None) -> Log | None:
    """The log of a scope that `exception` has left, of the request or job that runs now, or of one that it ended.

    A log handler may forward a line that was kept already. To recognise this, pass a placeholder as `in_handler`,
    which is returned instead of the log if a log handler is on the stack.
    """
    try:
        # Each frame costs time for every log line, so the search skips `Logs.append` and the hook that calls it.
        running = _search(_walk_stack(skip=2 if in_handler else 0), _of_task.get(), in_handler)
        if exception is None or (running and running is in_handler):
            return running or _find_log_of_thread()
        return (
            find_attached(exception, "log")
            or running
            or _search(_walk_traceback(exception))
            or _find_log_of_thread()
        )
    except Exception:  # the error matters more than its lines
        return Log()


def _search(
    frames: Iterator[FrameType], inherited: Log | None = None, in_handler: Log | None = None
) -> Log | None:
    """`frames`: innermost first. A server's frame beats `inherited`, which may come from an earlier request."""
    outermost: FrameType | None = None
    for frame in frames:
        role = (_roles.get(id(frame.f_code)) or _learn_role(frame))[0]
        if not role:
            continue
        if role is WHOLE:
            return _prefer_scope(_keep_log_in_frame(frame), inherited)
        if role is PART:
            outermost = frame
        elif role is FORWARDER:
            if in_handler:
                return in_handler
        elif role is STRAY:
            callers = list(frames)
            interrupted = _search(iter(callers), inherited)
            return _find_log_of_task([frame, *callers]) or (Log() if interrupted else None)
        elif log := getattr(frame.f_locals.get("self"), KEY, None):
            return _prefer_scope(log, inherited)
    if inherited or outermost is None:
        return inherited
    return _find_log_of_application(outermost)


def _find_log_of_application(frame: FrameType) -> Log | None:
    scope: Any = frame.f_locals.get("scope", {}) if "scope" in frame.f_code.co_varnames else {}
    if scope.get("type") == "lifespan":  # the start and end of the program
        return None
    return scope.get(KEY) or _keep_log_in_frame(frame)


def _keep_log_in_frame(frame: FrameType) -> Log:
    """Return the log that `frame` stores, and create it on the first call. It is freed with the frame."""
    variables = frame.f_locals
    return variables.get(KEY) or variables.setdefault(KEY, Log())


def _prefer_scope(log: Log, inherited: Log | None) -> Log:
    return inherited if inherited and inherited.within is log else log


def _learn_role(frame: FrameType) -> tuple[str, CodeType]:
    code = frame.f_code
    role, modules = ROLES.get(code.co_name, ("", ()))
    if not str(frame.f_globals.get("__name__")).startswith(modules):
        last = code.co_varnames[: code.co_argcount][-3:]
        role = PART if last == ("scope", "receive", "send") or last[-1:] == ("start_response",) else ""
    if len(_roles) >= FUNCTIONS_KNOWN:
        _without_role.clear()
        _roles.clear()
    known = _roles[id(code)] = (role, code)  # while we hold the code object, no other one has its id
    if not role:
        _without_role[id(code)] = code
    return known


def _walk_stack(skip: int = 0) -> Iterator[FrameType]:
    """Yield the callers of the function that has passed this generator to `_search`, unless they have no role."""
    frame: FrameType | None = sys._getframe(3 + skip)  # pyright: ignore[reportPrivateUsage] - `inspect` loads slowly
    while frame is not None:
        if id(frame.f_code) not in _without_role:
            yield frame
        frame = frame.f_back


def _walk_traceback(exception: BaseException) -> Iterator[FrameType]:
    frames: list[FrameType] = []
    node = exception.__traceback__
    while node is not None:
        frames.append(node.tb_frame)
        node = node.tb_next
    return reversed(frames)


def _find_log_of_thread() -> Log | None:
    # in a foreign thread or a greenlet, `current_thread()` would make a `Thread`, whose hook comes here again
    return getattr(vars(threading)["_active"].get(threading.get_ident()), KEY, None)


def _find_log_of_task(frames: list[FrameType]) -> Log | None:
    context = _find_context_of_task(frames)
    return None if context is None else context.get(_of_task)


def _find_context_of_task(frames: list[FrameType]) -> Context | None:
    """The context of the task or callback whose failure asyncio handles in one of `frames`."""
    handlers = [frame for frame in frames if frame.f_code.co_name == "call_exception_handler"]
    if not handlers:
        return None
    about = handlers[0].f_locals["context"]
    # A plain future has no `get_context()`.
    parts = gc.get_referents(about.get("future"), about.get("task"), about.get("handle"))
    return next((part for part in parts if isinstance(part, Context)), None)


def share_with_tasks(application: Any) -> None:
    """Let the tasks and sync endpoints of a class of ASGI applications write to the log of their request."""
    call = application.__call__

    async def serve(self: Any, scope: Any, *args: Any, **kwargs: Any) -> Any:
        log = outer = _of_task.get()
        with contextlib.suppress(Exception):
            if scope["type"] != "lifespan":
                # a mounted application finds the key
                log = scope[KEY] = _search(_walk_stack(), scope.get(KEY)) or Log()
        _of_task.set(log)
        try:
            return await call(self, scope, *args, **kwargs)
        except BaseException as exception:
            hide_own_frame(exception)
            raise
        finally:
            if _of_task.get() is log:  # the garbage collector may close a coroutine in any task
                _of_task.set(outer)

    replace_method(application, "__call__", serve)


def share_with_loops(module: Any) -> None:
    """Let a coroutine or callback for another thread's event loop write to the log of the request that submits it."""
    call = module.BaseEventLoop.call_soon_threadsafe

    def call_with_log(*args: Any, **kwargs: Any) -> Any:
        if kwargs.get("context") is None and (log := find_log()):
            context = kwargs["context"] = copy_context()
            context.run(_of_task.set, log)
        try:
            return call(*args, **kwargs)
        except BaseException as exception:
            hide_own_frame(exception)
            raise

    replace_method(module.BaseEventLoop, "call_soon_threadsafe", call_with_log)


def hide_own_frame(exception: BaseException) -> None:
    """So a printed traceback has the same signature as without the library."""
    BaseException.with_traceback(exception, getattr(exception.__traceback__, "tb_next", None))


def share_with_pools(module: Any) -> None:
    """Let work for a `ThreadPoolExecutor` write to the log of the request that submits it."""
    _give_log(module._WorkItem, lambda log: log)


def separate_threads(module: Any) -> None:
    """Give a thread that a request makes a log of its own, because it may go on to work for other requests."""
    _give_log(module.Thread, lambda _: Log(is_shared=True))


def _give_log(kind: Any, choose: Callable[[Log], Log]) -> None:
    initialize = kind.__init__

    def initialize_with_log(self: Any, *args: Any, **kwargs: Any) -> None:
        initialize(self, *args, **kwargs)
        if log := find_log():
            with contextlib.suppress(Exception):
                setattr(self, KEY, choose(log))

    replace_method(kind, "__init__", initialize_with_log)


def replace_method(kind: Any, name: str, wrapper: Callable[..., Any]) -> None:
    """Replace a method, unless an earlier client has done so."""
    method = getattr(kind, name)
    if not hasattr(method, KEY):
        setattr(wrapper, KEY, True)
        setattr(kind, name, functools.wraps(method)(wrapper))
