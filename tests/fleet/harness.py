"""Real nodes as real processes, each in its own directory. Tests can start, kill, stop and inspect them.

The directory contains everything of a node: configuration, state, sockets, spool and output. Timeouts are long, because
they only end broken tests.
"""

import math
import os
import signal
import socket
import sqlite3
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing
from pathlib import Path
from typing import Self

from aggregator.counts.page import read_body
from node.store.count_tables import read_pages
from tests import forked

ROOT = Path(__file__).parents[2]
PATIENCE = 300.0  # seconds for a start or a stop, on a busy machine
DAY = 86_400  # seconds: the longest time between two ticks
CONFIG = """\
[node]
directory = "{directory}/state"
[ingest]
socket = "{directory}/ingest.sock"
spool = ["{directory}/spool"]
spool_interval = "500ms"
[network]
enabled = false
[log]
level = "debug"
"""


class DaemonProcess:
    """One node. As a context manager it starts the node, and always kills it at the end."""

    def __init__(
        self,
        directory: Path,
        settings: str = "",
        environment: Mapping[str, str] | None = None,
        config: str = CONFIG,
    ) -> None:
        self.directory = directory
        self.socket = directory / "ingest.sock"
        self.spool = directory / "spool"
        self.config = directory / "config.toml"
        self.output = directory / "output.log"
        self.database = directory / "state" / "state.db"
        self.program: Sequence[str] = ("-m", "node")
        self.within: Sequence[str] = ()  # prefix of the command, such as `ip netns exec NAME`
        self.environment = {**environment_in(directory), **(environment or {})}
        self._process: subprocess.Popen[bytes] | forked.Fork | None = None
        self.spool.mkdir(parents=True, exist_ok=True)
        self.config.write_text(config.format(directory=directory) + settings)

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:  # `__exit__` is not called in this case
            self.kill()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    @property
    def pid(self) -> int:
        assert self._process is not None
        return self._process.pid

    @property
    def runs(self) -> bool:
        return self._process is not None

    def alive(self) -> bool:
        """Whether the started process is still running."""
        return self._process is not None and self._process.poll() is None

    def start(self) -> None:
        """Start the node and wait until it listens. A fleet member opens its network port before its socket."""
        with self.output.open("ab") as output:
            self._process = forked.start(
                [*self.within, sys.executable, *self.program, "--config", str(self.config)],
                env=self.environment,
                stdout=output,
                stderr=output,
                cwd=self.directory,
            )
        self._wait(self.listens, "listen")

    def listens(self) -> bool:
        """Whether the socket accepts connections."""
        with closing(socket.socket(socket.AF_UNIX)) as probe:
            return probe.connect_ex(str(self.socket)) == 0

    def kill(self) -> None:
        """Send SIGKILL, as if the machine lost power."""
        if self._process is not None:
            self._process.kill()
            self._process.wait(PATIENCE)
            self._process = None

    def stop(self) -> int:
        """Send SIGTERM and return the exit status."""
        assert self._process is not None
        self._process.terminate()
        status = self._process.wait(PATIENCE)
        self._process = None
        return status

    def freeze(self) -> None:
        os.kill(self.pid, signal.SIGSTOP)

    def thaw(self) -> None:
        os.kill(self.pid, signal.SIGCONT)

    def counts(self) -> dict[str, int]:
        """The counts in the database, by signature."""
        counts: dict[str, int] = {}
        with closing(sqlite3.connect(f"file:{self.database}?mode=ro", uri=True)) as db:
            for page in read_pages(db):
                for tally in read_body(page.body):
                    counts[tally.signature] = counts.get(tally.signature, 0) + tally.count
        return counts

    def log_lines(self) -> Iterator[str]:
        yield from self.output.read_text(errors="replace").splitlines()

    def _wait(self, condition: Callable[[], bool], what: str) -> None:
        deadline = time.monotonic() + PATIENCE
        while not condition():
            assert self._process is not None
            if self._process.poll() is not None or time.monotonic() > deadline:
                raise AssertionError(
                    f"the node does not {what}:\n{self.output.read_text(errors='replace')}"
                )
            time.sleep(0.02)


def interval_without_ticks(now: float) -> str:
    """A `bundle.interval` without a tick in the next half day, which an interval of an hour would have."""
    return f"{int(1000 * now / math.ceil(now / DAY))}ms"


NO_TICKS = interval_without_ticks(time.time())


def environment_in(directory: Path) -> dict[str, str]:
    """An environment without the user's home, tokens and settings."""
    return {
        "PATH": os.environ.get("PATH", ""),
        "HOME": str(directory),
        "PYTHONPATH": str(ROOT),
        "LC_ALL": "C.UTF-8",
    }
