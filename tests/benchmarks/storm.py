"""A storm of 200 errors with values in their messages: at the socket, and through `follow`.

Each measurement starts a node, lets it meet every error, and sends the storm. It fails unless every count is exact.

The figures leave out the start and new errors, but include the samples. So the ratio at the socket is higher in a
longer storm.
"""

import re
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random
from typing import NamedTuple
from uuid import UUID

from tests.benchmarks.cpu import cpu_at_rest, cpu_when_stored
from tests.benchmarks.ingest import pipelined
from tests.benchmarks.loads import as_sent, record
from tests.fleet.harness import PATIENCE, ROOT, DaemonProcess
from tests.integration.programs import environment

STATEMENTS = (
    "could not load THING {number} for customer '{name}'",
    "THING {uuid} was not found in the archive",
    "timed out after {small} ms while saving THING {number}",
    'user "{name}" may not change THING {uuid}',
    "THING {number} has {small} lines, but its total is missing",
    "giving up on THING {uuid} after {small} attempts",
    "duplicate THING {number} in batch {uuid}",
    "cannot lock THING {number}: held by '{name}' for {small} seconds",
    "validation of THING failed (id={number}, owner='{name}')",
    "the upstream closed the connection after {number} bytes of THING {uuid}",
    "no handler accepts THING '{name}' in queue {small}",
    "request {uuid}: THING is older than its last revision {small}",
    "failed to publish THING #{number} to partition {small}",
    "tenant '{name}' is over its THING quota by {small}",
    "checksum mismatch in THING {uuid} at offset {number}",
    "rollback of THING {number} left {small} rows behind",
    'unknown recipient "{name}" for THING {number}, skipping it',
    "worker {small} lost its lease on THING {uuid}",
    "export of THING {number} was rejected by '{name}' [trace {uuid}]",
    "THING sync is {number} events behind the primary",
)
# Logger and thing differ together. From ten messages that differ in one word, a node would learn a pattern.
THINGS = {
    "checkout": "order",
    "billing": "invoice",
    "delivery": "parcel",
    "catalog": "product",
    "support": "ticket",
    "media": "image",
    "returns": "refund",
    "marketing": "coupon",
    "accounts": "profile",
    "reports": "summary",
}
MESSAGES = [
    f"shop.{logger}: {statement.replace('THING', thing)}"
    for logger, thing in THINGS.items()
    for statement in STATEMENTS
]
HARMLESS = (
    "INFO shop.http: GET /orders/{number} answered in {small} ms",
    "DEBUG shop.cache: refreshed {small} entries for '{name}'",
    "WARNING shop.queue: job {uuid} is slow",
)
SYLLABLES = ("an", "bel", "cor", "da", "el", "fi", "gus", "han", "is", "jo", "ka", "lin", "mar", "no")
WARM_UP = 10 * len(MESSAGES)  # occurrences
# This program is `aggregator` without folding. It ignores the node's confirmations, so `follow` sends every line.
WITHOUT_FOLDING = """
import runpy
from unittest.mock import patch

with patch("aggregator.client.confirmations.read_freedom", return_value=None):
    runpy.run_module("aggregator", run_name="__main__")
"""


class Occurrence(NamedTuple):
    error: int
    message: str


def fill(text: str, random: Random) -> str:
    return text.format(
        number=random.randrange(1_000, 10_000_000),
        small=random.randrange(2, 1_000),
        uuid=UUID(int=random.getrandbits(128), version=4),
        name="".join(random.choices(SYLLABLES, k=random.randint(2, 4))),
    )


def make_storm(count: int, is_identical: bool = False) -> list[Occurrence]:
    """The warm-up, and then `count` occurrences in random order. `is_identical`: each error keeps its values."""
    random = Random(1)
    errors = [number % len(MESSAGES) for number in range(WARM_UP)]
    errors += random.choices(range(len(MESSAGES)), k=count)
    if is_identical:
        messages = [fill(each, random) for each in MESSAGES]
        return [Occurrence(error, messages[error]) for error in errors]
    return [Occurrence(error, fill(MESSAGES[error], random)) for error in errors]


def as_frames(storm: list[Occurrence]) -> bytes:
    records = [record(error, frames=4, logs=2) for error in range(len(MESSAGES))]
    return b"".join(
        as_sent({**records[error], "message": message}, seq)
        for seq, (error, message) in enumerate(storm, 1)
    )


def as_log(storm: list[Occurrence]) -> bytes:
    """One line in five is harmless."""
    random, lines = Random(2), []
    for number, (_, message) in enumerate(storm):
        clock = f"2026-03-03 10:{number // 60_000 % 60:02}:{number // 1_000 % 60:02},{number % 1_000:03}"
        lines.append(f"{clock} ERROR {message}\n")
        if number % 4 == 0:
            lines.append(f"{clock} {fill(random.choice(HARMLESS), random)}\n")
    return "".join(lines).encode()


@contextmanager
def counting(storm: list[Occurrence], settings: str = "") -> Iterator[DaemonProcess]:
    """Run a node. At the end, it must have the exact counts of `storm` on its disk."""
    with (
        tempfile.TemporaryDirectory() as directory,
        DaemonProcess(Path(directory), settings, {"PYTHONPATH": str(ROOT)}) as node,
    ):
        yield node
        node.kill()
        counts, sent = node.counts(), Counter(each.error for each in storm)
    assert len(counts) == len(sent), f"the node has {len(counts)} errors instead of {len(sent)}"
    assert sorted(counts.values()) == sorted(sent.values()), "the counts are not exact"


def cost_at_socket(
    count: int, is_identical: bool = False, in_paths: bool = False, settings: str = ""
) -> float:
    """The node's CPU time for one occurrence, in microseconds. `in_paths`: `17` becomes `/orders/17`."""
    storm = make_storm(count, is_identical)
    storm, warm = storm[:WARM_UP] * 9 + storm, 10 * WARM_UP  # the first 100 of each are kept
    if in_paths:
        storm = [
            Occurrence(error, re.sub(r" (?=\d+(?: |$))", " /orders/", text)) for error, text in storm
        ]
    with counting(storm, settings=settings) as node:
        pipelined(node.socket, as_frames(storm[:warm]), warm, hello=True)
        data, began = as_frames(storm[warm:]), cpu_when_stored(node)
        pipelined(node.socket, data, count, hello=True)
        return (cpu_when_stored(node) - began) / count * 1e6


def cost_with_follow(count: int, is_folding: bool = True) -> float:
    """The CPU time of `follow` and the node for one occurrence, in microseconds."""
    storm = make_storm(count)
    program = ("-m", "aggregator") if is_folding else ("-c", WITHOUT_FOLDING)
    with (
        counting(storm) as node,
        subprocess.Popen(
            [sys.executable, *program, "follow", "--service", "shop"],
            stdin=subprocess.PIPE,
            cwd=ROOT,
            env=environment(node.directory, PYTHONPATH=str(ROOT)),
        ) as follow,
    ):
        assert follow.stdin
        spent = []
        for start, end in ((0, WARM_UP), (WARM_UP, len(storm))):
            follow.stdin.write(as_log(storm[start:end]))
            follow.stdin.flush()
            wait_counted(node, end)
            spent.append(cpu_when_stored(node) + cpu_at_rest(follow))
    return (spent[1] - spent[0]) / count * 1e6


def wait_counted(node: DaemonProcess, count: int) -> None:
    deadline = time.monotonic() + PATIENCE
    while (counted := sum(node.counts().values())) < count:
        assert time.monotonic() < deadline, f"the node has counted {counted} of {count} occurrences"
        time.sleep(0.1)
