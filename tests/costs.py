"""Records the duration and the CPU time of every test, and prints the most expensive tests.

`make test-all` always does so. To measure fewer tests, and to list the most expensive files, too:

    make pytest TEST_ARGS='-p tests.costs --costs=costs.jsonl -k spool'
    .venv/bin/python -m tests.costs costs.jsonl

Each run appends to the file. The CPU time includes the processes that a test starts, and a fixture that several tests
share is charged to the first of them. Programs in the sandbox and most processes of the browser are missing, because
the kernel discards their times when their parent is killed. Only the time of the whole machine includes them.
"""

import argparse
import json
import os
import time
from collections import Counter
from pathlib import Path

import pytest

TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")


def pytest_addoption(parser):
    parser.addoption("--costs", metavar="FILE", help="append the duration and CPU time of each test")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item):
    began, cpu_before = time.monotonic(), cpu_seconds(os.getpid())
    try:
        return (yield)
    finally:
        cost = {
            "test": item.nodeid,
            "seconds": round(time.monotonic() - began, 3),
            "cpu": round(max(0, cpu_seconds(os.getpid()) - cpu_before), 2),
        }
        with open(item.config.getoption("costs"), "a") as costs:
            costs.write(json.dumps(cost) + "\n")


def cpu_seconds(pid):
    """Returns the CPU time of a process and of all its descendants, including those that have ended."""
    try:
        fields = _read(f"/proc/{pid}/stat").rpartition(b")")[2].split()
        lists = [
            _read(f"/proc/{pid}/task/{thread}/children") for thread in os.listdir(f"/proc/{pid}/task")
        ]
    except OSError:  # The process or one of its threads has just ended.
        return 0
    own_and_reaped = sum(int(ticks) for ticks in fields[11:15]) / TICKS_PER_SECOND
    return own_and_reaped + sum(cpu_seconds(int(child)) for child in b" ".join(lists).split())


def _read(path):
    with open(path, "rb", buffering=0) as file:
        return file.read()


def print_most_expensive(costs, kind, shown):
    """`kind` is "tests" or "files". The cases of a test count together."""
    seconds, cpu = Counter(), Counter()
    for cost in costs:
        name = cost["test"].partition("[" if kind == "tests" else "::")[0]
        seconds[name] += cost["seconds"]
        cpu[name] += cost["cpu"]
    print(f"\n    CPU  elapsed  the most expensive {kind}, in seconds")
    for name, used in cpu.most_common(shown):
        print(f"{used:7.1f}  {seconds[name]:7.1f}  {name}")


def machine_seconds(stat):
    """Returns how long all cores together have been busy. `stat` is the beginning of /proc/stat."""
    user, nice, system, _idle, _waiting, interrupts, soft_interrupts = map(int, stat.split()[1:8])
    return (user + nice + system + interrupts + soft_interrupts) / TICKS_PER_SECOND


def main():
    parser = argparse.ArgumentParser(description="Print the most expensive tests.")
    parser.add_argument("file", type=Path)
    parser.add_argument(
        "--since", metavar="STAT", help="the first line of /proc/stat before a whole run"
    )
    arguments = parser.parse_args()
    costs = [json.loads(line) for line in arguments.file.read_text().splitlines()]
    in_tests = f"{sum(cost['cpu'] for cost in costs):,.0f} seconds in {len(costs):,} tests"
    if arguments.since:
        print_most_expensive(costs, "tests", 10)
        busy = machine_seconds(Path("/proc/stat").read_text()) - machine_seconds(arguments.since)
        print(f"\nCPU time: {busy:,.0f} seconds on this machine, and {in_tests}")
    else:
        print_most_expensive(costs, "tests", 30)
        print_most_expensive(costs, "files", 30)
        print(f"\nCPU time: {in_tests}")


if __name__ == "__main__":
    main()
