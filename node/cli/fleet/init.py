"""`aggregator init`: set up this machine, as the first one of a fleet."""

import os
import socket
import time
from pathlib import Path

import msgspec

from aggregator.times import DAY, read_duration
from node import identity
from node.api.client import Unreachable, connect
from node.cli.command import Answer, Cli, Problem, Usage, become_owner
from node.cli.settings.config import target
from node.cli.tables import fields
from node.cluster import fleet_file
from node.cluster.join import make_fleet
from node.config.edit import replace, sample
from node.config.load import SYSTEM_FILE
from node.identity import MARKER_KEY
from node.store.database import expect_new_database

FOR_ROOT = """\
You are root, so these paths are system-wide.
To use your home directory instead, run this as another user."""
FILES = (fleet_file.NODE_KEY, MARKER_KEY, fleet_file.KEY_NAME, fleet_file.NAME)


class Made(msgspec.Struct, frozen=True):
    """The files of this node."""

    node: str  # peer id
    directory: str
    config: str
    made: list[str]  # the new ones
    fleet: str  # id in hex
    name: str  # of the fleet
    window: float  # seconds
    running: bool  # a node runs here, and must be restarted


def init(cli: Cli, name: str = "", window: str = "") -> Answer:
    """Create what is missing. Existing files stay as they are."""
    cli = cli.for_writing()
    directory, config = cli.places.directory, target(cli)
    become_owner(directory)
    seconds = parse_window(window) if window else int(cli.loaded.config.bundle.window)
    missing = find_missing(directory, config)
    make_directory(directory)
    node = identity.load_or_make(directory / fleet_file.NODE_KEY)
    fleet = fleet_file.load_fleet(directory, node.peer)
    if fleet is None:
        expect_new_database(directory)
    fleet = fleet or make_fleet(
        directory, node, (name or socket.gethostname())[:64], seconds, time.time()
    )
    make_config(config)
    created = [str(each) for each in missing if each.exists()]
    running = directory / fleet_file.NAME in missing and is_running(cli)
    made = Made(
        node.peer,
        str(directory),
        str(config),
        created,
        fleet.id.hex(),
        fleet.name,
        fleet.length,
        running,
    )
    if fleet.light:
        return Answer(made, f"This machine is ready. It is a light node of the fleet {made.name}.")
    return Answer(made, made_text)


def parse_window(text: str) -> int:
    seconds = read_duration(text) or 0
    if not 1 <= seconds <= DAY:
        raise Usage('--window: expected a duration from "1s" to "24h", such as "15m"')
    return int(seconds)


def find_missing(directory: Path, config: Path) -> list[Path]:
    """The files of a node that do not exist yet."""
    files = (directory, *(directory / each for each in FILES), config)
    return [each for each in files if not each.exists()]


def make_directory(path: Path) -> None:
    try:
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        remedy = "choose another directory with node.directory"
        raise Problem(f"{path}: cannot create it ({error.strerror}): {remedy}") from None


def make_config(path: Path) -> None:
    """Write the commented sample, unless there is a file."""
    if not path.exists():
        replace(path, sample())


def is_running(cli: Cli) -> bool:
    try:
        connect(cli.node.socket).close()
    except Unreachable:
        return False
    return True


def made_text(made: Made) -> str:
    title = f"This machine is ready. It belongs to the fleet {made.name}."
    places = fields([("Settings", made.config), ("Data", made.directory)])
    if os.geteuid() == 0 and made.config == str(SYSTEM_FILE):
        places += f"\n\n{FOR_ROOT}"
    following = fields(
        [
            ("restart the node", "makes the running node use the new settings")
            if made.running
            else ("aggregator node", "starts counting errors"),
            ("aggregator invite", "lets the next machine join"),
            ("aggregator enable", "turns on GitHub issues, which are currently off"),
        ]
    )
    return f"{title}\n\n{places}\n\n{following}"
