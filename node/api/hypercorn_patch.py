"""Keeps one connection to the control socket from ending or blocking the node.

hypercorn lets every error of a connection climb up to its caller. An example is a client that disconnects in the middle
of a body while the application answers.
"""

from typing import Any, cast

import structlog
import trio
from hypercorn.trio.tcp_server import TCPServer

_log = structlog.get_logger("control")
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


def isolate_connections() -> None:
    """Change the class for the whole process. A second call changes nothing."""
    cast("Any", TCPServer).run = _run_alone
