"""Programs crash while a real node runs, hangs or is away for a day: `python -m tests.benchmarks.client_outage`.

It prints their time beside that of the same programs without the library, and fails unless the node counts every error.
"""

import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.fleet.harness import DAY, DaemonProcess
from tests.fleet.shop import eventually
from tests.integration import programs

PROCESSES = 64
RUNS = 9  # of one process alone
PROGRAM = """
import logging, sys
if sys.argv[1] == "True":
    import aggregator
    aggregator.install("worker")
print(flush=True)
sys.stdin.read()
raise ValueError("order 17 is not there")
"""


def crash(folder: Path, processes: int, with_library: bool) -> float:
    """Let all processes crash at once. Returns the milliseconds from then until the last one has ended."""
    running = [
        subprocess.Popen(
            [sys.executable, "-c", PROGRAM, str(with_library)],
            env=programs.environment(folder),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        )
        for _ in range(processes)
    ]
    for process in running:
        assert process.stdout
        with process.stdout:
            process.stdout.readline()
    start = time.perf_counter()
    for process in running:
        assert process.stdin
        process.stdin.close()
    assert {process.wait() for process in running} == {1}
    return (time.perf_counter() - start) * 1000


def measure(folder: Path, name: str, with_library: bool = True) -> None:
    alone = statistics.median(crash(folder, 1, with_library) for _ in range(RUNS))
    together = crash(folder, PROCESSES, with_library)
    print(f"{name}: one process ends in {alone:.0f} ms, {PROCESSES} at once in {together:.0f} ms")


def check(node: DaemonProcess, rounds: int) -> None:
    expected = rounds * (RUNS + PROCESSES)
    eventually(lambda: not list(node.spool.glob("*.spool")), "the node reads the spool")
    counted = sum(node.counts().values())
    print(f"  the node has counted {counted} of {expected} errors", flush=True)
    assert counted == expected


def main() -> None:
    with tempfile.TemporaryDirectory() as name, DaemonProcess(folder := Path(name)) as node:
        measure(folder, "without the library", with_library=False)
        measure(folder, "the node runs")
        check(node, 1)
        node.freeze()
        measure(folder, "the node is under SIGSTOP")
        node.thaw()
        check(node, 2)
    with tempfile.TemporaryDirectory() as name:
        node = DaemonProcess(folder := Path(name))
        measure(folder, "the node is away for 25 hours")
        (folder / "later").write_text(str(DAY + 3_600))  # its clock jumps
        node.program = ("-m", "tests.fleet.later_node", str(folder / "later"))
        with node:
            check(node, 1)


if __name__ == "__main__":
    main()
