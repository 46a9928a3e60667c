"""A thousand connections to a real node. Other programs can still report, and memory stays within its limit."""

import os
import resource
import socket
from collections import Counter
from collections.abc import Generator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path

import pytest

from aggregator.base.limits import CONNECTIONS
from node.store.store import READERS
from tests.fleet.harness import DaemonProcess
from tests.fleet.shop import eventually
from tests.sender import Sender, error, frame, new_session, numbered

SIZE = 1_000  # connections
PATIENCE = 120.0  # seconds, so that a broken test ends
GROWTH = 48 * 1024 * 1024  # bytes by which memory may grow under overload
# The pool of database readers grows when reads overlap. The writer and the event loop have one connection each.
DATABASE_FILES = Counter({"state.db": READERS + 2, "state.db-wal": READERS + 2})
LARGE = frame(error(1, logs=["x" * 1000] * 240))
DEAF = b'{"message":"x","type":"Deaf"}\n' * 1000


def memory(node: DaemonProcess) -> int:
    """Resident memory in bytes."""
    return int(Path(f"/proc/{node.pid}/statm").read_text().split()[1]) * resource.getpagesize()


def descriptors(node: DaemonProcess) -> int:
    return len(os.listdir(f"/proc/{node.pid}/fd"))


def open_files(node):
    """Count the node's descriptors by the file or socket that they refer to."""
    found = Counter()
    for descriptor in Path(f"/proc/{node.pid}/fd").iterdir():
        with suppress(FileNotFoundError):  # The node has closed it in the meantime.
            found[descriptor.readlink().name] += 1
    return found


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
        eventually(lambda: "node started" in node.output.read_text(), "all sockets are open")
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
    before, allowed = descriptors(node), open_files(node) | DATABASE_FILES
    with crowd(node, data):
        report(node, 100)
        assert descriptors(node) <= before + CONNECTIONS
        assert memory(node) - was <= GROWTH
    eventually(
        lambda: open_files(node) <= allowed,
        "every new descriptor is closed",
        shown=lambda: open_files(node) - allowed,
    )
    assert sum(node.counts().values()) >= counted + 100
    report(node, 100)
