"""Measure the starts after an upgrade that renames errors: `python -m tests.benchmarks.upgrade`.

A real node of 0.26.0 gets the 10,000 errors of `tests.benchmarks.renames`. Some of them end in a compiled library, so
this version renames them. Each round then starts three nodes: 0.26.0 and this version on copies of that database, and
this version on a copy that it has opened before. Each figure is the CPU time of the node until it is at rest.

The three nodes run at the same time on one core, because a virtual machine's speed changes from second to second.
"""

import argparse
import os
import random
import shutil
import sqlite3
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from statistics import median

from tests.benchmarks.cpu import cpu_when_stored
from tests.benchmarks.renames import ERRORS, QUIET, RELEASES, make_error, send
from tests.fleet.harness import ROOT, DaemonProcess
from tests.releases import unpack_release

BEFORE = "191ed9f2"
COMPILED = {
    "module": "pandas._libs.hashtable",
    "function": "pandas._libs.hashtable.PyObjectHashTable.get_item",
    "file": "pandas/_libs/hashtable_class_helper.pxi",
}


def open_node(directory, source):
    return DaemonProcess(directory, "", QUIET | {"PYTHONPATH": f"{source}:{ROOT}"})


def fill(directory, share):
    for release in range(RELEASES):
        errors = [make_error(each, "shop", f"1.{release}") for each in range(release, ERRORS, RELEASES)]
        for error in random.Random(release).sample(errors, round(share * len(errors))):
            error["exceptions"][0]["frames"].append(COMPILED)
        # A restart renews the node's quotas of errors and samples.
        with open_node(directory, unpack_release(BEFORE)) as node:
            send(node, errors)
            node.stop()


def measure_start(filled, source, directory=None):
    with tempfile.TemporaryDirectory() as temporary:
        shutil.copytree(filled / "state", (directory or Path(temporary)) / "state")
        with open_node(directory or Path(temporary), source) as node:
            seconds = cpu_when_stored(node)
            node.stop()
        return seconds


def count_links(directory):
    with closing(sqlite3.connect(directory / "state/state.db")) as db:
        return db.execute("SELECT count(*) FROM shared_state WHERE name LIKE 'upgraded %'").fetchone()[0]


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.upgrade", description=__doc__)
    parser.add_argument("--renamed", type=float, default=0.1, help="the share of errors with a new name")
    parser.add_argument("--rounds", type=int, default=5)
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as first, tempfile.TemporaryDirectory() as second:
        filled, upgraded = Path(first), Path(second)
        fill(filled, given.renamed)
        measure_start(filled, ROOT, upgraded)
        print(f"{count_links(upgraded):,} of {ERRORS:,} errors have a new name", flush=True)
        os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})
        databases, sources = (filled, filled, upgraded), (unpack_release(BEFORE), ROOT, ROOT)
        with ThreadPoolExecutor(len(sources)) as pool:
            rounds = [list(pool.map(measure_start, databases, sources)) for _ in range(given.rounds)]
    before, *starts = map(median, zip(*rounds, strict=True))
    for name, now in zip(("CPU of the first start", "CPU of a later start"), starts, strict=True):
        print(f"{name:24} before {before:7.2f}   now {now:7.2f}   ratio {now / before:.2f}")


if __name__ == "__main__":
    main()
