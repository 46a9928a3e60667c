"""A fleet that the command line creates once per test session. Every test gets a copy.

`aggregator init`, `invite` and `join` run as for a user; the first node runs while the others join. The copy contains
keys and fleet files. Each test has its own counts, sockets and address books.
"""

import json
import shutil
import socket
import sys
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

from node.cluster import fleet_file
from node.identity import MARKER_KEY
from tests import forked
from tests.fleet.harness import DaemonProcess, environment_in

NAMES = ("alice", "bob", "carol", "dave", "erin", "frank", "grace", "heidi")
WINDOW = 2  # seconds: a shorter window than the usual 15 minutes
KEYS = (fleet_file.NODE_KEY, fleet_file.NAME, fleet_file.KEY_NAME, MARKER_KEY)
HOST = "127.0.0.1"
LONG = 300.0  # seconds for a command, on a busy machine
JOIN_ATTEMPTS = 5
CONFIG = """\
[node]
directory = "{directory}/state"
[ingest]
socket = "{directory}/ingest.sock"
spool = ["{directory}/spool"]
spool_interval = "500ms"
[log]
level = "debug"
"""


@dataclass(frozen=True)
class Place:
    """The address of a node, and the prefix of its commands."""

    host: str = HOST
    within: Sequence[str] = ()


@dataclass
class Founded:
    """Keys, peer ids and addresses of the fleet. Ports stay reserved as long as this object exists."""

    directory: Path
    peers: dict[str, str] = field(default_factory=dict[str, str])  # peer ids by name
    public: dict[str, int] = field(default_factory=dict[str, int])  # ports in the fleet's address book
    # ports that nodes listen on behind a relay
    inner: dict[str, int] = field(default_factory=dict[str, int])
    # of nodes that are not on loopback
    places: Mapping[str, Place] = field(default_factory=dict[str, Place])

    def place(self, name: str) -> Place:
        return self.places.get(name, Place())

    def address(self, name: str) -> str:
        """The address at which other nodes reach this one."""
        return f"/ip4/{self.place(name).host}/tcp/{self.public[name]}"

    def copy(self, name: str, directory: Path) -> None:
        """Copy only the keys of one node for a test."""
        state = directory / "state"
        state.mkdir(mode=0o700, parents=True)
        for path in (self.directory / name / "state").iterdir():
            if path.name in KEYS:
                shutil.copy2(path, state / path.name)


def cli(
    directory: Path, *arguments: str, within: Sequence[str] = (), given: str = "", **variables: str
) -> str:
    """Run `aggregator ARGUMENTS` and return its output. Raises AssertionError with standard error if it fails."""
    command = [
        *within,
        sys.executable,
        "-m",
        "node.cli",
        "--config",
        str(directory / "config.toml"),
        *arguments,
    ]
    done = forked.run(command, env=environment_in(directory) | variables, given=given, timeout=LONG)
    assert done.returncode == 0, done.stderr
    return done.stdout


def listening(port: int, host: str = HOST) -> str:
    return f'[network]\nlisten = ["/ip4/{host}/tcp/{port}"]\n'


def found(
    directory: Path,
    reserved: ExitStack,
    names: Sequence[str] = NAMES,
    window: int = WINDOW,
    places: Mapping[str, Place] | None = None,
) -> Founded:
    """Create the fleet, with windows of `window` seconds. `reserved` keeps its ports."""
    founded = Founded(directory, places=places or {})
    directory.mkdir(exist_ok=True)
    nodes: dict[str, DaemonProcess] = {}
    for name in names:
        founded.public[name], founded.inner[name] = reserve(reserved), reserve(reserved)
        place = founded.place(name)
        nodes[name] = DaemonProcess(
            directory / name, listening(founded.public[name], place.host), config=CONFIG
        )
        nodes[name].within = place.within

    def run(name: str, *arguments: str, **options: str) -> str:
        return cli(nodes[name].directory, *arguments, within=founded.place(name).within, **options)

    def join(name: str, token: str) -> str:
        """`join` waits only ten seconds for an answer, which a busy machine can miss."""
        for _ in range(JOIN_ATTEMPTS - 1):
            try:
                return run(name, "join", "--json", given=token)
            except AssertionError as error:
                if "no machine in the fleet responded" not in str(error):
                    raise
        return run(name, "join", "--json", given=token)

    first, *others = names
    made = json.loads(
        run(first, "init", "--name", "test", "--json", AGGREGATOR_BUNDLE_WINDOW=f"{window}s")
    )
    founded.peers[first] = made["node"]
    with nodes[first]:
        reached = founded.address(first)
        token = run(first, "invite", "--uses", "50", "--address", reached, "--allow-loopback").strip()
        with ThreadPoolExecutor(2) as pool:
            joined = [pool.submit(join, name, token) for name in others]
            founded.peers |= {
                name: json.loads(j.result())["node"] for name, j in zip(others, joined, strict=True)
            }
    (directory / "token").write_text(token)
    return founded


def reserve(reserved: ExitStack) -> int:
    """Reserve a free port. Only sockets with SO_REUSEADDR can still listen on it."""
    taken = reserved.enter_context(socket.socket())
    taken.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    taken.bind((HOST, 0))
    return taken.getsockname()[1]
