"""Clients that disconnect, and connections that fail, do not affect others on the control socket."""

from pathlib import Path

import pytest
import trio
from hypercorn.trio.tcp_server import TCPServer
from structlog.testing import capture_logs

from node.api import server
from tests.integration.api.test_control import ask, serving
from tests.integration.view import some_view

HALF_A_BODY = b"POST /v1/decisions HTTP/1.1\r\nHost: n\r\nContent-Length: 50\r\n\r\n{"
OFTEN = 100  # attempts within which two tasks of a connection ended at the same moment


@pytest.mark.long
async def test_clients_that_disconnect_within_a_body_affect_no_other(tmp_path: Path) -> None:
    path = tmp_path / "c.sock"
    with capture_logs() as events:
        async with serving(some_view(tmp_path), path) as client:
            for _ in range(OFTEN):
                async with await trio.open_unix_socket(str(path)) as stream:
                    await stream.send_all(HALF_A_BODY)
            assert await ask(client.leader)
    assert [each for each in events if each["log_level"] != "debug"] == []


async def test_failed_connection_is_logged_and_affects_no_other(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail(_connection: TCPServer) -> None:
        raise RuntimeError("a bug of the library")

    path = tmp_path / "c.sock"
    with capture_logs() as events:
        async with serving(some_view(tmp_path), path) as client:
            with monkeypatch.context() as patched:
                patched.setattr(server, "_run", fail)
                async with await trio.open_unix_socket(str(path)) as stream:
                    await stream.receive_some(1)
            assert await ask(client.leader)
    assert [(each["event"], each["reason"]) for each in events] == [
        ("connection failed", "RuntimeError")
    ]
