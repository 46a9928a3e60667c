"""Measures the CPU time that the library and sentry-sdk add to each failure of a program.

Workers with each library and without any library take turns. The benchmark fails unless every count is exact.
"""

import subprocess
import sys
from contextlib import ExitStack
from typing import NamedTuple

from aggregator.client.queue import SINGLES
from tests.benchmarks.failing_worker import BUGS
from tests.benchmarks.sdk_port import KEY, node_with_port
from tests.benchmarks.storm import wait_counted
from tests.fleet.founding import HOST
from tests.fleet.harness import ROOT
from tests.integration.programs import environment

WARM_UP, JOBS, SENTRY_JOBS = 50, 1_000, 200


class Costs(NamedTuple):
    """Microseconds of CPU time for one failure, above those of a worker without a library."""

    single: float
    folded: float
    sentry: float


def run_jobs(worker, count):
    print(count, file=worker.stdin, flush=True)
    return float(worker.stdout.readline()) / count * 1e6


def measure():
    with node_with_port() as (node, port), ExitStack() as stack:

        def start(library, address=""):
            worker = subprocess.Popen(
                [sys.executable, "-m", "tests.benchmarks.failing_worker", library, address],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                text=True,
                cwd=ROOT,
                env=environment(node.directory),
            )
            run_jobs(stack.enter_context(worker), WARM_UP)
            return worker

        bare, ours = start("none"), start("aggregator", str(node.socket))
        single = run_jobs(ours, JOBS) - run_jobs(bare, JOBS)
        run_jobs(ours, SINGLES * len(BUGS) - JOBS)
        folded = run_jobs(ours, JOBS) - run_jobs(bare, JOBS)
        each = SINGLES + (WARM_UP + JOBS) // len(BUGS)
        assert list(node.counts().values()) == [each] * len(BUGS), "the counts are not exact"
        theirs = start("sentry", f"http://{KEY}@{HOST}:{port}/1")
        sentry = run_jobs(theirs, SENTRY_JOBS) - run_jobs(bare, SENTRY_JOBS)
        wait_counted(node, each * len(BUGS) + WARM_UP + SENTRY_JOBS)
    return Costs(single, folded, sentry)
