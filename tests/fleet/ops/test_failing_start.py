"""A node that cannot start prints one line with the place and the remedy, and exits with its own status.

The nodes run without root's powers, so that owners and modes matter. A refused database stays unchanged.
"""

import os
import shutil
import socket
import sqlite3
from collections.abc import Callable, Generator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import NamedTuple

import httpx
import pytest

from node.ingest.sockets import bind
from node.store.count_tables import put_pages
from node.store.database import lock_directory, open_writer
from tests.fleet.founding import Founded
from tests.fleet.harness import PATIENCE, DaemonProcess
from tests.fleet.starter import Ended, start_all
from tests.integration.powers import without_powers
from tests.integration.store.test_store import page
from tests.sender import Sender, error, new_session, numbered

CANNOT_RUN, WRONG_CONFIGURATION = 1, 2
Held = ExitStack
Prepare = Callable[[DaemonProcess, Held], object]
STREAM, DATAGRAM = socket.SOCK_STREAM, socket.SOCK_DGRAM
PAGE = 4096  # bytes of the database


class Case(NamedTuple):
    prepare: Prepare
    place: str  # path that the message names, in the node's directory
    trouble: str
    remedy: str
    code: int = CANNOT_RUN


def database(node: DaemonProcess) -> sqlite3.Connection:
    """Create a database with some content. The caller closes it."""
    node.database.parent.mkdir(mode=0o700, exist_ok=True)
    connection = open_writer(node.database)
    connection.execute("BEGIN")
    put_pages([page(number) for number in range(300)])(connection)
    connection.execute("COMMIT")
    return connection


def changed(change: Callable[[Path], object]) -> Prepare:
    """Change the database of a stopped node."""

    def prepare(node: DaemonProcess, _held: Held) -> None:
        database(node).close()
        change(node.database)

    return prepare


def overwritten(start: int, end: int) -> Prepare:
    """Overwrite pages `start` to `end` with garbage."""

    def change(path: Path) -> None:
        data = path.read_bytes()
        path.write_bytes(data[: start * PAGE] + b"\xd5" * ((end - start) * PAGE) + data[end * PAGE :])

    return changed(change)


def sql(statement: str) -> Prepare:
    def prepare(node: DaemonProcess, _held: Held) -> None:
        with closing(database(node)) as connection:
            connection.execute(statement)

    return prepare


def of_another_program(path: Path) -> None:
    path.unlink()
    with closing(sqlite3.connect(path)) as connection:
        connection.execute("CREATE TABLE fruit (name TEXT)")


def in_use(node: DaemonProcess, held: Held) -> None:
    node.database.parent.mkdir()
    held.callback(os.close, lock_directory(node.database.parent))


def read_only(node: DaemonProcess, held: Held) -> None:
    node.database.parent.mkdir()
    node.database.parent.chmod(0o500)


def read_only_above(node: DaemonProcess, held: Held) -> None:
    node.config.write_text(node.config.read_text().replace("/state", "/above/state"))
    (node.directory / "above").mkdir(mode=0o500)


def a_file(name: str) -> Prepare:
    return lambda node, _held: (node.directory / name).write_text("precious")


def unreadable(name: str) -> Prepare:
    def prepare(node: DaemonProcess, _held: Held) -> None:
        node.database.parent.mkdir()
        (node.database.parent / name).write_bytes(b"k" * 32)
        (node.database.parent / name).chmod(0)

    return prepare


def listener(name: str, kind: socket.SocketKind) -> Prepare:
    """A running program that is not a node."""

    def prepare(node: DaemonProcess, held: Held) -> None:
        sock = held.enter_context(socket.socket(socket.AF_UNIX, kind))
        sock.bind(str(node.directory / name))
        if kind == STREAM:
            sock.listen()

    return prepare


def another_node(name: str) -> Prepare:
    return lambda node, held: held.callback(bind(node.directory / name, STREAM, 0o600).close)


def port_in_use(node: DaemonProcess, held: Held) -> None:
    taken = held.enter_context(socket.create_server(("127.0.0.1", 0)))
    setting(f'[control]\nmetrics = "127.0.0.1:{taken.getsockname()[1]}"\n')(node, held)


def port_of_the_network_in_use(node: DaemonProcess, held: Held) -> None:
    taken = held.enter_context(socket.create_server(("127.0.0.1", 0)))
    node.environment["AGGREGATOR_NETWORK_LISTEN"] = f"/ip4/127.0.0.1/tcp/{taken.getsockname()[1]}"
    node.environment["AGGREGATOR_NETWORK_ENABLED"] = "yes"


