"""Starts many nodes that are expected to exit, one after the other, each as its own process.

They are forks of one server, so they all inherit the limits under which a test runs that server.
"""

import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import nullcontext
from typing import NamedTuple

from tests import forked
from tests.fleet.harness import DaemonProcess

ENOUGH = 60  # seconds after which a start is killed


class Ended(NamedTuple):
    """The result of a start: its exit status (negative: the signal), and its output."""

    code: int
    output: list[str]  # lines on standard error that are not log lines
    log: list[str]


def start_all(
    nodes: Mapping[str, DaemonProcess], wrap: Callable[[Sequence[str]], list[str]] = list
) -> dict[str, Ended]:
    """Start each node. `wrap`: changes the command of the server that starts them."""
    usual = [sys.executable, "-m", "tests.fork_server"]
    own_server = forked.open_server(wrap(usual), env=forked.ENVIRONMENT, cwd=forked.ROOT)
    with nullcontext() if wrap(usual) == usual else own_server as server:
        return {name: _ended(_run(node, server), node) for name, node in nodes.items()}


def _ended(code: int, node: DaemonProcess) -> Ended:
    lines = list(node.log_lines())
    log = [line for line in lines if line.startswith("timestamp=")]
    return Ended(code, [line for line in lines if line not in log], log)


def _run(node: DaemonProcess, server: str | None) -> int:
    with node.output.open("ab") as log:
        command = [sys.executable, "-m", "node", "--config", str(node.config)]
        process = forked.start(command, env=node.environment, stdout=log, stderr=log, server=server)
    try:
        return process.wait(ENOUGH)
    except subprocess.TimeoutExpired:
        process.kill()
        return process.wait(ENOUGH)
