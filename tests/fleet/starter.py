"""Starts many nodes that are expected to exit, one after the other, each as its own process.

This program forks them, so they all inherit the limits under which a test runs it.
"""

import json
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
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
    """Start each node. `wrap`: changes the command that starts them."""
    jobs = [(str(node.config), node.environment, str(node.output)) for node in nodes.values()]
    command = wrap([sys.executable, "-m", "tests.fleet.starter", json.dumps(jobs)])
    environment = next(iter(nodes.values())).environment
    done = subprocess.run(
        command, env=environment, stdout=subprocess.PIPE, check=True, timeout=ENOUGH * len(jobs)
    )
    codes = json.loads(done.stdout)
    return {name: _ended(code, node) for code, (name, node) in zip(codes, nodes.items(), strict=True)}


def _ended(code: int, node: DaemonProcess) -> Ended:
    lines = list(node.log_lines())
    log = [line for line in lines if line.startswith("timestamp=")]
    return Ended(code, [line for line in lines if line not in log], log)


def _run(config: str, environment: Mapping[str, str], output: Path) -> int:
    with output.open("ab") as log:
        command = [sys.executable, "-m", "node", "--config", config]
        node = forked.start(command, env=environment, stdout=log, stderr=log)
    try:
        return node.wait(ENOUGH)
    except subprocess.TimeoutExpired:
        node.kill()
        return node.wait(ENOUGH)


if __name__ == "__main__":
    jobs: list[tuple[str, dict[str, str], str]] = json.loads(sys.argv[1])
    with forked.serving():
        print(
            json.dumps([_run(config, environment, Path(output)) for config, environment, output in jobs])
        )
