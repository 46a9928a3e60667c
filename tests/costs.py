"""Records the duration and the CPU time of every test, and prints the most expensive tests.

`make test-all` always does so. To measure fewer tests, and to list the most expensive files, too:

    make pytest TEST_ARGS='-p tests.costs --costs=costs.jsonl -k spool'
    .venv/bin/python -m tests.costs costs.jsonl

Each run appends to the file. The CPU time includes the processes that a test starts, and a fixture that several tests
share is charged to the first of them. Programs in the sandbox are missing, because the kernel discards their times when
the sandbox is killed.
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


def main():
    parser = argparse.ArgumentParser(description="Print the most expensive tests.")
    parser.add_argument("file", type=Path)
    parser.add_argument(
        "--run", type=int, metavar="PID", help="summarise the run that this process has made"
    )
    arguments = parser.parse_args()
    costs = [json.loads(line) for line in arguments.file.read_text().splitlines()]
    if arguments.run:
        print_most_expensive(costs, "tests", 10)
        print(
            f"\nCPU time: {cpu_seconds(arguments.run):,.0f} seconds for all checks and {len(costs):,} tests"
        )
    else:
        print_most_expensive(costs, "tests", 30)
        print_most_expensive(costs, "files", 30)
        print(f"\nCPU time: {sum(cost['cpu'] for cost in costs):,.0f} seconds for {len(costs):,} tests")


if __name__ == "__main__":
    main()
