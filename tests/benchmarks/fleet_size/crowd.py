"""Measures real full nodes while a crowd of imitated light nodes calls them.

First they join, with one call each. The measured minutes follow. Each has 30 of 2,000 errors, with Zipf weights, and
all occur again before each call. It calls as often as its receipt allows. A call is a new connection to a random full
node, and its time includes the delays of the imitation.

One real light node reports a new error three times a minute. Its delay ends when all full nodes have stored it.

Memory counts as level if it grows by at most 5 % in the last third. The full nodes create no issues.
"""

import itertools
import math
import shutil
import statistics
import time
from collections.abc import Iterator, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path

import trio

from aggregator.cluster.invitation import read_token
from aggregator.counts.page import window_at
from node.api.schemas.errors import ErrorFilter
from node.identity import verify_key
from tests.benchmarks.cpu import cpu
from tests.benchmarks.fleet_idle import WINDOW
from tests.benchmarks.fleet_size.imitated import ENVIRONMENT, Crowd
from tests.benchmarks.fleet_size.measured import Figure, MeasuredNode
from tests.fleet.fleet import difference
from tests.fleet.fleet import name as name_error
from tests.sender import Sender, error, new_session, numbered

CORE = 50  # per cent
GROWTH = 5  # per cent of the memory, in the last third of the run
AGREEING = 180.0  # seconds after the last call


