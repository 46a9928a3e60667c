"""Tells which exceptions are no bugs: stops, the mistakes of a server's callers, and those that the program has listed.

A lost connection looks the same whether the program has accepted it or has opened it. So the traceback decides: the
connection is a caller's if the code of a server was using it. In doubt, the exception is reported.
"""

from __future__ import annotations

import contextlib
import re
import select
import sys
from traceback import walk_stack, walk_tb

from aggregator.client.capture import is_library, members_of
from aggregator.client.reraise import is_raised_again

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Mapping
    from types import FrameType
    from typing import Any

CANCELLATIONS = (("asyncio.exceptions", "CancelledError"), ("trio", "Cancelled"))
# With these, a framework answers a remote caller, or says that the caller has gone.
ANSWERS = (
    "aiohttp.http_exceptions.BadHttpMessage",
    "aiohttp.web_protocol.RequestPayloadError",
    "django.core.exceptions.DisallowedHost",
    "django.http.multipartparser.MultiPartParserError",
    "django.http.request.UnreadablePostError",
    "fastapi.exceptions.RequestValidationError",
    "gradio.exceptions.Error",
    "gunicorn.http.errors.ParseException",
    "starlette.requests.ClientDisconnect",
    "starlette.websockets.WebSocketDisconnect",
    "uvicorn.protocols.utils.ClientDisconnected",
    "waitress.channel.ClientDisconnected",
)
# These are answers only within a request, and only if the attribute, where one is named, is from 400 to 499.
HTTP_ERRORS = {
    "aiohttp.web_exceptions.HTTPException": "status_code",
    "django.core.exceptions.BadRequest": "",
    "django.core.exceptions.PermissionDenied": "",
    "django.http.response.Http404": "",
    "falcon.http_error.HTTPError": "status_code",
    "litestar.exceptions.http_exceptions.HTTPException": "status_code",
    "rest_framework.exceptions.APIException": "status_code",
    "sanic.exceptions.SanicException": "status_code",
    "starlette.exceptions.HTTPException": "status_code",
    "tornado.web.HTTPError": "status_code",
    "werkzeug.exceptions.HTTPException": "code",
}
BROKEN_CONNECTIONS = (
    *(f"builtins.{name}Error" for name in ("BrokenPipe", "ConnectionAborted", "ConnectionReset")),
    "asyncio.exceptions.IncompleteReadError",
    "ssl.SSLError",
    "websockets.exceptions.ConnectionClosed",
    "websockets.exceptions.InvalidHandshake",
)
# The beginnings of module names. Servers and clients share the transports.
SERVERS = (
    *("socketserver", "http.server", "wsgiref.", "xmlrpc.server", "aiohttp.web", "django.core.servers."),
    *("cheroot.", "gunicorn.", "hypercorn.", "uvicorn.", "waitress.", "werkzeug.serving"),
    *(f"websockets.{kind}server" for kind in ("", "asyncio.", "sync.", "legacy.")),
)
WEB_FRAMEWORKS = (
    "django.core.handlers.",
    "falcon.",
    "flask.app",
    "litestar.",
    "sanic.",
    "starlette.",
    "tornado.web",
)
OUTSIDE_REQUESTS = ("asyncio.events", "asyncio.runners", "starlette.background")
TRANSPORTS = (
    *("socket", "ssl", "shutil", "asyncio", "gevent", "eventlet", "websockets"),
    *("aiohttp.base_protocol", "aiohttp.http_writer", "aiohttp.streams"),
)
# By logger: the errors that a server logs about a malformed request, without an exception of their own.
COMPLAINTS = {
    "werkzeug": r"\] (?:code (?:4\d\d|501|505), message|Request timed out:) ",
    "uvicorn.error": r"\AInvalid UTF-8 sequence received from client",
}
OUTER_FRAMES = 8  # One of them has the connection that a server of the standard library has accepted.


def is_stop(exception: BaseException) -> bool:
    """Whether somebody only asked the program to stop. For a group, this must be true of all members."""
    if isinstance(exception, (KeyboardInterrupt, SystemExit, GeneratorExit)):
        return True
    if isinstance(exception, BrokenPipeError):
        return _is_stdout_closed()
    if members := members_of(exception):
        return all(is_stop(member) for member in members)
    for module, name in CANCELLATIONS:
        # a program that raises it has loaded the module
        kind = getattr(sys.modules.get(module), name, None)
        if kind is not None and isinstance(exception, kind):
            return True
    return False


