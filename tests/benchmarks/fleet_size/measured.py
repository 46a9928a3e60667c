"""A real node on loopback, and what it costs as seen from outside."""

import math
import re
import shutil
import sqlite3
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from pathlib import Path
from typing import NamedTuple

from tests.benchmarks.cpu import cpu
from tests.benchmarks.fleet_idle import CONFIG
from tests.fleet.fleet import Patient
from tests.fleet.founding import HOST, cli, listening, reserve
from tests.fleet.harness import NO_TICKS, DaemonProcess

PATIENCE = 3_600.0  # seconds for any one step
IDLE = 0.05  # of a core
LOOK = 0.3  # seconds
# the uncompressed bytes of a row
CONTENT = {
    "pages": "length(body) + length(signature)",
    "shared_state": "length(value)",
    "history": "length(total)",
    "samples": "length(record)",
}


class Figure(NamedTuple):
    name: str
    value: float
    unit: str
    goal: float | None = None  # at most

    @property
    def is_missed(self) -> bool:
        return math.isinf(self.value) or (self.goal is not None and self.value > self.goal)

    def __str__(self) -> str:
        digits = 2 if isinstance(self.value, float) and self.value < 100 else 0
        goal = "" if self.goal is None else f"goal {self.goal:g} {self.unit}"
        verdict = "MISSED" if self.is_missed else ""
        return f"{self.name:58}{self.value:10,.{digits}f} {self.unit:5}{goal:14}{verdict}".rstrip()


class MeasuredNode(DaemonProcess):
    """Replaces `directory`. `stack` kills the node. `hurry`: it waits for neither neighbours nor housekeeping."""

    def __init__(
        self, directory: Path, stack: ExitStack, settings: str = "", hurry: bool = False
    ) -> None:
        shutil.rmtree(directory, ignore_errors=True)
        self.port = reserve(stack)
        settings += listening(self.port) + f'[bundle]\ninterval = "{NO_TICKS}"\n'
        super().__init__(directory, settings, config=CONFIG)
        self.state = directory / "state"
        self.control = Patient(directory / "control.sock")
        if hurry:
            self.program = ("-m", "tests.benchmarks.fleet_size.hurried_node")
        stack.callback(self.kill)

    def run(self, *arguments: str, given: str = "") -> str:
        return cli(self.directory, *arguments, given=given)

    def invite(self, *options: str) -> str:
        return self.run(
            "invite", "--allow-loopback", "--address", f"/ip4/{HOST}/tcp/{self.port}", *options
        )

    def _wait(self, condition: Callable[[], bool], what: str) -> None:
        self.wait_until(condition, what)  # an upgrade may take longer than a test waits

    def wait_until(self, condition: Callable[[], bool], what: str, look: float = 0.1) -> None:
        deadline = time.monotonic() + PATIENCE
        while not condition():
            if not self.alive() or time.monotonic() > deadline:
                raise AssertionError(f"the node does not {what}:\n{self.output.read_text()[-4_000:]}")
            time.sleep(look)

    def wait_idle(self) -> float:
        """The CPU seconds of the process when it came to rest."""
        readings = [cpu(self)]

        def is_idle() -> bool:
            time.sleep(LOOK)
            readings.append(cpu(self))
            return readings[-1] - readings[-2] < IDLE * LOOK

        self.wait_until(is_idle, "come to rest", look=0)
        return readings[-2]

    def measure_start(self) -> float:
        """CPU seconds, with the work that goes on after the node has begun to listen."""
        self.start()
        return self.wait_idle()

    def measure_command(self, *arguments: str) -> float:
        """The node's CPU seconds for a command, which is infinite if the command fails or gives up."""
        before = cpu(self)
        try:
            self.run(*arguments)
        except (AssertionError, subprocess.TimeoutExpired) as error:
            spent = self.wait_idle() - before
            print(f"`{' '.join(arguments)}` failed after {spent:.1f} s of CPU: {error}", file=sys.stderr)
            return float("inf")
        return self.wait_idle() - before

    def memory(self, field: str = "VmRSS") -> float:
        """MiB. `VmHWM` is the peak."""
        status = Path(f"/proc/{self.pid}/status").read_text()
        return int(status.split(f"{field}:")[1].split()[0]) / 1024

    def select(self, query: str) -> int:
        with closing(sqlite3.connect(f"file:{self.database}?mode=ro", uri=True)) as db:
            return db.execute(f"SELECT {query}").fetchone()[0] or 0

    def content_bytes(self) -> dict[str, int]:
        return {table: self.select(f"sum({size}) FROM {table}") for table, size in CONTENT.items()}

    def inventory(self) -> dict[str, int]:
        """The numbers of things that a new node should get."""
        return {
            "pages": self.select("count(*) FROM pages"),
            "mutes": self.select(
                "count(*) FROM shared_state WHERE kind='decision' AND name GLOB 'mute *'"
            ),
            "rows of history": self.select("count(*) FROM history"),
            "errors with a sample": self.select("count(DISTINCT signature) FROM samples"),
        }

    def received_from(self, other: MeasuredNode) -> dict[str, int]:
        """Bytes that the kernel has received on each open TCP connection with the only other node."""
        ours = f"( src {HOST}:{self.port} or dst {HOST}:{other.port} )"
        listing = subprocess.check_output(["ss", "-tinH", ours], text=True)
        found = re.findall(r"(\S+:\d+) +(\S+:\d+)\s*\n.*bytes_received:(\d+)", listing)
        return {f"{local} {remote}": int(count) for local, remote, count in found}
