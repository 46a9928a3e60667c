"""The control server: HTTP with JSON over a Unix socket that only the owner and root may use.

Every answer is a struct of `schemas`, or `{"error": text}`. Then the status names the cause: 400 the request, 404 an
unknown name, 409 the settings, 421 it needs a full node, 507 the disk, 500 a bug.
A request that fails ends no other one.
"""

import os
import socket
from collections.abc import Awaitable, Callable, Iterator
from contextlib import aclosing
from itertools import islice
from typing import TYPE_CHECKING, Any, cast
from urllib.parse import quote, unquote

import msgspec
import structlog
import trio
from hypercorn.config import Config as ServerConfig
from hypercorn.trio import serve as hypercorn_serve  # pyright: ignore[reportUnknownVariableType]  # see Serve
from hypercorn.trio.tcp_server import TCPServer
from starlette.applications import Starlette
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.routing import Route
from starlette.types import Receive, Scope, Send

from aggregator.base.steps import Slowly
from aggregator.base.text import UNREADABLE, brief
from aggregator.search.filters import ERROR_FILTERS
from node.api.errors.index import UnknownNameError
from node.api.errors.search import BadFilterError
from node.api.metrics import CONTENT_TYPE, CommonMetrics
from node.api.refusals import BadRequestError, LightNodeError, NoFleetError
from node.api.schemas.decisions import USER_HEADER, DecisionRequest
from node.api.schemas.erase import EraseRequest
from node.api.schemas.errors import FILTERS_HEADER, NOTE_HEADER, ErrorFilter
from node.api.schemas.fleet import Ban, Rotate, SettingChange
from node.api.schemas.issues import Panic
from node.api.schemas.jobs import JobRemoval
from node.api.schemas.occurrences import OccurrenceFilter
from node.api.schemas.patterns import MatchRequest, PatternRequest
from node.api.schemas.releases import ReleaseFilter
from node.api.schemas.rules import RuleRemoval, RuleRequest
from node.api.schemas.status import ChatTest, RepositoryCheck
from node.clock import run_in_slices
from node.config import SetupError
from node.store import StoreError

if TYPE_CHECKING:
    from node.api.commands import Commands
    from node.api.errors.queries import ErrorList
    from node.api.fleet.faults import OwnMachine
    from node.api.light import LightAnswers
    from node.api.queries import Queries

ONLY_OWN = "This light node shows only the errors of this machine."
BODY_BYTES = 64 * 1024  # of a request; a decision is far smaller
HEAD_BYTES = 512 * 1024  # of a request; its address may hold a search, with 12 bytes for a character
GRACE = 2.0  # seconds that open requests get at the end
PART = 100  # rows of a list that are encoded and sent at once
BACKLOG = 512  # connections that wait to be accepted
ABOUT_ERRORS = (
    "status",
    "errors",
    "search",
    "bundles",
    "issues",
    "stats",
    "decisions",
    "ci",
    "releases",
    "faults",
)  # get the filer's answer

Handler = Callable[[Request], Awaitable[object]]
Handlers = dict[tuple[str, str], Handler]  # by method and path; the first match wins
Serve = Callable[..., Awaitable[None]]  # hypercorn's own type leaves parts unknown

_log = structlog.get_logger("control")


async def serve(
    listening: socket.socket,
    application: Starlette,
    task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
    tls: tuple[str, str] | None = None,
) -> None:
    """Answer on `listening`, which the caller closes, until cancelled. `tls`: the files of certificate and key."""
    config = ServerConfig()
    config.bind = [f"fd://{os.dup(listening.fileno())}"]  # hypercorn closes what it was given
    config.backlog = BACKLOG  # the default is smaller
    config.h11_max_incomplete_size = config.h2_max_header_list_size = HEAD_BYTES
    config.graceful_timeout = GRACE
    config.certfile, config.keyfile = tls or (None, None)
    config.accesslog = None
    config.errorlog = None
    cast("Any", TCPServer).run = _run_alone  # for the whole process
    await cast("Serve", hypercorn_serve)(application, config, task_status=task_status)


