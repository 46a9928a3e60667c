"""Messages to systemd over a real socket."""

import socket
import time
from collections.abc import Generator
from pathlib import Path
from typing import Self

import pytest
import trio

from node.ops.systemd import Manager, manager_in

PATIENCE = 60.0  # seconds


class Listener:
    """The socket of systemd."""

    def __init__(self, path: Path) -> None:
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(str(path))
        self.address = str(path)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.socket.close()

    def until(self, text: str) -> list[str]:
        """Wait for a message that starts with `text`, and return all messages up to it."""
        self.socket.settimeout(PATIENCE)
        messages = [self.socket.recv(4096).decode()]
        while not messages[-1].startswith(text):
            messages.append(self.socket.recv(4096).decode())
        return messages

    def received(self) -> list[str]:
        """All messages so far."""
        messages: list[str] = []
        self.socket.setblocking(False)
        try:
            while True:
                messages.append(self.socket.recv(4096).decode())
        except BlockingIOError:
            return messages

    async def wait(self, text: str) -> None:
        """Wait for a message with this text."""
        with trio.fail_after(PATIENCE):
            while not any(text in each for each in self.received()):
                await trio.lowlevel.wait_readable(self.socket)


@pytest.fixture
def listener(tmp_path: Path) -> Generator[Listener]:
    with Listener(tmp_path / "notify") as made:
        yield made


def test_ready_reloading_and_stopping_follow_the_protocol_of_systemd(listener: Listener):
    manager = manager_in({"NOTIFY_SOCKET": listener.address}, 1)
    before = time.monotonic_ns() // 1000
    manager.ready()
    manager.reloading()
    manager.stopping()
    ready, reloading, stopping = (each.split("\n") for each in listener.received())
    assert ready == ["READY=1"]
    assert reloading[0] == "RELOADING=1"
    assert before <= int(reloading[1].removeprefix("MONOTONIC_USEC=")) <= time.monotonic_ns() // 1000
    assert stopping[0] == "STOPPING=1"


async def test_the_loop_sends_the_status_in_one_line_and_keep_alives_unless_it_is_stuck(
    listener: Listener,
):
    manager = Manager(listener.address, watchdog=0.03)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(manager.run, lambda: "two\nlines")
        await listener.wait("STATUS=two lines\nWATCHDOG=1")
        await listener.wait("WATCHDOG=1")
        listener.received()
        time.sleep(0.2)  # noqa: ASYNC251  # the loop is stuck
        assert listener.received() == []
        await listener.wait("WATCHDOG=1")
        nursery.cancel_scope.cancel()


async def test_without_a_listener_messages_do_no_harm():
    for address in ("", "/nowhere/at/all", "@nobody-listens-here", "vsock:2:1234"):
        manager = manager_in({"NOTIFY_SOCKET": address} if address else {}, 1)
        manager.ready()
        manager.stopping()
    await Manager().run(lambda: "never asked")


def test_an_abstract_address_is_understood(tmp_path: Path):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listening:
        listening.bind(f"\0{tmp_path}")
        manager_in({"NOTIFY_SOCKET": f"@{tmp_path}"}, 1).ready()
        assert listening.recv(100) == b"READY=1"


def test_the_variables_of_systemd_are_for_this_process_only():
    for given, seconds in (
        ({}, 0.0),
        ({"WATCHDOG_USEC": "30000000"}, 30.0),
        ({"WATCHDOG_USEC": "30000000", "WATCHDOG_PID": "7"}, 30.0),
        ({"WATCHDOG_USEC": "30000000", "WATCHDOG_PID": "8"}, 0.0),
        ({"WATCHDOG_USEC": "soon"}, 0.0),
    ):
        environment = {"NOTIFY_SOCKET": "/run/notify", "HOME": "/", **given}
        assert manager_in(environment, 7).watchdog == seconds
        assert environment == {"HOME": "/"}  # so that no child process can send messages in its name


def test_a_start_that_works_for_long_asks_for_more_time(tmp_path, monkeypatch):
    monkeypatch.setattr("node.ops.systemd.STATUS_EVERY", 0.01)
    with Listener(tmp_path / "notify") as systemd, Manager(systemd.address).starting():
        deadline = time.monotonic() + PATIENCE
        while not (messages := systemd.received()):
            assert time.monotonic() < deadline
    assert messages[0].startswith("EXTEND_TIMEOUT_USEC=300000000\n")
