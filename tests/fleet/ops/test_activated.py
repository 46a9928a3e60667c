"""Sockets stay open while the node restarts: no client is refused, and every record is counted once."""

import os
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from node.api.client import Client
from tests.fleet.activated import ActivatedNode, Shells, Worker, sending
from tests.fleet.harness import DaemonProcess
from tests.fleet.shop import eventually
from tests.integration.ops.test_manager import Listener

NEEDS = "systemd is not installed: apt-get install systemd (a running one is not needed)"
needs_systemd = pytest.mark.skipif(not shutil.which("systemd-socket-activate"), reason=NEEDS)


@needs_systemd
@pytest.mark.parametrize("restarts", [1, pytest.param(10, marks=pytest.mark.slow)])
@pytest.mark.long
def test_restart_refuses_no_record_and_counts_all(tmp_path: Path, restarts: int) -> None:
    with ActivatedNode(tmp_path) as node:
        inodes = node.socket.stat().st_ino, node.control.stat().st_ino
        one, other, worker = Shells(node.socket, 1), Shells(node.socket, 1), Worker(node.socket, 2)
        with sending(one, other, worker):  # the first connection starts the node
            node.wait_started()
            eventually(lambda: worker.acknowledged, "the first node serves the worker")
            for _ in range(restarts):
                node.restart()
            eventually(
                lambda: min(one.acknowledged, other.acknowledged, worker.acknowledged),
                "every client got an acknowledgement",
            )
            eventually(lambda: worker.connections > restarts, "the worker connects again")
        assert (one.refused, other.refused, worker.refused) == ([], [], [])
        assert worker.connections > restarts
        shown = Client(node.control).status()
        node.end()
        assert shown.refused == {}
        assert sorted(node.counts().values()) == sorted(
            [one.acknowledged + other.acknowledged, worker.acknowledged]
        )
        assert (node.socket.stat().st_ino, node.control.stat().st_ino) == inodes
        assert sum('passed="control ingest"' in line for line in node.log_lines()) == restarts + 1


@pytest.mark.slow
def test_node_exits_with_one_line_if_it_gets_a_wrong_socket(tmp_path: Path) -> None:
    node = DaemonProcess(tmp_path)
    command = [sys.executable, "-c", PASS_A_DEAF_SOCKET, "-m", "node", "--config", str(node.config)]
    done = subprocess.run(command, env=node.environment, capture_output=True, text=True)
    assert done.returncode == 1
    (line,) = done.stderr.splitlines()
    assert "cannot use socket ingest from systemd (it is not a listening socket" in line


PASS_A_DEAF_SOCKET = """
import os, socket, sys
deaf = socket.socket(socket.AF_UNIX)
os.dup2(deaf.fileno(), 3)
os.set_inheritable(3, True)
os.environ |= {"LISTEN_FDS": "1", "LISTEN_PID": str(os.getpid()), "LISTEN_FDNAMES": "ingest"}
os.execv(sys.executable, [sys.executable, *sys.argv[1:]])
"""


def test_node_notifies_the_service_manager_of_start_reload_and_stop(tmp_path: Path) -> None:
    with Listener(tmp_path / "notify") as manager:
        # microseconds: the queue of a socket is short, and drops messages when it is full
        rarely = "60000000"
        variables = {"NOTIFY_SOCKET": manager.address, "WATCHDOG_USEC": rarely}
        with DaemonProcess(tmp_path, environment=variables) as node:
            assert manager.until("READY=1")[-1] == "READY=1"
            with socket.socket(socket.AF_UNIX) as program:
                program.connect(str(node.socket))  # ready is ready
            assert "1 machine; 0 errors; not creating issues" in manager.until("STATUS=")[-1]
            os.kill(node.pid, signal.SIGHUP)
            assert manager.until("RELOADING=1")[-1].startswith("RELOADING=1\nMONOTONIC_USEC=")
            manager.until("READY=1")
            assert node.stop() == 0
            assert manager.until("STOPPING=1")