def control_application(queries: Queries, commands: Commands, metrics: CommonMetrics) -> Starlette:
    async def bundle(request: Request) -> object:
        if request.query_params.get("dry_run"):
            return await as_filer(lambda _: queries.dry_run())(request)
        if not request.query_params.get("fleet"):
            return await commands.bundle()
        summary = await commands.bundle(fleet=True)
        await queries.consult_filers()
        return await queries.with_held(summary)

    def as_filer(run: Handler) -> Handler:
        async def handler(request: Request) -> object:
            note = await queries.consult_filers()
            return await _with_note(await run(request), note)

        return handler

    async def notify(_request: Request) -> object:
        await commands.test_notifications()
        return await queries.notifications()

    async def test_chat(request: ChatTest) -> object:
        await commands.test_notifications(request.name)
        return await queries.notifications()

    async def peers(request: Request) -> object:
        if request.query_params.get("brief"):
            return await queries.peers()
        return StreamedList(await queries.all_peers())

    async def light_machines(request: Request) -> object:
        return StreamedList(await queries.light_machines(bool(request.query_params.get("brief"))))

    handlers: Handlers = {
        ("GET", "status"): lambda _: queries.status(),
        ("GET", "decisions"): lambda request: queries.decisions(
            bool(request.query_params.get("history"))
        ),
        ("GET", "errors/{name}/preview"): lambda request: queries.preview(request.path_params["name"]),
        **_error_handlers(queries),
        ("GET", "releases"): lambda request: queries.releases(_read_release_filter(request)),
        ("GET", "releases/{name}"): lambda request: queries.release(
            request.path_params["name"], _read_release_filter(request)
        ),
        ("GET", "bundles"): lambda _: queries.bundles(),
        ("GET", "issues"): lambda _: queries.issues(),
        ("GET", "digest"): lambda request: queries.digest(request.query_params.get("since", "")),
        ("GET", "ci"): lambda _: queries.ci(),
        ("GET", "jobs"): lambda _: queries.jobs(),
        ("POST", "jobs/remove"): _with_body(JobRemoval, commands.remove_job),
        ("GET", "rules"): lambda _: commands.rules.rows(),
        ("POST", "rules"): _with_body(RuleRequest, commands.rules.add),
        ("POST", "rules/remove"): _with_body(RuleRemoval, commands.rules.remove),
        ("GET", "pulls"): lambda _: queries.pulls(),
        ("GET", "fixes"): lambda _: queries.fix_report(),
        ("GET", "causes"): lambda _: queries.proven_causes(),
        ("GET", "actions"): lambda _: queries.actions(),
        ("POST", "panic"): _with_body(Panic, commands.panic),
        ("GET", "notify"): lambda _: queries.notifications(),
        ("GET", "peers"): peers,
        ("GET", "light"): lambda _: queries.light_summary(),
        ("GET", "light/machines"): light_machines,
        ("GET", "faults"): lambda _: queries.faults(),
        **_machine_handlers(commands.machine),
        ("GET", "leader"): lambda _: queries.leader(),
        ("GET", "settings"): lambda _: queries.settings(),
        ("POST", "settings"): _with_body(SettingChange, commands.change_setting),
        ("POST", "bundle"): bundle,
        ("POST", "notify"): notify,
        ("POST", "notify/chat"): _with_body(ChatTest, test_chat),
        ("POST", "decisions"): _with_user(DecisionRequest, commands.decide),
        ("POST", "patterns"): _with_user(PatternRequest, commands.patterns.merge_like),
        ("POST", "erase"): _with_user(EraseRequest, commands.erase),
        ("POST", "bans"): _with_body(Ban, commands.ban),
        ("POST", "keys"): _with_body(Rotate, commands.rotate_key),
        ("POST", "reload"): lambda _: commands.reload(),
        ("POST", "doctor"): lambda request: commands.doctor(bool(request.query_params.get("offline"))),
        ("POST", "doctor/repository"): _with_body(RepositoryCheck, commands.check_repository),
        ("POST", "model"): lambda _: queries.try_models(),
    }
    about_errors = {
        key: as_filer(run) for key, run in handlers.items() if key[1].startswith(ABOUT_ERRORS)
    }
    return _make_application(handlers | about_errors, metrics)


