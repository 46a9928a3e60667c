"""The node counts every report of real programs once, also after crashes, and the issues show exactly these counts."""

import json
import random
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Sequence
from typing import Any

import pytest

from tests.fleet.conftest import Start
from tests.fleet.filing_node import FilingNode
from tests.fleet.harness import ROOT
from tests.fleet.shop import Shop, count_in, eventually
from tests.integration.programs import environment

PROCESSES = 8
KINDS = 20
OCCURRENCES = 10_000
PATIENCE = 300.0  # seconds until the test ends a worker that hangs
FOREVER = 1_000_000  # occurrences; the test ends the worker before that
# seconds between two failures; at this rate the spool is large enough for each downtime of the node
PAUSE = 0.02


def start_worker(node: FilingNode, module: str, *arguments: object) -> subprocess.Popen[str]:
    command = [sys.executable, "-m", f"tests.fleet.{module}", *map(str, arguments)]
    return subprocess.Popen(
        command,
        env=environment(node.directory),
        cwd=ROOT,
        text=True,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    )


def ended(worker: subprocess.Popen[str]) -> dict[str, Any]:
    """Stop the worker and return its output."""
    out, _ = worker.communicate(timeout=PATIENCE)
    assert worker.returncode == 0
    return json.loads(out)


def counted(node: FilingNode) -> dict[str, int]:
    """Counts by type, from `aggregator errors --json`."""
    return {each["title"].partition(":")[0]: each["count"] for each in node.cli("errors")}


def reported(reports: Sequence[dict[str, Any]]) -> dict[str, int]:
    """Counts by type, from the workers. None was refused or dropped."""
    assert [(each["refused"], each["dropped"]) for each in reports] == [({}, {})] * len(reports)
    total: Counter[str] = Counter()
    for each in reports:
        total.update({f"Error{number}": count for number, count in enumerate(each["counts"]) if count})
    return dict(total)


@pytest.mark.parametrize("module", ["worker", "raw_worker"])
@pytest.mark.long
def test_10_000_occurrences_from_eight_processes_are_counted_and_filed_exactly(
    shop: Shop, start: Start, module: str
) -> None:
    node = start({"filing.issues": False})
    workers = [start_worker(node, module, KINDS, OCCURRENCES // PROCESSES) for _ in range(PROCESSES)]
    expected = reported([ended(each) for each in workers])
    assert (len(expected), sum(expected.values())) == (KINDS, OCCURRENCES)
    # or in the spool
    eventually(lambda: sum(counted(node).values()) >= OCCURRENCES, "all counted", shown=node.story)
    assert counted(node) == expected
    assert node.run_cli("enable").returncode == 0
    eventually(lambda: len(shop.issues()) == KINDS, "an issue for each", shown=node.story)
    node.bundles()
    assert {each["title"].partition(":")[0]: count_in(each) for each in shop.open_issues()} == expected
    assert len(shop.issues()) == KINDS
    # records: the client folds a storm before it sends it
    assert node.status()["acknowledged"] <= OCCURRENCES


ROUNDS = [5, pytest.param(20, marks=pytest.mark.slow)]


@pytest.mark.parametrize("rounds", ROUNDS)
@pytest.mark.long
def test_killed_node_loses_no_report_and_counts_none_twice(start: Start, rounds: int) -> None:
    chance = random.Random(rounds)
    node = start({"filing.issues": False})
    workers = [start_worker(node, "worker", 5, FOREVER, PAUSE) for _ in range(3)]
    reports: list[dict[str, Any]] = []
    for _ in range(rounds):
        time.sleep(chance.uniform(0.0, 1.0))
        node.kill()
        brief = start_worker(node, "worker", 5, 20)  # this worker runs while there is no node
        if chance.random() < 0.5:
            reports.append(ended(brief))
            node.start()
        else:
            node.start()
            reports.append(ended(brief))
    reports += [ended(each) for each in workers]
    expected = reported(reports)
    assert sum(expected.values()) > 20 * rounds
    eventually(
        lambda: sum(counted(node).values()) >= sum(expected.values()), "all counted", shown=node.story
    )
    assert counted(node) == expected
    eventually(
        lambda: all(each.suffix == ".run" for each in node.spool.iterdir()), "the spool is drained"
    )
    node.restart()
    assert counted(node) == expected
