"""Opens the control socket, the port for metrics and the port for SDKs, unless systemd has opened them."""

import contextlib
import dataclasses
import math
import socket
from collections.abc import Callable
from typing import TYPE_CHECKING

import structlog
import trio

from node.api.on_demand import Serve, serve_on_demand
from node.config import Places, SetupError
from node.config.extras import require_node_extra
from node.config.live import LiveSettings
from node.config.schema import value_of
from node.http_server import HttpServer
from node.ingest.sentry import SentryReceiver
from node.ingest.sockets import Bound, Passed, bind_control, bind_loopback, bind_port

if TYPE_CHECKING:
    from starlette.applications import Starlette

    from node.api.metrics import CommonMetrics

log = structlog.get_logger("node")

REMOTE = "sentry.remote_listen"
LOOK = 2.0  # seconds between two attempts to open the port for Sentry SDKs


def use_passed_sockets(paths: Places, passed: Passed) -> Places:
    """The paths of the sockets as they are. The settings do not move a socket that systemd keeps open."""
    passed = {role: bound for role, bound in passed.items() if role != "sentry"}
    moved = {role: bound.path for role, bound in passed.items() if getattr(paths, role) != bound.path}
    for role, path in moved.items():
        log.warning(
            "the socket path from systemd overrides the settings",
            place=str(path),
            settings=str(getattr(paths, role)),
        )
    return dataclasses.replace(paths, **moved, passed=frozenset(passed))


async def serve_control(
    nursery: trio.Nursery,
    settings: LiveSettings,
    paths: Places,
    passed: Passed,
    control: Starlette,
    metrics: CommonMetrics,
) -> None:
    """Start to answer on the control socket, and on the port for metrics if there is one."""
    await nursery.start(serve_socket, passed.get("control"), paths, control)
    if address := settings.local.config.control.metrics:
        await nursery.start(serve_port, address, metrics)


async def serve_socket(
    passed: Bound | None,
    paths: Places,
    control: Starlette,
    task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Answer on the control socket. Raises `SocketError` before it has started."""
    from node.api.server import serve  # A light node starts without it.

    with contextlib.closing(passed or bind_control(paths)) as bound:
        await serve(bound.socket, control, task_status)


async def serve_socket_on_demand(
    passed: Bound | None,
    paths: Places,
    load: Callable[[], Serve],
    task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Like `serve_socket`, but it calls `load` for the first client."""
    with contextlib.closing(passed or bind_control(paths)) as bound:
        await serve_on_demand(bound.socket, load, task_status)


async def serve_port(
    address: str, metrics: CommonMetrics, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED
) -> None:
    """Serve the metrics on a loopback port. Any user can take that port first, so the node also runs without it."""
    try:
        bound = bind_loopback(address)
    except SetupError as error:
        log.error("the metrics port stays closed until the node restarts", reason=str(error))
        task_status.started()
        return
    await metrics.serve(bound, task_status)


async def serve_sentry(
    settings: LiveSettings,
    sentry: SentryReceiver,
    passed: Bound | None,
    task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Serve SDKs on the addresses that the settings name now."""
    sentry.accept_key(settings.config.sentry.key_hash)
    settings.on_reload(lambda: sentry.accept_key(settings.config.sentry.key_hash))
    troubles: dict[str, str] = {}
    async with trio.open_nursery() as nursery:
        for setting in ("sentry.listen", REMOTE):
            await nursery.start(_serve_address, setting, settings, sentry, passed, troubles)
        task_status.started()


async def _serve_address(
    setting: str,
    settings: LiveSettings,
    sentry: SentryReceiver,
    passed: Bound | None,
    troubles: dict[str, str],
    task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
) -> None:
    """If it cannot be opened, try again and again: Docker may make its bridge after the node has started."""
    reloaded, is_remote = trio.lowlevel.ParkingLot(), setting == REMOTE
    settings.on_reload(reloaded.unpark_all)
    while True:
        address = value_of(settings.config, setting)
        async with trio.open_nursery() as nursery:
            trouble = ""
            try:
                if address:
                    require_node_extra("the port for SDKs")
                    sentry.load_key()
                    bound = bind_port(address, setting) if is_remote else open_port(address, passed)
                    await nursery.start(HttpServer(sentry.answer, is_remote=is_remote).run, bound)
            except SetupError as error:
                trouble = str(error)
                if trouble != troubles.get(setting):
                    log.error("Sentry SDKs cannot report", reason=trouble)
            troubles[setting] = trouble
            sentry.trouble = next(filter(None, troubles.values()), "")
            task_status.started()
            task_status = trio.TASK_STATUS_IGNORED
            with trio.move_on_after(LOOK if trouble else math.inf):
                while value_of(settings.config, setting) == address:
                    await reloaded.park()
            nursery.cancel_scope.cancel()


def open_port(address: str, passed: Bound | None) -> socket.socket:
    """The port for Sentry SDKs, which systemd may have opened already. Raises `SocketError`."""
    if passed and address == "{}:{}".format(*passed.socket.getsockname()):
        return passed.socket.dup()
    return bind_loopback(address, "sentry.listen")
