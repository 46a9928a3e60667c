"""A thousand connections to a real node. Other programs can still report, and memory stays within its limit."""

import os
import resource
import socket
from collections.abc import Generator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

import pytest

from aggregator.limits import CONNECTIONS
from node.store.store import READERS
from tests.fleet.harness import DaemonProcess
from tests.fleet.shop import eventually
from tests.sender import Sender, error, frame, new_session, numbered

SIZE = 1_000  # connections
PATIENCE = 120.0  # seconds, so that a broken test ends
GROWTH = 48 * 1024 * 1024  # bytes by which memory may grow under overload
# A node opens these descriptors after it begins to listen: four for its other servers, and two for each database
# connection that it adds to its pool when reads overlap.
LATE_DESCRIPTORS = 4 + 2 * READERS
LARGE = frame(error(1, logs=["x" * 1000] * 240))
DEAF = b'{"message":"x","type":"Deaf"}\n' * 1000


def memory(node: DaemonProcess) -> int:
    """Resident memory in bytes."""
    return int(Path(f"/proc/{node.pid}/statm").read_text().split()[1]) * resource.getpagesize()


def descriptors(node: DaemonProcess) -> int:
    return len(os.listdir(f"/proc/{node.pid}/fd"))


def count_ingest_sockets(node):
    """Count the listening socket and its connections. The kernel lists them under the path that the node bound."""
    lines = Path(f"/proc/{node.pid}/net/unix").read_text(errors="replace").splitlines()
    return sum(f" {node.directory}/" in line and node.socket.name in line for line in lines)


@contextmanager
def crowd(node: DaemonProcess, data: bytes) -> Generator[None]:
    """Open connections that have sent as much of `data` as possible. Closed ones stay closed."""
    with ExitStack() as stack:
        for _ in range(SIZE):
            each = stack.enter_context(socket.socket(socket.AF_UNIX))
            each.connect(str(node.socket))  # this waits while the accept queue is full
            each.settimeout(0.05)
            try:
                each.sendall(data)
            except OSError:  # the node stopped reading, or closed the connection
                continue
        yield


def report(node: DaemonProcess, records: int) -> None:
    """Send the records in one session and wait until all are acknowledged."""
    with closing(Sender(node.socket, timeout=PATIENCE)) as sender:
        sender.hello(new_session())
        sender.send(*numbered([error(1)] * records))
        assert sender.answers_to(records)[-1] == {"ack": records}


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Generator[DaemonProcess]:
    with DaemonProcess(Path(tmp_path_factory.mktemp("crowds"))) as node:
        report(node, 1000)
        yield node


@pytest.mark.long
@pytest.mark.parametrize(
    "data",
    [
        pytest.param(b"", id="that_say_nothing"),
        pytest.param(LARGE[:-1], id="in_the_middle_of_a_large_frame"),
        pytest.param(DEAF, id="that_fetch_no_answers", marks=pytest.mark.slow),  # a million records
    ],
)
def test_programs_can_report_beside_a_thousand_connections(node: DaemonProcess, data: bytes) -> None:
    counted, was = sum(node.counts().values()), memory(node)
    before = descriptors(node)
    with crowd(node, data):
        report(node, 100)
        assert descriptors(node) <= before + CONNECTIONS
        assert memory(node) - was <= GROWTH
    eventually(
        lambda: count_ingest_sockets(node) == 1 and descriptors(node) <= before + LATE_DESCRIPTORS,
        "only the listening socket remains",
        shown=lambda: (
            f"{count_ingest_sockets(node)} sockets, {descriptors(node) - before} new descriptors"
        ),
    )
    assert sum(node.counts().values()) >= counted + 100
    report(node, 100)
