"""Measures a node's start, its background work and its first list, beside the same node of another checkout.

`python -m tests.benchmarks.restart CHECKOUT [--errors N] [--rounds N]` prints JSON. Both nodes have the same past, from
`past.py`. Each node first starts once, as after an upgrade. Times are the node's CPU seconds, and the figures of the
later starts are medians.
"""

import argparse
import json
import shutil
import statistics
import subprocess
import tempfile
from pathlib import Path

import psutil
import trio

from tests.benchmarks import past
from tests.benchmarks.cpu import cpu, cpu_at_rest
from tests.fleet.harness import NO_TICKS, ROOT, DaemonProcess
from tests.web.stage import command

SETTINGS = f'[github]\nrepository = "acme/shop"\n[bundle]\ninterval = "{NO_TICKS}"\n'
QUIET = 3.0  # seconds; the loops of a start pause for at most two seconds


def make_node(directory, checkout, state):
    node = DaemonProcess(directory, SETTINGS, {"PYTHONPATH": str(checkout.absolute())})
    node.config.write_text(node.config.read_text().replace('spool_interval = "500ms"\n', ""))
    shutil.copytree(state, node.database.parent)
    return node


def measure_start(node):
    with node:
        listening, rested = cpu(node), cpu_at_rest(node, QUIET)
        before = cpu(node)
        line = command(node, "errors", "--limit", "50")
        subprocess.run(line, env=node.environment, cwd=node.directory, capture_output=True, check=True)
        listed = cpu(node) - before
        memory = psutil.Process(node.pid).memory_info().rss / 2**20
        assert node.stop() == 0
    return {
        "until it listens": listening,
        "background work": rested - listening,
        "first list": listed,
        "together": rested + listed,
        "MiB": memory,
    }


def compare(own, other):
    """The medians of both nodes' starts, and their ratio."""
    result = {}
    for name in own[0]:
        this, that = (statistics.median(each[name] for each in starts) for starts in (own, other))
        result[name] = f"{this:.2f} / {that:.2f} = {this / that:.2f}"
    return result


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("checkout", type=Path)
    parser.add_argument("--errors", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--state", type=Path, help="a directory that past.py has already filled")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        top = Path(directory)
        if not (state := given.state):
            trio.run(past.fill, state := top / "past", given.errors)
        nodes = [make_node(top / "own", ROOT, state), make_node(top / "other", given.checkout, state)]
        turns = [[measure_start(node) for node in nodes] for _ in range(1 + given.rounds)]
    own, other = zip(*turns, strict=True)
    result = {"first start": compare(own[:1], other[:1]), "later starts": compare(own[1:], other[1:])}
    print(json.dumps(result, indent=2))


if __name__ == "__main__":
    main()
