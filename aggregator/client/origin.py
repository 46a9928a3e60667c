"""Finds the web request, background task and user that an error belongs to, after it has occurred.

Frameworks keep them in local variables of functions that are still running, or that the traceback contains. So nothing
must be recorded while requests succeed. The path and the query may name a person, so they are not part of the context.
"""

from __future__ import annotations

import contextlib
import sys
from itertools import pairwise
from traceback import walk_tb

from aggregator.client.capture import MESSAGE_CHARS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import FrameType
    from typing import Any

    Map = dict[str, Any]

_TIME_LIMITS = {"SoftTimeLimitExceeded": "celery", "JobTimeoutException": "rq"}
# An error outside of these costs nothing here.
WEB = (
    "flask",
    "django",
    "starlette",
    "werkzeug",
    "gunicorn",
    "uvicorn",
    "hypercorn",
    "waitress",
    "uwsgi",
)
FRAMES = 200  # that are searched


def find_origin(exception: BaseException, handled: bool, extra: Map) -> tuple[Map, object, Map]:
    """Return fields for the record's context, the id of the user, and the request's path and query.

    `extra` has the fields of a log record.
    """
    context: Map = {}
    personal: Map = {}
    user: object = None
    if not sys.modules.keys().isdisjoint(WEB):
        request, user = _find_request(exception, extra.get("request"))
        personal = {name: text for name in ("path", "query") if (text := request.pop(name, ""))}
        if request and not handled:  # otherwise the program may still answer 200
            request["status"] = extra.get("status_code", 500)
        if request:
            context["request"] = request
    if task := _find_task(extra):
        context["task"] = task
    return context, user, personal


def _find_request(exception: BaseException, logged: Any) -> tuple[Map, object]:
    found, user = _read_request(logged)
    # objects of the program may do anything, and the error matters more
    with contextlib.suppress(Exception):
        for request in _requests(exception):
            if "route" in found:
                break
            more, someone = _read_request(request)
            found, user = more | found, user or someone
    return found, user


def _requests(exception: BaseException) -> Iterator[Any]:
    """Everything that may describe the request, best first."""
    for frame in _frames(exception):
        names = frame.f_code.co_varnames
        if "scope" in names or "environ" in names or "request" in names:
            values = frame.f_locals
            if "scope" in values and hasattr(values.get("self"), "path_format"):
                yield {**values["scope"], "route": values["self"]}  # `Route.handle` of Starlette
            yield from (values.get(name) for name in ("request", "environ", "scope"))


def _frames(exception: BaseException) -> Iterator[FrameType]:
    """The frames that the exception left, and those that still run, innermost first."""
    left: list[FrameType] = []
    traceback = exception.__traceback__
    while traceback is not None:
        left.append(traceback.tb_frame)
        traceback = traceback.tb_next
    yield from left[: -FRAMES - 1 : -1]
    frame: FrameType | None = sys._getframe(1)  # pyright: ignore[reportPrivateUsage] - `inspect` takes 10 ms to import
    for _ in range(FRAMES):
        # The garbage collector calls these functions within any request, about an object of any other.
        if frame is None or frame.f_code.co_name in (
            "_on_stray_record",
            "_on_unraisable",
            "report_unread",
        ):
            return
        yield frame
        frame = frame.f_back


def _read_request(request: Any) -> tuple[Map, object]:
    """Describe a request object, a WSGI environment or an ASGI scope, and return the id of its user, too."""
    try:
        if hasattr(request, "keys"):
            return _read_map(request)
        attributes: Map = request.__dict__
        if "resolver_match" in attributes:  # Django
            user = getattr(attributes.get("_cached_user"), "pk", None)
            route = getattr(request.resolver_match, "route", None)
            return _describe(request.method, route, request.path, request.META.get("QUERY_STRING")), user
        if hasattr(request, "url_rule"):
            flask: Any = sys.modules["flask"]
            # Flask-Login has loaded it; `get_id()` could query a database
            user = flask.g.get("_login_user") if flask.has_app_context() else None
            route, path = getattr(request.url_rule, "rule", None), request.root_path + request.path
            return _describe(request.method, route, path, request.query_string), _read_id(user)
        return _read_map(attributes["scope"])  # Starlette
    except Exception:  # another object with the same name
        return {}, None