def _is_stdout_closed() -> bool:
    """Whether nobody reads the output of the program any more, as in `program | head`."""
    try:
        poll = select.poll()
        poll.register(sys.stdout.fileno(), 0)
        return any(event & (select.POLLERR | select.POLLHUP) for _, event in poll.poll(0))
    except OSError, ValueError, AttributeError:
        return False


def is_listed(exception: BaseException, names: Collection[str]) -> bool:
    """Whether its class, or a base class, has one of these names. For a group, this must be true of all members."""
    if not names:
        return False
    for kind in type(exception).__mro__:
        full = f"{kind.__module__}.{kind.__qualname__}".replace("__mp_main__", "__main__")
        if full in names or kind.__name__ in names or any(_resolve(name) is kind for name in names):
            return True
    members = members_of(exception)
    return bool(members) and all(is_listed(member, names) for member in members)


def is_logger_listed(logger: str, names: Collection[str]) -> bool:
    """Whether `names` has this logger or one of its parents: `logger:urllib3` covers `urllib3.connectionpool`."""
    return any(f"logger:{logger}.".startswith(f"{name}.") for name in names)


def _resolve(name: str) -> object:
    """Packages export their classes under shorter names, such as `requests.Timeout`."""
    module, _, attribute = name.rpartition(".")
    return vars(sys.modules[module]).get(attribute) if module in sys.modules else None


def is_complaint(logger: str, text: str, fields: Mapping[str, Any]) -> bool:
    """Whether a server has logged this error about a bad request. `fields` are those of the log record."""
    if logger.startswith("django.security."):
        return fields.get("status_code") in range(400, 500)
    return logger in COMPLAINTS and bool(re.search(COMPLAINTS[logger], text))


def is_callers_mistake(exception: BaseException) -> bool:
    """Whether a caller of the program's own server has hung up, or has sent a bad request."""
    if members := members_of(exception):
        return all(map(is_callers_mistake, members))
    for kind in type(exception).__mro__[:-3]:  # The last ones are Exception, BaseException and object.
        name = f"{kind.__module__}.{kind.__qualname__}"
        if name in ANSWERS:
            return True
        if name in HTTP_ERRORS:
            status = getattr(exception, HTTP_ERRORS[name], None) if HTTP_ERRORS[name] else 400
            return status in range(400, 500) and _is_answered(exception)
        if name in BROKEN_CONNECTIONS:
            return _is_incoming(exception)
    return False


def _is_answered(exception: BaseException) -> bool:
    """Whether a framework turns it into the answer to a request. In a background task, a 404 is a failure."""
    node = exception.__traceback__
    if node and not is_library(node.tb_frame.f_code.co_filename) and not is_raised_again(exception):
        return False  # The program has caught it, and answers in its own way.
    for frame, _ in walk_stack(sys._getframe()):  # pyright: ignore[reportPrivateUsage]
        module = str(frame.f_globals.get("__name__"))
        if module in OUTSIDE_REQUESTS:
            break
        if module.startswith(SERVERS + WEB_FRAMEWORKS):
            return True
    return False


def _is_incoming(exception: BaseException) -> bool:
    frames = [frame for frame, _ in walk_tb(exception.__traceback__)]
    for frame in reversed(frames):
        module = str(frame.f_globals.get("__name__"))
        if not is_library(frame.f_code.co_filename):  # The program has used a connection directly.
            return any(map(_has_lost_caller, frames[:OUTER_FRAMES]))
        if module.startswith("websockets."):  # Both ends run the same code, but on different classes.
            module = type(frame.f_locals.get("self")).__module__.replace("builtins", module)
        if module.startswith(SERVERS):
            return True
        if module == "aiohttp.streams" and exception.args == (
            "Connection lost",
        ):  # Only its server says so.
            return True
        if module not in TRANSPORTS and module.partition(".")[0] not in TRANSPORTS:
            return False
    return False


def _has_lost_caller(frame: FrameType) -> bool:
    """Whether the frame serves a caller of `socketserver` or `asyncio.start_server` whose connection is broken."""
    if frame.f_code.co_name == "finish_request" and frame.f_globals.get("__name__") == "socketserver":
        try:
            frame.f_locals["request"].getpeername()
        except OSError:
            return True
    writer: Any = getattr(sys.modules.get("asyncio.streams"), "StreamWriter", None)
    with contextlib.suppress(AttributeError, KeyError):
        arguments = frame.f_code.co_varnames[: frame.f_code.co_argcount] if writer else ()
        for value in (frame.f_locals[name] for name in arguments):
            if type(value) is writer and value._protocol._client_connected_cb and value.is_closing():
                return True
    return False
