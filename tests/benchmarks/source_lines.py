"""Measures what the lines around a failure cost a program: `python -m tests.benchmarks.source_lines`.

Workers with and without the lines take turns. The time of a worker without the library is subtracted.
"""

import subprocess
import sys
from contextlib import ExitStack
from statistics import median

from aggregator.client.queue import SINGLES
from tests.benchmarks.failing_worker import BUGS
from tests.benchmarks.library_storm import WARM_UP, run_jobs
from tests.benchmarks.sdk_port import node_with_port
from tests.fleet.harness import ROOT
from tests.integration.programs import environment

TURNS = 40


def measure(workers, jobs):
    """The median ratio of the library's CPU time with the lines to its time without them."""
    ratios = []
    for turn in range(TURNS):
        order = workers if turn % 2 else workers[::-1]
        times = {worker: run_jobs(worker, jobs) for worker in order}
        bare, without, with_lines = (times[worker] for worker in workers)
        ratios.append((with_lines - bare) / (without - bare))
    return median(ratios)


def main():
    with node_with_port() as (node, _), ExitStack() as stack:

        def start(library, lines):
            worker = subprocess.Popen(
                [sys.executable, "-m", "tests.benchmarks.failing_worker", library, str(node.socket)],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                text=True,
                cwd=ROOT,
                env=environment(node.directory, AGGREGATOR_SOURCE_LINES=lines),
            )
            run_jobs(stack.enter_context(worker), WARM_UP)
            return worker

        workers = [start("none", "0"), start("aggregator", "0"), start("aggregator", "1")]
        print(f"a single failure: {measure(workers, (SINGLES * len(BUGS) - WARM_UP) // TURNS):.3f}")
        for worker in workers:
            run_jobs(worker, WARM_UP)
        print(f"a folded failure: {measure(workers, 100):.3f}")


if __name__ == "__main__":
    main()
