"""A node of the demo, with its own directory, port, sockets and empty home."""

import random
import socket
import sqlite3
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing
from pathlib import Path

from node.api.client import Client, Unreachable
from tests.demo.hub import Hub
from tests.demo.process import Broken, Process, Processes, wait_until

# Minutes become seconds; the rest is as in production. One service has a route from the start, so that the nodes can
# elect a filer before anything is due.
CONFIG = """\
[node]
directory = "{home}/state"

[ingest]
socket = "{home}/ingest.sock"
spool = ["{home}/spool"]
spool_interval = "200ms"

[bundle]
interval = "{interval}s"
window = "2s"

[filing]
takeover_age = "{takeover}s"

[github]
api_url = "{github}"
write_interval = "10ms"

[github.routes]
greeting = "{repository}"

[pulls]
environment = ["PIP_INDEX_URL"]

[ci]
interval = "1s"

[network]
listen = ["{address}"]
"""
INTERVAL = 5  # seconds between two bundles
TAKEOVER = 4  # seconds after which another node may take over a claim; less than an interval
PORTS = range(20_000, 32_000)  # below the range that the system uses for outgoing connections


class Actor:
    """One node, not started yet. `environment`: variables that all processes of the stage share; the token is added."""

    def __init__(
        self,
        name: str,
        home: Path,
        environment: Mapping[str, str],
        processes: Processes,
        port: int,
        hub: Hub,
    ) -> None:
        self.name, self.home, self._processes = name, home, processes
        self.config = home / "config.toml"
        self.ingest, self.control, self.spool = (
            home / "ingest.sock",
            home / "control.sock",
            home / "spool",
        )
        self.output = home / "node.log"
        self.address = f"/ip4/127.0.0.1/tcp/{port}"
        self.node = Client(self.control)
        self.peer = ""  # peer id; empty: it was never started
        self._environment = {**environment, "HOME": str(home / "home"), "GITHUB_TOKEN": hub.token}
        self._process: Process | None = None
        (home / "home").mkdir(parents=True)
        self.spool.mkdir()
        self.config.write_text(
            CONFIG.format(
                home=home,
                interval=INTERVAL,
                takeover=TAKEOVER,
                github=hub.url,
                repository=hub.repository,
                address=self.address,
            )
        )

    @property
    def pid(self) -> int:
        """0: the node is not running."""
        return self._process.pid if self._process else 0

    def launch(self) -> None:
        """Start the node, with its name as the host name. `wait_ready` waits for it."""
        command = [sys.executable, "-m", "tests.fleet.named_node", "--config", str(self.config)]
        self._process = self._processes.start(command, self._environment, self.home, self.output)

    def wait_ready(self) -> None:
        """Wait until the node accepts records and answers questions."""
        wait_until(self._answers, f"{self.name} starts")
        self.peer = self.node.status().node

    def kill(self) -> None:
        """Send SIGKILL, as if the machine lost power."""
        if self._process is not None:
            self._process.kill()
            self._process = None

    def shared_state(self) -> set[tuple[str, str, bytes]]:
        """Read the shared state from the database of the node."""
        with closing(
            sqlite3.connect(f"file:{self.home / 'state' / 'state.db'}?mode=ro", uri=True)
        ) as db:
            return set(db.execute("SELECT * FROM shared_state"))

    def _answers(self) -> bool:
        if self._process is not None and self._process.ended is not None:
            raise Broken(f"{self.name} does not start{self._process.last_words()}")
        try:
            self.node.status()
        except Unreachable:
            return False
        return True


def free_ports(held: ExitStack) -> Iterator[int]:
    """Yield free ports of loopback, none of them twice. A port stays reserved for this demo until `held` closes.

    A node can still listen on a reserved port, because both sockets set SO_REUSEADDR.
    """
    for port in random.sample(PORTS, len(PORTS)):
        taken = held.enter_context(socket.socket())
        try:
            taken.bind(("127.0.0.1", port))
        except OSError:
            continue
        taken.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        yield port