def light_application(answers: LightAnswers, metrics: CommonMetrics) -> Starlette:
    async def refuse(_request: Request) -> object:
        raise answers.make_refusal()

    def as_own(run: Handler) -> Handler:
        async def handler(request: Request) -> object:
            return await _with_note(await run(request), ONLY_OWN)

        return handler

    handlers: Handlers = {
        ("GET", "status"): lambda _: answers.status(),
        ("GET", "errors/{name}/preview"): refuse,
        **{key: as_own(run) for key, run in _error_handlers(answers).items()},
        **_machine_handlers(answers.machine),
        ("POST", "reload"): lambda _: answers.reload(),
        ("POST", "doctor"): lambda _: answers.doctor(),
        ("GET", "{name}"): refuse,
        ("POST", "{name}"): refuse,
    }
    return _make_application(handlers, metrics)


def _machine_handlers(machine: OwnMachine) -> Handlers:
    def read_disk(request: Request) -> int:
        return msgspec.convert(request.query_params.get("disk", 0), int, strict=False)

    return {
        ("GET", "machine"): lambda request: machine.check(read_disk(request)),
        ("POST", "machine/clear"): lambda request: machine.clear(read_disk(request)),
    }


def _error_handlers(errors: ErrorList) -> Handlers:
    def read_filter(request: Request, **usual: object) -> OccurrenceFilter:
        return msgspec.convert({**usual, **request.query_params}, OccurrenceFilter, strict=False)

    return {
        ("GET", "errors"): lambda request: _with_filter_names(errors.errors(_filter_of(request))),
        ("GET", "search"): lambda request: _with_filter_names(errors.search(_filter_of(request))),
        ("GET", "errors/{name}/occurrences"): lambda request: errors.occurrences(
            request.path_params["name"], read_filter(request)
        ),
        ("GET", "errors/{name}"): lambda request: errors.show(
            request.path_params["name"],
            read_filter(request, limit=10, nearby=True),
            brief=bool(request.query_params.get("brief")),
        ),
        ("GET", "patterns"): lambda _: errors.patterns.rows(),
        ("POST", "patterns/match"): _with_body(MatchRequest, errors.patterns.match),
        ("GET", "stats"): lambda request: errors.stats(
            bool(request.query_params.get("brief")),
            machines=request.query_params.get("list_machines") != "none",
        ),
    }


def _make_application(handlers: Handlers, metrics: CommonMetrics) -> Starlette:
    async def exposition(_request: Request) -> object:
        return Response(await metrics.exposition(), media_type=CONTENT_TYPE)

    routes = [
        # the name of an issue may have slashes
        Route(f"/v1/{path}".replace("{name}", "{name:path}"), _endpoint(run), methods=[method])
        for (method, path), run in handlers.items()
    ]
    return Starlette(routes=[*routes, Route("/metrics", _endpoint(exposition))])


async def _with_note(answer: object, note: str) -> Response:
    response = await _respond(answer)
    if note:
        response.headers[NOTE_HEADER] = quote(note, safe=" ,:;'")
    return response


async def _with_filter_names(answer: Awaitable[object]) -> Response:
    """A node ignores unknown parameters, so a newer client needs these names to tell whether its filters applied."""
    response = await _respond(await answer)
    response.headers[FILTERS_HEADER] = ",".join(ERROR_FILTERS)
    return response


def _filter_of(request: Request) -> ErrorFilter:
    return msgspec.convert(dict(request.query_params), ErrorFilter, strict=False)


def _read_release_filter(request: Request) -> ReleaseFilter:
    return msgspec.convert(dict(request.query_params), ReleaseFilter, strict=False)


def _with_body[T](body: type[T], run: Callable[[T], Awaitable[object]]) -> Handler:
    async def handler(request: Request) -> object:
        data = bytearray()
        async with aclosing(request.stream()) as stream:
            async for chunk in stream:
                data += chunk
                if len(data) > BODY_BYTES:
                    raise BadRequestError(f"the request is larger than {BODY_BYTES} bytes")
        return await run(msgspec.json.decode(data, type=body))

    return handler


