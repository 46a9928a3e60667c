"""Programs that fail in a tight loop next to a real node. The node must count every error."""

from pathlib import Path

import pytest

from tests.fleet.harness import DaemonProcess
from tests.fleet.shop import eventually
from tests.integration import programs

# A burst is larger than the library's queue, which holds 1,024 records. The library sends the first 1,000 errors of a
# place singly, and these cost most of the time, so the smaller case lowers that number.
BURSTS = [
    pytest.param(2_400, "from aggregator.client import queue; queue.SINGLES = 100", id="2,400"),
    pytest.param(20_000, "", id="20,000", marks=pytest.mark.slow),
]
CASES = {
    "identical": "capture()",
    "another number in each message": "capture()",
    "another key in each message": "capture()",
    "a context of its own": "capture(context={'order': number})",
    "from 8 threads": "capture()",
    "without an exception": "report(f'order {number} failed')",
}
RAISED = {
    "another number in each message": "raise ValueError(f'order {number} is not there')",
    "another key in each message": "{}[f'key {number}']",
}
LOOP = """
import sys, threading, aggregator

aggregator.install("worker")

def fail(numbers):
    for number in numbers:
        try:
            {raised}
        except Exception:
            aggregator.{call}
"""
BURSTING = """
each = {count} // {threads}
threads = [threading.Thread(target=fail, args=(range(each),)) for _ in range({threads})]
for thread in threads: thread.start()
for thread in threads: thread.join()
print(aggregator.flush(60), aggregator.statistics()["dropped"])
"""
UNTIL_TOLD = """
from itertools import count

failed = 0
def numbers():
    global failed
    for failed in count(1):
        yield failed
        if failed == 1_000: print("failing", flush=True)
        if stop.is_set(): return

stop = threading.Event()
thread = threading.Thread(target=fail, args=(numbers(),))
thread.start()
sys.stdin.readline()
stop.set()
thread.join()
print(aggregator.flush(60), failed)
"""


def loop(case: str) -> str:
    return LOOP.format(raised=RAISED.get(case, "raise ValueError('the same')"), call=CASES[case])


@pytest.mark.long
@pytest.mark.parametrize(("burst", "limits"), BURSTS)
def test_node_counts_every_error_of_a_burst(tmp_path: Path, burst: int, limits: str) -> None:
    """This is expensive because each of the six cases starts an interpreter."""
    with DaemonProcess(tmp_path) as node:
        for number, case in enumerate(CASES):
            code = loop(case) + BURSTING.format(count=burst, threads=8 if "threads" in case else 1)
            ran = programs.run(tmp_path, limits + code)
            assert (ran.stdout, ran.stderr) == ("True {}\n", ""), case
            # `flush` also returns True if records are in the spool, which the node reads soon.
            eventually(lambda number=number: sum(node.counts().values()) >= burst * (number + 1), case)
            assert sum(node.counts().values()) == burst * (number + 1), case


def test_node_counts_every_error_of_a_burst_during_a_crash(tmp_path: Path) -> None:
    code = loop("another number in each message") + UNTIL_TOLD
    with DaemonProcess(tmp_path) as node, programs.start(tmp_path, code) as program:
        assert program.stdin
        assert program.stdout
        assert program.stdout.readline() == "failing\n"
        node.kill()
        eventually(lambda: list(node.spool.glob("*.spool")), "errors are in the spool")
        node.start()
        out, err = program.communicate("stop\n", timeout=programs.SECONDS)
        safe, failed = out.split()
        assert (safe, err) == ("True", "")
        eventually(lambda: sum(node.counts().values()) >= int(failed), "all are counted")
        assert sum(node.counts().values()) == int(failed)