def measure_crowd(
    nodes: Sequence[MeasuredNode],
    worker: MeasuredNode,
    size: int,
    errors: int,
    minutes: int,
    minute: float,
    past: Path | None = None,
) -> Iterator[Figure]:
    """`worker`: the real light node. `minute`: its length in seconds. `past`: a state with which all nodes start."""
    start_fleet(nodes, past)
    invitation = nodes[0].invite("--light")
    worker.run("join", given=invitation)
    worker.start()
    token = read_token(invitation, verify_key, bool)
    crowd = Crowd(token, [node.control.peers(brief=True)[0].address for node in nodes], size, errors)
    print(f"{size:,} light nodes call the processes", *(node.pid for node in nodes), flush=True)
    began = time.monotonic()
    trio.run(crowd.join)
    yield Figure("crowd: time until all have joined", time.monotonic() - began, "s")
    crowd.outcomes.clear()
    crowd.latencies.clear()
    watch = Watch(nodes, worker, crowd)
    trio.run(watch.run, minutes, minute)
    ended = time.monotonic()
    while (wrong := count_wrong(nodes, crowd)) and time.monotonic() < ended + AGREEING:
        time.sleep(2)
    yield Figure("crowd: time after the run until the counts agree", time.monotonic() - ended, "s")
    yield Figure("crowd: different errors", len(crowd.counts), "")
    yield Figure("crowd: occurrences", crowd.counts.total(), "")
    yield Figure("crowd: wrong counts, on all nodes", wrong, "", 0)
    known = min(node.control.light_summary().machines for node in nodes)
    yield Figure("crowd: machines that a node does not know", size + 1 - known, "", 0)
    for outcome, count in sorted(({"busy": 0, "failed": 0} | crowd.outcomes).items()):
        yield Figure(f"crowd: calls, {outcome}", count, "")
    for name, share in (("median", 0.5), ("99th percentile", 0.99), ("longest", 1)):
        yield Figure(f"crowd: time of a call, {name}", quantile_ms(crowd.latencies, share), "ms")
    yield Figure("crowd: longest delay of a turn", crowd.lateness, "s", minute / 2)
    yield Figure("crowd: pause between repeats", worker.control.status().deliveries.repeat_pause, "s")
    for name, share in (("median", 0.5), ("longest", 1)):
        yield Figure(f"crowd: delay of a new error, {name}", quantile_ms(watch.delays, share), "ms")
    for node in nodes:
        name, shares, memory = f"crowd: {node.directory.name}", watch.shares[node], watch.memory[node]
        growth = 100 * (memory[-1] / memory[(len(memory) - 1) * 2 // 3] - 1)
        yield Figure(f"{name}, share of a core", statistics.mean(shares), "%", CORE)
        yield Figure(f"{name}, in its busiest minute", max(shares), "%")
        yield Figure(f"{name}, memory", memory[-1], "MiB")
        yield Figure(f"{name}, growth in the last third", growth, "%", GROWTH)
        yield Figure(f"{name}, errors with a sample", node.inventory()["errors with a sample"], "")


def start_fleet(nodes: Sequence[MeasuredNode], past: Path | None) -> None:
    first, *others = nodes
    if past:
        shutil.copytree(past, first.state)
    else:
        first.run("init")
    first.start()
    first.wait_until(lambda: first.control.status().settled, "settle", 1)
    for node in others:
        node.run("join", given=first.invite())
        if past:
            shutil.copy2(past / node.database.name, node.database)
        node.start()

    def is_ready(node: MeasuredNode) -> bool:
        status = node.control.status()
        return status.settled and len(status.peers) == len(others)

    first.wait_until(lambda: all(map(is_ready, nodes)), "meet its neighbours", 0.5)


class Watch:
    """Prints a line every minute. It reads only the kernel and the databases, so it costs the nodes nothing."""

    def __init__(self, nodes: Sequence[MeasuredNode], worker: MeasuredNode, crowd: Crowd) -> None:
        self._nodes, self._worker, self._crowd = nodes, worker, crowd
        self.delays: list[float] = []  # seconds
        self.shares = {node: list[float]() for node in nodes}  # per cent of a core
        self.memory = {node: list[float]() for node in nodes}

    async def run(self, minutes: int, minute: float) -> None:
        names = "".join(f"{node.directory.name:>14}" for node in self._nodes)
        print(f"min{names} crowd calls  busy  med ms  99% ms")
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._crowd.report, minutes, minute)
            nursery.start_soon(self._time_new_errors, minutes * minute, minute / 3)
            for number in range(1, minutes + 1):
                print(f"{number:3}{await self._watch(minute)}", flush=True)

    async def _time_new_errors(self, seconds: float, every: float) -> None:
        end, peer = trio.current_time() + seconds, self._worker.control.status().node
        for number in itertools.takewhile(lambda _: trio.current_time() < end, itertools.count()):
            began = trio.current_time()
            self.delays.append(await trio.to_thread.run_sync(self._time_new_error, number, peer))
            await trio.sleep_until(began + every)

    def _time_new_error(self, number: int, peer: str) -> float:
        began, window = time.monotonic(), window_at(time.time(), WINDOW)
        with closing(Sender(self._worker.socket)) as sender:
            sender.hello(new_session())
            sender.send(*numbered([error(number)]))
            sender.answers_to(1)
        query = f"""count(*) FROM pages WHERE window IN ({window}, {window + WINDOW}) AND peer = '{peer}'
            AND instr(body, CAST('{name_error(number)}' AS BLOB))"""
        for node in self._nodes:
            node.wait_until(partial(node.select, query), "get the new error")
        return time.monotonic() - began

    async def _watch(self, seconds: float) -> str:
        crowd, began, own = self._crowd, time.monotonic(), time.process_time()
        before, calls, busy = list(map(cpu, self._nodes)), len(crowd.latencies), crowd.outcomes["busy"]
        await trio.sleep(seconds)
        percent, latencies, line = 100 / (time.monotonic() - began), crowd.latencies[calls:], ""
        for node, spent in zip(self._nodes, before, strict=True):
            self.shares[node].append((cpu(node) - spent) * percent)
            self.memory[node].append(node.memory())
            line += f"{self.shares[node][-1]:5.0f}%{self.memory[node][-1]:4.0f} MiB"
        line += f"{(time.process_time() - own) * percent:5.0f}%{len(latencies):6}{crowd.outcomes['busy'] - busy:6}"
        return f"{line}{quantile_ms(latencies, 0.5):8.0f}{quantile_ms(latencies, 0.99):8.0f}"


def count_wrong(nodes: Sequence[MeasuredNode], crowd: Crowd) -> int:
    lists = (
        node.control.errors(ErrorFilter(environment=ENVIRONMENT, list_machines="none")) for node in nodes
    )
    return sum(
        len(difference(crowd.counts, {row.signature: row.environments[ENVIRONMENT] for row in rows}))
        for rows in lists
    )


def quantile_ms(seconds: Sequence[float], share: float) -> float:
    return 1000 * sorted(seconds)[math.ceil(share * len(seconds)) - 1] if seconds else math.inf
