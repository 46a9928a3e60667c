"""`aggregator init`: set up this machine, as the first one of a fleet."""

import os
import time
from pathlib import Path

import msgspec

from aggregator.base.times import DAY, read_duration
from node import identity
from node.api.client import Unreachable, connect
from node.cli.command import PROBLEM, Answer, Cli, Problem, Usage, become_owner
from node.cli.fleet.role import why_file_is_not_full
from node.cli.settings.config import target
from node.cli.tables import fields
from node.cluster import fleet_file
from node.cluster.join import make_fleet
from node.cluster.libp2p_install import require_libp2p
from node.config.edit import replace, sample
from node.config.load import SYSTEM_FILE, SYSTEM_RUNTIME, may_create, service_user
from node.identity import MARKER_KEY
from node.ops.messages import wrap_message
from node.store.database import expect_new_database

FOR_ROOT = """\
You are root, so these paths are system-wide.
To use your home directory instead, run this under another account."""
TURN_ON = ("aggregator enable", "turns on GitHub issues, which are currently off")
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
    warning: str = ""  # why the node will not start


def init(cli: Cli, name: str = "", window: str = "") -> Answer:
    """Create what is missing. Existing files stay as they are."""
    cli = cli.for_writing()
    directory, config = cli.places.directory, target(cli)
    if not why_file_is_not_full(cli):
        require_libp2p()
    become_owner(directory)
    seconds = parse_window(window) if window else int(cli.loaded.config.bundle.window)
    missing = find_missing(directory, config)
    make_directory(directory)
    node = identity.load_or_make(directory / fleet_file.NODE_KEY)
    fleet = fleet_file.load_fleet(directory, node.peer)
    if fleet is None:
        expect_new_database(directory)
    name = name or cli.loaded.config.node.machine_name
    fleet = fleet or make_fleet(directory, node, name[:64], seconds, time.time())
    make_config(config)
    created = [str(each) for each in missing if each.exists()]
    is_new, running = directory / fleet_file.NAME in missing, is_running(cli)
    made = Made(
        node.peer,
        str(directory),
        str(config),
        created,
        fleet.id.hex(),
        fleet.name,
        fleet.length,
        running and is_new,
        "" if running else _check_sockets(cli),
    )
    if made.warning:
        return Answer(made, wrap_message(made.warning), PROBLEM)
    if fleet.light:
        return Answer(made, f"This machine is ready. It is a light node of the fleet {made.name}.")
    return Answer(made, made_text(made, running, _suggest_issues(cli, is_new)))


def _check_sockets(cli: Cli) -> str:
    """Why this user's node cannot start, or an empty text."""
    sockets = cli.for_writing().places.ingest.parent  # The new keys may change the choice.
    if os.getuid() in (0, service_user()) or may_create(sockets):
        return ""
    remedy = "use the service with `sudo aggregator status`, or " if sockets == SYSTEM_RUNTIME else ""
    return (
        f"The settings and keys are ready, but your node cannot create its sockets in {sockets}: "
        f"{remedy}choose another directory with `export AGGREGATOR_SOCKET=~/.aggregator/ingest.sock`"
    )


def _suggest_issues(cli: Cli, is_new: bool) -> tuple[str, str]:
    """The next command for GitHub, and what it does."""
    filing = cli.loaded.config.filing
    if not filing.issues:
        return TURN_ON if is_new else ("aggregator enable", "lets this machine create GitHub issues")
    if filing.paused:
        return "aggregator resume", "continues GitHub issues, which are currently paused"
    return "aggregator doctor", "checks GitHub issues, which are already on"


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


def made_text(made: Made, is_running: bool = False, issues: tuple[str, str] = TURN_ON) -> str:
    title = f"This machine is ready. It belongs to the fleet {made.name}."
    places = fields([("Settings", made.config), ("Data", made.directory)])
    if os.geteuid() == 0 and made.config == str(SYSTEM_FILE):
        places += f"\n\n{FOR_ROOT}"
    if made.running:
        first = ("restart the node", "makes the running node use the new settings")
    elif is_running:
        first = ("aggregator status", "shows the node, which is already running")
    else:
        first = ("aggregator node", "starts counting errors")
    following = fields([first, ("aggregator invite", "lets the next machine join"), issues])
    return f"{title}\n\n{places}\n\n{following}"
