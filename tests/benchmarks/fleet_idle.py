"""Measures the cost of an idle node, as JSON: `python -m tests.benchmarks.fleet_idle [NODES] [SECONDS] [COMMIT]`.

Real nodes on loopback are linked and settled. Then the program reads CPU time and memory before and after a pause. The
result is also right with more nodes than cores, because it uses the CPU time of each process.

With a commit, a second fleet runs that commit at the same time. Each node is then compared with its counterpart.
"""

import json
import os
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import trio

from tests.benchmarks.cpu import cpu
from tests.benchmarks.fleet_latency import settled
from tests.fleet.fleet import FleetNode
from tests.fleet.founding import NAMES, Founded, found, listening
from tests.releases import unpack_release

QUIET = 60.0  # seconds of the measurement
WARM = 30.0  # seconds after all nodes have settled, until work of the start is over
WINDOW = 900  # seconds, the default
KIB = 1024
CONFIG = """\
[node]
directory = "{directory}/state"
[ingest]
socket = "{directory}/ingest.sock"
spool = ["{directory}/spool"]
"""  # all other settings have their defaults


def memory(node: FleetNode) -> float:
    """Resident memory in MiB."""
    lines = Path(f"/proc/{node.pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("VmRSS")) / KIB


async def measure(nodes: list[FleetNode], quiet: float) -> dict[str, Any]:
    await settled(nodes)
    await trio.sleep(WARM)
    before, began = [cpu(node) for node in nodes], time.monotonic()
    await trio.sleep(quiet)
    elapsed = time.monotonic() - began
    shares = [100 * (cpu(node) - was) / elapsed for node, was in zip(nodes, before, strict=True)]
    return {
        "nodes": len(nodes),
        "seconds": round(elapsed, 1),
        "cpu_percent": [round(share, 3) for share in shares],
        "cpu_percent_mean": round(sum(shares) / len(shares), 3),
        "memory_mib": [round(memory(node), 1) for node in nodes],
        "links": [len((await node.status()).peers) for node in nodes],
        "load": os.getloadavg()[0],
        "cores": os.cpu_count(),
    }


def start(founded: Founded, name: str, directory: Path) -> FleetNode:
    founded.copy(name, directory)
    node = FleetNode(name, founded.peers[name], directory, "", {})
    node.config.write_text(CONFIG.format(directory=directory) + listening(founded.public[name]))
    return node


def idle_fleet(count: int, quiet: float, commit: str = "") -> dict[str, Any]:
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        founded = found(Path(directory) / "founded", stack, NAMES[:count], WINDOW)
        nodes = [start(founded, name, Path(directory) / name) for name in NAMES[:count]]
        for node in nodes:
            if commit:
                node.environment["PYTHONPATH"] = str(unpack_release(commit))
            stack.enter_context(node)
        return trio.run(measure, nodes, quiet)


def compare_fleets(count: int, quiet: float, commit: str) -> dict[str, Any]:
    with ThreadPoolExecutor() as pool:
        own, baseline = pool.map(lambda each: idle_fleet(count, quiet, each), ("", commit))
    pairs = zip(own["cpu_percent"], baseline["cpu_percent"], strict=True)
    return {"checkout": own, commit: baseline, "ratios": [round(now / was, 2) for now, was in pairs]}


def main() -> None:
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 3
    quiet = float(sys.argv[2]) if len(sys.argv) > 2 else QUIET
    result = compare_fleets(count, quiet, sys.argv[3]) if len(sys.argv) > 3 else idle_fleet(count, quiet)
    print(json.dumps(result, indent=2))


if __name__ == "__main__":
    main()
