"""A program forks while its threads report errors and watch for hangs."""

import subprocess
import sys

import pytest

from tests.integration import programs
from tests.integration.client.reports import count, report_unforked
from tests.integration.fake_node import FakeNode

PROGRAM = """
import gc, logging, os, signal, sys, threading, time, aggregator
aggregator.install("mill")
logging.root.addHandler(logging.NullHandler())
sys.setswitchinterval(0.0001)
done, totals = threading.Event(), []

def fail():
    total = 0
    while not total or not done.wait(0.01):
        total += 1
        try:
            dict()["grams"]
        except KeyError:
            logging.exception("sack %s is left out", total)
    totals.append(total)

def hang():
    while not done.is_set():
        with aggregator.expect_progress(0.01):
            done.wait(0.8)

def run_child(number):
    signal.alarm(100)
    with aggregator.expect_progress(0.01 if number % 10 == 0 else 600):
        while number % 10 == 0 and not aggregator.statistics()["captured"]:
            time.sleep(0.05)
    logging.error("the child has failed")
    os._exit(not gc.isenabled())

threads = [threading.Thread(target=each) for each in (fail, fail, hang)]
for thread in threads:
    thread.start()
statuses = []
for first in range(0, int(os.environ["FORKS"]), 10):
    children = [os.fork() or run_child(number) for number in range(first, first + 10)]
    statuses += [os.waitpid(child, 0)[1] for child in children]
done.set()
for thread in threads:
    thread.join()
print(statuses.count(0), sum(totals))
"""


def check_forks(folder, forks):
    with FakeNode(folder / "ingest.sock") as node:
        done = programs.run(folder, PROGRAM, FORKS=str(forks))
    finished, failures = map(int, done.stdout.split())
    assert finished == forks
    counts = count(node.records)
    assert (counts["the child has failed"], counts["KeyError"]) == (forks, failures)
    hung_children = [each for each in node.records if each["type"] == "Hang" and is_of_child(each)]
    assert len(hung_children) == forks // 10


def is_of_child(record):
    return record["context"]["thread"] == "MainThread"


@pytest.mark.long
def test_no_child_sticks_and_counts_are_exact(tmp_path):
    check_forks(tmp_path, 20)


@pytest.mark.slow
def test_no_child_sticks_in_2000_forks_beside_a_busy_process(tmp_path, monkeypatch):
    monkeypatch.setattr(programs, "SECONDS", 1800)
    with subprocess.Popen([sys.executable, "-c", "while True: pass"]) as busy:
        try:
            check_forks(tmp_path, 2000)
        finally:
            busy.kill()


@pytest.mark.long
@pytest.mark.parametrize(
    "first_call",
    [
        "pass",
        "aggregator.flush()",
        "aggregator.statistics()",
        "aggregator.expect_progress(600).__enter__()",
    ],
)
def test_child_of_a_fork_without_hooks_takes_no_lock_of_its_parent(tmp_path, first_call):
    code = f"""
        import ctypes, os, signal
        from aggregator.client import api, watchdog
        worker = api.installed().worker
        for lock in (worker._lock, worker.counters._lock, watchdog.WATCHDOG._lock):
            lock._acquire_restore((1, 1))  # Now a thread that does not exist holds the lock.
        if ctypes.PyDLL(None).fork():
            os.wait()
            os.kill(os.getpid(), signal.SIGKILL)
        signal.alarm(100)
        {first_call}
        log.error("the child has failed")
    """
    assert count(report_unforked(tmp_path, code)) == {"the child has failed": 1}


@pytest.mark.long
def test_child_reports_a_hang_although_its_parent_was_reading_stacks(tmp_path):
    """The child must not inherit a lock that the reading thread holds."""
    code = """
        import os, signal, threading, time
        from aggregator.client import stacks
        walk, is_reading = stacks._walk, threading.Event()
        stacks._walk = lambda frame: is_reading.set() or time.sleep(600)
        with aggregator.expect_progress(0.01):
            is_reading.wait()
        stacks._walk = walk
        if os.fork():
            os.wait()
            sys.exit()
        signal.alarm(100)
        with aggregator.expect_progress(0.01):
            while not aggregator.statistics()["captured"]:
                time.sleep(0.05)
    """
    assert count(report_unforked(tmp_path, code)) == {"Hang": 1}