def _read_map(request: Map) -> tuple[Map, object]:
    if hasattr(request.get("werkzeug.request"), "url_rule"):
        return _read_request(request["werkzeug.request"])
    if "REQUEST_METHOD" in request:
        # WSGI decodes the bytes of a path as Latin-1.
        path = f"{request.get('SCRIPT_NAME', '')}{request.get('PATH_INFO', '')}".encode(
            "latin-1", "replace"
        )
        return _describe(request["REQUEST_METHOD"], None, path, request.get("QUERY_STRING")), None
    # since FastAPI 0.137, the route itself lacks the prefix of its router
    whole = request.get("fastapi", {}).get("effective_route_context")
    route = getattr(whole, "path", None) or getattr(request.get("route"), "path", None)
    described = _describe(request["method"], route, request.get("path"), request.get("query_string"))
    return described, _read_id(request.get("user"))


def _read_id(user: object) -> object:
    known: Map = getattr(user, "__dict__", {})
    return known.get("id") or known.get("username")


def _describe(method: str, route: str | None, path: object, query: object) -> Map:
    described = {"method": method, "path": _read_text(path), "query": _read_text(query)}
    return described | {"route": route} if route else described


def _read_text(value: object) -> str:
    text = value.decode(errors="replace") if type(value) is bytes else value
    return text[:MESSAGE_CHARS] if type(text) is str else ""


def _find_task(extra: Map) -> Map:
    """The task of Celery or RQ that this thread works on, or that a log record is about."""
    with contextlib.suppress(Exception):
        if "job_id" in extra and "func" in extra:  # RQ has forgotten its failed job already.
            return {"name": str(extra["func"]), "id": extra["job_id"]}
        if state := sys.modules.get("celery._state"):
            task = state.get_current_task()
            return {"name": task.name, "id": task.request.id} if task else {}
        if jobs := sys.modules.get("rq.job"):
            job = jobs.get_current_job()
            return {"name": job.func_name, "id": job.id} if job else {}
    return {}


def name_time_limit(exception: BaseException, task: str) -> tuple[str, ...]:
    """Return the fingerprint that Sentry's SDK gives to a task's time limit, if the stack trace cannot tell the task.

    A task may inherit its function, or a shared helper may catch the exception. While a coroutine of RQ waits, the
    stack trace shows only the event loop, so such a job always gets the fingerprint.
    """
    kind = type(exception).__name__
    if kind not in _TIME_LIMITS:
        return ()
    frames = [frame for frame, _ in walk_tb(exception.__traceback__)]
    is_async = any(
        caller.f_code.co_name == "_execute" and callee.f_globals.get("__package__") == "asyncio"
        for caller, callee in pairwise(frames)
    )
    functions = {task.rpartition(".")[2]}
    if state := sys.modules.get("celery._state"):  # Celery names the class of a task after its function.
        functions.add(type(state.get_current_task()).__name__)
    has_function = any(frame.f_code.co_name in functions for frame in frames)
    return () if has_function and not is_async else (_TIME_LIMITS[kind], kind, task)


def find_task_arguments() -> Map:
    """The arguments of the task of Celery or RQ that this thread works on."""
    with contextlib.suppress(Exception):
        if (state := sys.modules.get("celery._state")) and (task := state.get_current_task()):
            return {"args": task.request.args, "kwargs": task.request.kwargs}
        if (jobs := sys.modules.get("rq.job")) and (job := jobs.get_current_job()):
            return {"args": job.args, "kwargs": job.kwargs}
    return {}
