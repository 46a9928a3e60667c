"""Measures commands that people type, against a bare `python -c pass`, as JSON.

`python -m tests.benchmarks.commands [--errors N] [--rounds N]`. A real node has N errors. Commands and bare Python take
turns, so that other programs on the machine slow down all of them. Times are medians of whole commands, in seconds.
"""

import argparse
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import trio

from aggregator.counts.page import Page, PageKey, window_at, write_body
from aggregator.counts.writer import PER_PAGE
from node.store import open_store
from node.store.count_tables import put_pages
from tests.fleet.harness import DaemonProcess
from tests.unit.factories import ALICE, name, tally

LENGTH = 900  # seconds of a window
WINDOWS = 50  # that have errors
TWICE = 2  # windows in which each error occurs
FREQUENT = 50  # one error in so many reaches its threshold
SETTINGS = '[github]\nrepository = "acme/shop"\n'
BARE = ("-c", "pass")
AGGREGATOR = ("-m", "aggregator")
COMMANDS = (
    "status",
    "errors --limit 50",
    "errors --state due --limit 50",
    "show",
    "stats",
    "bundles",
    "issues",
)


class Spent(NamedTuple):
    """Seconds of one command."""

    wall: float
    cpu: float


def pages(errors: int) -> Iterator[Page]:
    """Pages of the last hours, in which each error occurs in two windows."""
    last, each = window_at(time.time(), LENGTH), errors // WINDOWS
    for number in range(WINDOWS):
        window = last - number * LENGTH
        some = [(number * each + i) % errors for i in range(TWICE * each)]
        for start in range(0, len(some), PER_PAGE):
            tallies = [
                tally(
                    n,
                    1 if n % FREQUENT else 5,
                    first=window,
                    last=window + 60.0,
                    title=f"OrderError: order {n} was not paid in shop.pay",
                    related_key=f"{n // 3:016x}",
                    service=f"shop-{n % 8}",
                    releases={"2.4.1": 1},
                )
                for n in some[start : start + PER_PAGE]
            ]
            yield Page(PageKey(ALICE, window, start // PER_PAGE), 1, write_body(tallies))


async def fill(directory: Path, errors: int) -> None:
    async with open_store(directory) as store:
        await store.commit([put_pages(pages(errors))])


def run(arguments: Sequence[str], node: DaemonProcess) -> Spent:
    """Run Python with these arguments, and drop its output."""
    began = time.perf_counter()
    process = subprocess.Popen(
        [sys.executable, *arguments], env=node.environment, cwd=node.directory, stdout=subprocess.DEVNULL
    )
    _, status, used = os.wait4(process.pid, 0)
    wall = time.perf_counter() - began
    process.returncode = os.waitstatus_to_exitcode(status)
    assert process.returncode == 0, arguments
    return Spent(wall, used.ru_utime + used.ru_stime)


def measure(node: DaemonProcess, rounds: int) -> dict[str, Any]:
    commands: dict[str, Sequence[str]] = {"python -c pass": BARE}
    for each in COMMANDS:
        words = [*each.split(), *([name(7)] if each == "show" else [])]
        commands[each] = (*AGGREGATOR, "--config", str(node.config), *words)
    spent: dict[str, list[Spent]] = {each: [] for each in commands}
    for _ in range(rounds):
        for each, arguments in commands.items():
            spent[each].append(run(arguments, node))
    bare = statistics.median(each.wall for each in spent["python -c pass"])
    out: dict[str, Any] = {}
    for each, times in spent.items():
        wall = statistics.median(one.wall for one in times)
        out[each] = {
            "seconds": round(wall, 3),
            "times_bare_python": round(wall / bare, 1),
            "cpu": round(statistics.median(one.cpu for one in times), 3),
        }
    return out


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--errors", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=9)
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        node = DaemonProcess(Path(directory), SETTINGS)
        trio.run(fill, node.database.parent, given.errors)
        with node:
            run((*AGGREGATOR, "--config", str(node.config), "bundles"), node)
            result = measure(node, given.rounds)
            every = run((*AGGREGATOR, "--config", str(node.config), "errors", "--json"), node)
            result["errors --json, all of them"] = {
                "seconds": round(every.wall, 3),
                "cpu": round(every.cpu, 3),
            }
    print(json.dumps(result, indent=2))


if __name__ == "__main__":
    main()