def foreign_address(node: DaemonProcess, _held: Held) -> None:
    node.environment["AGGREGATOR_NETWORK_LISTEN"] = "/ip4/203.0.113.7/tcp/4001"
    node.environment["AGGREGATOR_NETWORK_ENABLED"] = "yes"


def setting(text: str) -> Prepare:
    return lambda node, _held: node.config.write_text(node.config.read_text() + text)


def variable(name: str, value: str) -> Prepare:
    return lambda node, _held: node.environment.update({name: value})


DAMAGED = "restore a backup"
CASES = {
    "read-only directory": Case(read_only, "state/lock", "cannot be written", "owner and mode"),
    "read-only directory above": Case(
        read_only_above, "above/state", "cannot be written", "owner and mode"
    ),
    "a file in place of the directory": Case(
        a_file("state"), "state", "cannot be written", "owner and mode"
    ),
    "read-only database": Case(
        changed(lambda path: path.chmod(0o400)), "state/state.db", "cannot be", "owner and mode"
    ),
    "unreadable database": Case(
        changed(lambda path: path.chmod(0)), "state/state.db", "cannot be", "owner and mode"
    ),
    "damaged head": Case(overwritten(0, 1), "state/state.db", "is damaged", DAMAGED),
    "damaged in the middle": Case(overwritten(10, 20), "state/state.db", "is damaged", DAMAGED),
    "cut short": Case(
        changed(lambda path: os.truncate(path, 12 * PAGE)), "state/state.db", "is damaged", DAMAGED
    ),
    "emptied": Case(
        changed(lambda path: os.truncate(path, 0)),
        "state/state.db",
        "not an error-aggregator",
        "move it away",
    ),
    "of another program": Case(
        changed(of_another_program), "state/state.db", "not an error-aggregator", "move it away"
    ),
    "without a version": Case(
        sql("DELETE FROM version"), "state/state.db", "not an error-aggregator", "move it away"
    ),
    "of another version": Case(
        sql("UPDATE version SET number = 99"),
        "state/state.db",
        "another version of this program",
        "run that version",
    ),
    "in use": Case(in_use, "state", "another node uses this directory", f"process {os.getpid()}"),
    "key of somebody else": Case(unreadable("key"), "state/key", "cannot be read", "check its owner"),
    "marker key of somebody else": Case(
        unreadable("marker.key"), "state/marker.key", "cannot be", "check its owner"
    ),
    "a file in place of a socket": Case(
        a_file("ingest.sock"), "ingest.sock", "not a socket", "remove it"
    ),
    "ingest socket of a program": Case(
        listener("ingest.sock", STREAM), "ingest.sock", "is listening", "stop it"
    ),
    "ingest socket of a node": Case(
        another_node("ingest.sock"), "ingest.sock", "another node is listening", "stop it"
    ),
    "datagram socket of a program": Case(
        listener("datagram.sock", DATAGRAM), "datagram.sock", "is listening", "stop it"
    ),
    "socket of another kind": Case(
        listener("ingest.sock", DATAGRAM), "ingest.sock", "is listening", "stop it"
    ),
    "control socket of a program": Case(
        listener("control.sock", STREAM), "control.sock", "is listening", "stop it"
    ),
    "address of another machine": Case(
        foreign_address, "", "cannot listen on /ip4/203.0.113.7/tcp/4001", "choose another address"
    ),
    "unknown group": Case(
        variable("AGGREGATOR_INGEST_GROUP", "no-such-group"), "", "no group", "create it"
    ),
    "wrong setting": Case(
        setting("[bundle]\nthreshold = 0\n"),
        "config.toml",
        "is 0",
        "expected a whole number >= 1",
        WRONG_CONFIGURATION,
    ),
    "wrong variable": Case(
        variable("AGGREGATOR_LOG_LEVEL", "loud"),
        "",
        "AGGREGATOR_LOG_LEVEL: log.level is loud",
        "debug, info",
        2,
    ),
}