def _with_user[T](body: type[T], run: Callable[[T, str], Awaitable[object]]) -> Handler:
    """`run` also gets the name of the person who gives the command."""

    def handler(request: Request) -> Awaitable[object]:
        user = unquote(request.headers.get(USER_HEADER, ""))
        return _with_body(body, lambda asked: run(asked, user))(request)

    return handler


def _endpoint(run: Handler) -> Callable[[Request], Awaitable[Response]]:
    async def endpoint(request: Request) -> Response:
        try:
            return await _respond(await run(request))
        except UnknownNameError as error:
            status, text = 404, brief(error)
        except (BadFilterError, BadRequestError, NoFleetError, *UNREADABLE) as error:
            status, text = 400, brief(error)
        except SetupError as error:
            status, text = 409, str(error)
        except LightNodeError as error:
            status, text = 421, str(error)
        except StoreError as error:
            status, text = 507, str(error)
        except ClientDisconnect:
            status, text = 400, "the request is incomplete"
        except Exception as error:  # a bug in one request must not end the others
            _log.error(
                "request failed", reason=type(error).__name__, place=request.url.path, exc_info=True
            )
            status, text = 500, f"the node failed to answer ({type(error).__name__}): see its log"
        return _json({"error": text}, status)

    return endpoint


async def _respond(answer: object) -> Response:
    if isinstance(answer, list):
        return ListResponse(await run_in_slices(_encode(cast("list[object]", answer))))
    return answer if isinstance(answer, Response) else _json(answer)


class ListResponse(Response):
    """A list as JSON. It may have 100,000 rows, so it is encoded and sent in parts."""

    def __init__(self, parts: list[bytes]) -> None:
        size = str(sum(map(len, parts)))
        super().__init__(headers={"content-length": size}, media_type="application/json")
        self._parts = parts

    async def __call__(self, _scope: Scope, _receive: Receive, send: Send) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": self.raw_headers})
        for part in self._parts:
            await send({"type": "http.response.body", "body": part, "more_body": True})
        await send({"type": "http.response.body"})


class StreamedList(Response):
    """A list as JSON that may not fit into memory. Each part is sent before the next one is read."""

    ROWS = 50  # in one part

    def __init__(self, rows: Iterator[object]) -> None:
        super().__init__(media_type="application/json")
        del self.headers["content-length"]
        self._rows = rows

    async def __call__(self, _scope: Scope, _receive: Receive, send: Send) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": self.raw_headers})
        await send({"type": "http.response.body", "body": b"[", "more_body": True})
        comma = b""
        while rows := list(islice(self._rows, self.ROWS)):
            part, comma = comma + msgspec.json.encode(rows)[1:-1], b","
            await send({"type": "http.response.body", "body": part, "more_body": True})
            await trio.lowlevel.checkpoint()
        await send({"type": "http.response.body", "body": b"]"})


def _encode(rows: list[object]) -> Slowly[list[bytes]]:
    parts = [b"["]
    for start in range(0, len(rows), PART):
        yield
        inner = msgspec.json.encode(rows[start : start + PART])[1:-1]
        parts.append(b"," + inner if start else inner)
    return [*parts, b"]"]


def _json(value: object, status: int = 200) -> Response:
    return Response(msgspec.json.encode(value), status, media_type="application/json")


# One connection must not end or block the node.
#
# hypercorn lets every error of a connection climb up to its caller. An example is a client that disconnects
# in the middle of a body while the application answers.


_run = TCPServer.run


async def _run_alone(connection: TCPServer) -> None:
    try:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(_close_when_cancelled, connection)
            await _run(connection)
            nursery.cancel_scope.cancel()
    except* trio.BusyResourceError:
        _log.debug("client disconnected in the middle of a request")
    except* Exception as errors:
        reason = ", ".join(type(each).__name__ for each in errors.exceptions)
        _log.error("connection failed", reason=reason, exc_info=True)


async def _close_when_cancelled(connection: TCPServer) -> None:
    """hypercorn shields its writes, so a client that reads nothing could keep the node from stopping."""
    async with connection.stream:
        await trio.sleep_forever()
