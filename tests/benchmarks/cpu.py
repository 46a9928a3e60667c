"""The CPU time of another process, in seconds."""

import sqlite3
import time
from contextlib import closing
from subprocess import Popen

from node.ingest.occurrences import QUIET
from node.store import occurrence_file
from node.store.occurrences import GATHER
from tests.fleet.harness import DaemonProcess

REST = 0.3  # seconds in which a process that has finished takes less than 4 % of a core
# A node with waiting occurrences writes some of them within so many seconds, even after it has paused for a burst.
NEXT_WRITE = 2 * QUIET + GATHER + 1


def cpu(process: DaemonProcess | Popen[bytes]) -> float:
    return time.clock_gettime(~process.pid << 3 | 2)  # the clock that `clock_getcpuclockid` returns


def cpu_at_rest(process: DaemonProcess | Popen[bytes], quiet: float = REST) -> float:
    """Waits until the process pauses. A node may still have occurrences to store: see `cpu_when_stored`."""
    while True:
        before = cpu(process)
        time.sleep(quiet)
        if cpu(process) - before < quiet * 0.04:
            return before


def cpu_when_stored(node: DaemonProcess) -> float:
    """Waits until the node has stored its occurrences. It postpones them after a burst, and meanwhile looks idle."""
    while True:
        written, spent = _read_last_write(node), cpu_at_rest(node)
        time.sleep(NEXT_WRITE)
        if _read_last_write(node) == written:
            return spent


def count_stored(node: DaemonProcess) -> int:
    path = node.database.with_name(occurrence_file.NAME)
    with closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True)) as db:
        return db.execute("SELECT count(*) FROM occurrences").fetchone()[0]


def _read_last_write(node: DaemonProcess) -> int:
    path = node.database.with_name(occurrence_file.NAME)
    return path.stat().st_mtime_ns if path.exists() else 0