@pytest.fixture(scope="module")
def ended(
    tmp_path_factory: pytest.TempPathFactory, founded: Founded
) -> Generator[dict[str, tuple[Path, Ended]]]:
    """Run all cases. Returns the directory and the result of each."""
    nodes: dict[str, DaemonProcess] = {}
    with ExitStack() as held:
        for number, (name, case) in enumerate(CASES.items()):
            nodes[name] = DaemonProcess(tmp_path_factory.mktemp(f"n{number}-", numbered=False))
            if case.prepare is foreign_address:
                founded.copy("alice", nodes[name].directory)
            case.prepare(nodes[name], held)
        done = start_all(nodes, without_powers)
    yield {name: (node.directory, done[name]) for name, node in nodes.items()}
    for node in nodes.values():
        for path in node.directory.rglob("*"):
            path.chmod(0o700)
        shutil.rmtree(node.directory)


@pytest.mark.parametrize("name", CASES)
@pytest.mark.long
def test_node_that_cannot_start_prints_one_line_with_place_and_remedy(
    name: str, ended: dict[str, tuple[Path, Ended]]
) -> None:
    case, (directory, done) = CASES[name], ended[name]
    assert (done.code, len(done.output)) == (case.code, 1), (done.output, done.log)
    for words in (str(directory / case.place) if case.place else "", case.trouble, case.remedy):
        assert words in done.output[0]
    assert not any("level=critical" in line for line in done.log)


@pytest.mark.long
def test_refused_files_stay_unchanged(ended: dict[str, tuple[Path, Ended]]) -> None:
    newer, _ = ended["of another version"]
    with closing(sqlite3.connect(newer / "state" / "state.db")) as connection:
        assert connection.execute("SELECT version.number, count(*) FROM version, pages").fetchall() == [
            (99, 300)
        ]
    assert not list((newer / "state").glob("*.backup"))
    assert (ended["a file in place of a socket"][0] / "ingest.sock").read_text() == "precious"
    assert (ended["a file in place of the directory"][0] / "state").read_text() == "precious"
    socket_of_a_program = ended["ingest socket of a program"][0] / "ingest.sock"
    assert socket_of_a_program.is_socket()


# The following problems do not prevent a start.


def send(node: DaemonProcess, session: bytes, kinds: range) -> int:
    """Send one record of each kind, continuing this session. Return the session."""
    with closing(Sender(node.socket, PATIENCE)) as sender:
        following = sender.hello(session)["next"]
        sender.send(*numbered([error(number) for number in kinds])[following - 1 :])
        assert sender.answers_to(len(kinds))[-1] == {"ack": len(kinds)}
    return following


@pytest.mark.long
def test_user_who_takes_the_ports_does_not_stop_the_node(tmp_path: Path, founded: Founded) -> None:
    node = DaemonProcess(tmp_path)
    founded.copy("alice", tmp_path)
    with ExitStack() as held:
        port_in_use(node, held)
        port_of_the_network_in_use(node, held)
        held.enter_context(node)
        send(node, new_session(), range(1, 2))
        transport = httpx.HTTPTransport(uds=str(tmp_path / "control.sock"), verify=False)
        with httpx.Client(transport=transport, timeout=PATIENCE) as control:
            assert "uses another port" in control.get("http://node/v1/status").text
            assert "uses another port" in control.post("http://node/v1/doctor?offline=1").text
        assert "control.metrics: cannot listen" in node.output.read_text()


@pytest.mark.long
def test_truncated_database_log_loses_only_its_end_and_counts_nothing_twice(tmp_path: Path) -> None:
    session, kinds = new_session(), range(1, 200)
    with DaemonProcess(tmp_path) as node:
        log = node.database.with_name("state.db-wal")
        send(node, session, kinds[:100])
        good = log.stat().st_size
        send(node, session, kinds)
        node.kill()
        os.truncate(log, good + 100)  # bytes: within the part that was written last
        node.start()
        # the rest is lost, and the node tells the sender where to continue
        assert send(node, session, kinds) == 101
        assert node.counts() == dict.fromkeys(node.counts(), 1)
        assert len(node.counts()) == len(kinds)


@pytest.mark.long
def test_node_replaces_the_sockets_of_a_dead_program(tmp_path: Path) -> None:
    node = DaemonProcess(tmp_path)
    for name, kind in (
        ("ingest", STREAM),
        ("datagram", DATAGRAM),
        ("control", STREAM),
    ):
        with socket.socket(socket.AF_UNIX, kind) as left:
            left.bind(str(tmp_path / f"{name}.sock"))
    with node:
        with closing(Sender(node.socket, PATIENCE)) as sender:
            assert sender.hello(b"\x01" * 16)["next"] == 1
            sender.send(*numbered([error(1)], 1))
            assert sender.answer() == {"ack": 1}
        assert node.stop() == 0
