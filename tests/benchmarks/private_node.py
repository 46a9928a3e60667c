"""`python -m tests.benchmarks.private_node` compares jobs under `exec` with and without a private node.

All jobs announce a release. The jobs without errors last between 0 and 2 seconds, so they end at different moments of
the node's start. Both kinds take turns, so other programs slow them down alike.
"""

import re
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from tests.fleet.machines import Machine

ROUNDS = 7
SCRIPTS = [
    *(f"sleep {seconds}" for seconds in (0, 0.2, 0.3, 0.4, 0.5, 0.7, 1, 2)),
    "sleep 2; exit 1",
    "exit 1",
]
# This job reports varied errors, and then prints the status of its node, which is the first child of `exec`.
BUSY_JOB = """
import logging, os, time, aggregator
aggregator.install()
for number in range(1_000):
    logging.error(f"stage {'abcdefghij'[number % 10] * 3} cannot read shard %d", number)
    time.sleep(0.01)
node = open(f"/proc/{os.getppid()}/task/{os.getppid()}/children").read().split()[0]
print(open(f"/proc/{node}/status").read())
"""


def run(environment, *command):
    began = time.monotonic()
    arguments = [sys.executable, "-m", "aggregator", "exec", "--", *command]
    output = subprocess.run(arguments, env=environment, capture_output=True, text=True).stdout
    return time.monotonic() - began, output


def compare(plain, private):
    for script in SCRIPTS:
        pairs = [[run(each, "sh", "-c", script)[0] for each in (plain, private)] for _ in range(ROUNDS)]
        before, after = map(median, zip(*pairs, strict=True))
        worst = max(second - first for first, second in pairs)
        print(
            f"{script:16} {before:.2f} s -> {after:.2f} s ({after / before:.2f}x), at worst {worst:+.2f} s"
        )
    peak = re.search(r"VmHWM:\s+(\d+)", run(private, sys.executable, "-c", BUSY_JOB)[1])[1]
    print(f"peak memory of the node: {int(peak) / 1024:.1f} MiB")


if __name__ == "__main__":
    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        invitation = Machine(Path(folder, "full"), stack).found().invite("--light")
        plain = {"AGGREGATOR_SOCKET": f"{folder}/absent.sock", "AGGREGATOR_SPOOL": f"{folder}/spool"}
        plain |= {"AGGREGATOR_SERVICE": "trainer", "AGGREGATOR_RELEASE": "1.4.2"}
        compare(plain, plain | {"AGGREGATOR_INVITATION": invitation})
