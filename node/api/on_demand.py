"""Loads the control server when its first client connects. Most workers have no client, and save that memory.

The package may have been upgraded since the node started. New modules would not fit the loaded ones, so the node then
tells each client to restart it, and goes on counting and delivering errors.
"""

import gc
import socket
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path

import msgspec
import structlog
import trio

import aggregator

log = structlog.get_logger("control")

BACKLOG = 512  # This many clients can wait while the server is loaded.
PATIENCE = 2.0  # A refused client has this many seconds to send its request and read the answer.
RESTART = "restart the node (service: systemctl restart error-aggregator)"
EFFECT = "which affects commands, but not the delivery of errors"
UPGRADED = "error-aggregator was upgraded or reinstalled after this node started"

Serve = Callable[[socket.socket], Awaitable[None]]


def _read_installation() -> tuple[int, int] | None:
    """Returns a value that changes with every installation, or None if the package was removed."""
    try:
        status = Path(aggregator.__file__).stat()
    except FileNotFoundError:
        return None
    return status.st_mtime_ns, status.st_size


_INSTALLATION = _read_installation()


async def serve_on_demand(
    listening: socket.socket,
    load: Callable[[], Serve],
    task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Runs until it is cancelled. `load` imports the server. It runs in a thread, so that counting goes on."""
    listening.listen(BACKLOG)
    task_status.started()
    logged = ""
    while True:
        await trio.lowlevel.wait_readable(listening)
        try:
            if _read_installation() == _INSTALLATION:
                serve = await trio.to_thread.run_sync(load)
                break
            reason = UPGRADED
        except Exception as error:  # A partly replaced package can raise anything.
            reason = f"the node could not load its control server ({type(error).__name__}: {error})"
        if reason != logged:
            log.warning("cannot answer commands", reason=reason, remedy=RESTART)
            logged = reason
        await _refuse_client(listening, f"{reason}, {EFFECT}. To fix it: {RESTART}")
    gc.freeze()  # Otherwise each full collection would look at the new modules.
    await serve(listening)


async def _refuse_client(listening: socket.socket, text: str) -> None:
    body = msgspec.json.encode({"error": text})
    head = f"HTTP/1.1 409 Conflict\r\nContent-Length: {len(body)}\r\nConnection: close\r\n\r\n"
    with trio.move_on_after(PATIENCE), suppress(OSError, trio.BrokenResourceError):
        with trio.socket.from_stdlib_socket(listening.dup()) as listener:
            connection, _ = await listener.accept()
        async with trio.SocketStream(connection) as stream:
            await stream.send_all(head.encode() + body)
            async for _ in stream:  # To close with an unread request would discard the answer.
                pass
        return
    await trio.sleep(PATIENCE / 20)  # Without a free descriptor, the client stays in the backlog.
