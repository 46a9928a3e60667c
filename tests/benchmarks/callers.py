"""Measure the cost of joining the callers of shared functions: `python -m tests.benchmarks.callers`.

A real node of the earlier version gets 10,000 errors like those of `tests.benchmarks.renames`. Some of them are callers
of shared functions, four for each function. Each other error has a failing function of its own, and half of them have
a type that is never joined. Each round then starts three nodes: the earlier version and this version on copies of that
database, and this version on a copy whose callers it has already joined. Each figure is the CPU time of the node until
it has answered its first list of errors and is at rest.

The three nodes run at the same time on one core, because a virtual machine's speed changes from second to second.
"""

import argparse
import os
import random
import shutil
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median

from node.api.client import Client
from node.api.schemas.errors import ErrorFilter
from tests.benchmarks.cpu import cpu_at_rest, cpu_when_stored
from tests.benchmarks.renames import ERRORS, RELEASES, SERVICES, WORDS, make_error, send
from tests.benchmarks.upgrade import open_node
from tests.fleet.harness import ROOT
from tests.releases import unpack_release

BEFORE = "ff07cd5c"
CALLERS = 4  # Each shared function has this many callers.
MISTAKES = ("KeyError", "AttributeError", "TypeError")
OTHER_TYPES = ("ValueError", "RuntimeError", "LookupError")
# `aggregator errors` asks for this page on a terminal.
FIRST_PAGE = ErrorFilter(limit=50, list_machines="none")


def make_varied_error(number, share, release):
    """Services share no function, because the node would take such errors for an outage."""
    function = random.Random(f"service {number % SERVICES}, function {number // SERVICES // CALLERS}")
    is_caller = function.random() < share
    choose = (function if is_caller else random.Random(f"error {number}")).choice
    error = make_error(number, "shop", release)
    (exception,) = error["exceptions"]
    error["type"] = exception["type"] = choose(MISTAKES if is_caller else MISTAKES + OTHER_TYPES)
    error["message"] = f"'{choose(WORDS)}'"
    exception["frames"][-1]["function"] = choose(WORDS)
    return error


def fill(directory, share, has_releases):
    for part in range(RELEASES):
        release = f"1.{part}" if has_releases else ""
        errors = [make_varied_error(each, share, release) for each in range(part, ERRORS, RELEASES)]
        # A restart renews the node's quotas of errors and samples.
        with open_node(directory, unpack_release(BEFORE)) as node:
            send(node, errors)
            node.stop()


def measure_start(filled, source, directory=None):
    """The CPU seconds of the start and the first list, and the number of rows on all pages of that list."""
    with tempfile.TemporaryDirectory() as temporary:
        shutil.copytree(filled / "state", (directory or Path(temporary)) / "state")
        with open_node(directory or Path(temporary), source) as node:
            cpu_when_stored(node)
            page = Client(node.directory / "control.sock").search(FIRST_PAGE)
            seconds = cpu_at_rest(node)
            node.stop()
        return seconds, page.total


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.callers", description=__doc__)
    parser.add_argument("--callers", type=float, default=0.3, help="the share of errors that are joined")
    parser.add_argument("--without-releases", action="store_true", help="no error names a release")
    parser.add_argument("--rounds", type=int, default=5)
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as first, tempfile.TemporaryDirectory() as second:
        filled, upgraded = Path(first), Path(second)
        fill(filled, given.callers, not given.without_releases)
        measure_start(filled, ROOT, upgraded)
        os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})
        databases, sources = (filled, filled, upgraded), (unpack_release(BEFORE), ROOT, ROOT)
        with ThreadPoolExecutor(len(sources)) as pool:
            rounds = [list(pool.map(measure_start, databases, sources)) for _ in range(given.rounds)]
    before, *starts = zip(*rounds, strict=True)
    old_seconds, old_rows = map(median, zip(*before, strict=True))
    for name, results in zip(("CPU of the first start", "CPU of a later start"), starts, strict=True):
        seconds, rows = map(median, zip(*results, strict=True))
        figures = f"before {old_seconds:7.2f}   now {seconds:7.2f}   ratio {seconds / old_seconds:.2f}"
        print(f"{name:24} {figures}   ({old_rows:,.0f} rows are now {rows:,.0f})")


if __name__ == "__main__":
    main()
