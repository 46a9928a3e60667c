"""The node counts every report of real programs once, also after crashes, and the issues show exactly these counts."""

import json
import os
import random
import sys
import time
from collections import Counter
from collections.abc import Sequence
from typing import Any
from uuid import uuid4

import pytest

from tests import forked
from tests.fleet.conftest import Start
from tests.fleet.filing_node import FilingNode
from tests.fleet.harness import ROOT
from tests.fleet.shop import Shop, count_in, eventually
from tests.integration.programs import environment

KINDS = 5
PATIENCE = 300.0  # seconds until the test ends a worker that hangs
FOREVER = 1_000_000  # occurrences; the test ends the worker before that
# seconds between two failures; at this rate the spool is large enough for each downtime of the node
PAUSE = 0.02
# Each process sends more records than the 512 for which the node's batcher has room.
SIZES = [(3, 600), pytest.param(8, 1_250, marks=pytest.mark.slow)]


class Worker:
    """A program that reports errors to the node. It ends at the latest when its standard input does."""

    def __init__(self, node: FilingNode, module: str, *arguments: object) -> None:
        command = [sys.executable, "-m", f"tests.fleet.{module}", *map(str, arguments)]
        self._output = node.directory / f"{uuid4()}.json"
        reading, self._input = os.pipe()
        with open(reading) as stdin, self._output.open("w") as stdout:
            streams = {"stdin": stdin, "stdout": stdout, "stderr": sys.__stderr__}
            self._process = forked.start(command, env=environment(node.directory), cwd=ROOT, **streams)

    def end(self) -> dict[str, Any]:
        """Stop the worker and return its output."""
        os.close(self._input)
        assert self._process.wait(PATIENCE) == 0
        return json.loads(self._output.read_text())


def counted(node: FilingNode) -> dict[str, int]:
    """Counts by type, from `aggregator errors --json`."""
    return {each["title"].partition(":")[0]: each["count"] for each in node.cli("errors")}


def total(node: FilingNode) -> int:
    return sum(each["count"] for each in node.errors())


def reported(reports: Sequence[dict[str, Any]]) -> dict[str, int]:
    """Counts by type, from the workers. None was refused or dropped."""
    assert [(each["refused"], each["dropped"]) for each in reports] == [({}, {})] * len(reports)
    counts: Counter[str] = Counter()
    for each in reports:
        counts.update({f"Error{number}": count for number, count in enumerate(each["counts"]) if count})
    return dict(counts)


@pytest.mark.parametrize("module", ["worker", "raw_worker"])
@pytest.mark.parametrize(("processes", "share"), SIZES)
@pytest.mark.long
def test_occurrences_from_parallel_processes_are_counted_and_filed_exactly(
    shop: Shop, start: Start, module: str, processes: int, share: int
) -> None:
    occurrences = processes * share
    node = start({"filing.issues": False})
    workers = [Worker(node, module, KINDS, share) for _ in range(processes)]
    expected = reported([each.end() for each in workers])
    assert (len(expected), sum(expected.values())) == (KINDS, occurrences)
    # or in the spool
    eventually(lambda: total(node) >= occurrences, "all counted", shown=node.story)
    assert counted(node) == expected
    assert node.run_cli("enable").returncode == 0
    eventually(lambda: len(shop.issues()) == KINDS, "an issue for each", shown=node.story)
    node.bundles()
    assert {each["title"].partition(":")[0]: count_in(each) for each in shop.open_issues()} == expected
    assert len(shop.issues()) == KINDS
    # records: the client folds a storm before it sends it
    assert node.status()["acknowledged"] <= occurrences


ROUNDS = [5, pytest.param(20, marks=pytest.mark.slow)]


@pytest.mark.parametrize("rounds", ROUNDS)
@pytest.mark.long
def test_killed_node_loses_no_report_and_counts_none_twice(start: Start, rounds: int) -> None:
    chance = random.Random(rounds)
    node = start({"filing.issues": False})
    workers = [Worker(node, "worker", KINDS, FOREVER, PAUSE) for _ in range(3)]
    reports: list[dict[str, Any]] = []
    for _ in range(rounds):
        time.sleep(chance.uniform(0.0, 1.0))
        node.kill()
        brief = Worker(node, "worker", KINDS, 20)  # this worker runs while there is no node
        if chance.random() < 0.5:
            reports.append(brief.end())
            node.start()
        else:
            node.start()
            reports.append(brief.end())
    reports += [each.end() for each in workers]
    expected = reported(reports)
    assert sum(expected.values()) > 20 * rounds
    eventually(lambda: total(node) >= sum(expected.values()), "all counted", shown=node.story)
    assert counted(node) == expected
    eventually(
        lambda: all(each.suffix == ".run" for each in node.spool.iterdir()), "the spool is drained"
    )
    node.restart()
    assert counted(node) == expected
