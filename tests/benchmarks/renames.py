"""Measure the cost of linking renamed errors, against an earlier release: `python -m tests.benchmarks.renames`.

A real node gets 10,000 errors from eight services and five releases each. They have stacks of 4 to 12 calls, and on
average four errors share a failing line and a message. Each round starts both versions on a copy of that database. Then
a release moves the files of 300 errors, and is checked. Each figure is the CPU time of the node until it is at rest.

The two versions run at the same time on one core, because a virtual machine's speed changes from second to second.
"""

import argparse
import os
import random
import shutil
import tempfile
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import product
from pathlib import Path
from statistics import median

from node.api.client import Client
from node.api.schemas.releases import ReleaseFilter
from tests.benchmarks.cpu import cpu_at_rest, cpu_when_stored
from tests.benchmarks.ingest import pipelined
from tests.benchmarks.loads import as_sent
from tests.fleet.harness import NO_TICKS, ROOT, DaemonProcess
from tests.refactorings import make_failure
from tests.releases import unpack_release

ERRORS, RENAMED, SERVICES, RELEASES = 10_000, 300, 8, 5
WORDS = ["".join(each) for each in product("bdklmnprst", "aeiou", "lmnrt", "aeio", "klnst")]
# Neither the spool nor a run of filing may add to the figures.
QUIET = {"AGGREGATOR_INGEST_SPOOL_INTERVAL": "1h", "AGGREGATOR_BUNDLE_INTERVAL": NO_TICKS}


def make_error(number, package, release):
    draw, place = random.Random(number), random.Random(number // SERVICES // 4).choice
    callers = [
        f"{package}.{draw.choice(WORDS)}.{draw.choice(WORDS)}" for _ in range(draw.randint(2, 10))
    ]
    calls = [f"{each}: result = {draw.choice(WORDS)}(order)" for each in callers]
    key = place(WORDS)
    failing = f"{package}.{place(WORDS)}.{place(WORDS)}: total = order['{key}']"
    return make_failure(
        "worker.main: handle(job)",
        *calls,
        failing,
        kind="KeyError",
        message=f"'{key}'",
        service=f"shop-{number % SERVICES}",
        release=release,
    )


def send(node, errors):
    data = b"".join(as_sent(each, seq) for seq, each in enumerate(errors, 1))
    pipelined(node.socket, data, len(errors), hello=True)
    return cpu_when_stored(node)


def measure(filled, source):
    """The CPU seconds of the start, of storing the release's errors, and of the check; and the number of new errors."""
    with tempfile.TemporaryDirectory() as directory:
        shutil.copytree(filled / "state", Path(directory, "state"))
        with DaemonProcess(Path(directory), "", QUIET | {"PYTHONPATH": f"{source}:{ROOT}"}) as node:
            started = cpu_when_stored(node)
            stored = send(
                node, [make_error(each * SERVICES, "billing", "2.0") for each in range(RENAMED)]
            )
            verdict = Client(node.directory / "control.sock").release("2.0", ReleaseFilter(brief=True))
            return started, stored - started, cpu_at_rest(node) - stored, verdict.services[0].new.total


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.renames", description=__doc__)
    parser.add_argument("--before", default="79bb5080", help="the commit to compare with")
    parser.add_argument("--rounds", type=int, default=5)
    given = parser.parse_args()
    sources = {"before": unpack_release(given.before), "now": ROOT}
    with tempfile.TemporaryDirectory() as directory:
        for release in range(RELEASES):
            numbers = [
                each for each in range(ERRORS) if random.Random(-each).randrange(RELEASES) == release
            ]
            # A restart renews the node's quotas of errors and samples.
            with DaemonProcess(Path(directory), "", QUIET) as node:
                send(node, [make_error(each, "shop", f"1.{release}") for each in numbers])
                node.stop()
        print(f"{len(node.counts()):,} errors", flush=True)
        os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})
        run = partial(measure, Path(directory))
        with ThreadPoolExecutor(len(sources)) as pool:
            rounds = [
                dict(zip(sources, pool.map(run, sources.values()), strict=True))
                for _ in range(given.rounds)
            ]
    for place, name in enumerate(
        ("CPU of the start", "CPU until stored and linked", "CPU of the check", "new errors")
    ):
        before, now = (median(each[version][place] for each in rounds) for version in sources)
        print(f"{name:28} before {before:7.2f}   now {now:7.2f}   ratio {now / before:.2f}")


if __name__ == "__main__":
    main()
