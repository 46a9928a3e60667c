"""Records the duration and the CPU time of every test, and prints the costliest files and tests.

    make test TEST_ARGS='-p tests.costs --costs=costs.jsonl'
    .venv/bin/python -m tests.costs costs.jsonl

The CPU time includes the processes that a test starts. A fixture that several tests share is charged to the first one.
Programs in the sandbox are missing from it, because the kernel discards their times when the sandbox is killed.
"""

import json
import os
import sys
import time
from collections import Counter
from pathlib import Path

import pytest

TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
SHOWN = 30


def pytest_addoption(parser):
    parser.addoption("--costs", metavar="FILE", help="write the duration and CPU time of each test")


def pytest_configure(config):
    if not hasattr(config, "workerinput"):
        Path(config.getoption("costs")).write_text("")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item):
    began, cpu_before = time.time(), cpu_seconds(os.getpid())
    try:
        return (yield)
    finally:
        cost = {
            "test": item.nodeid,
            "marks": [name for name in ("long", "slow") if item.get_closest_marker(name)],
            "began": round(began, 2),
            "seconds": round(time.time() - began, 3),
            "cpu": round(max(0, cpu_seconds(os.getpid()) - cpu_before), 2),
        }
        with open(item.config.getoption("costs"), "a") as costs:
            costs.write(json.dumps(cost) + "\n")


def cpu_seconds(pid):
    """Returns the CPU time of a process and of all its descendants, including those that have ended."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        lists = [each.read_text() for each in Path(f"/proc/{pid}/task").glob("*/children")]
    except OSError:  # The process or one of its threads has just ended.
        return 0
    own_and_reaped = sum(int(ticks) for ticks in fields[11:15]) / TICKS_PER_SECOND
    return own_and_reaped + sum(cpu_seconds(child) for child in " ".join(lists).split())


def print_costliest(costs, name_of):
    seconds, cpu = Counter(), Counter()
    for cost in costs:
        seconds[name_of(cost)] += cost["seconds"]
        cpu[name_of(cost)] += cost["cpu"]
    print("\nseconds      cpu")
    for name, duration in seconds.most_common(SHOWN):
        print(f"{duration:7.1f}  {cpu[name]:7.1f}  {name}")


if __name__ == "__main__":
    recorded = [json.loads(line) for line in Path(sys.argv[1]).read_text().splitlines()]
    print_costliest(recorded, lambda cost: cost["test"])
    print_costliest(recorded, lambda cost: cost["test"].partition("::")[0])
    print_costliest(recorded, lambda cost: f"all {len(recorded)} tests")
