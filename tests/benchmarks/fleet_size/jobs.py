"""Measures one real full node while imitated jobs call it. Each job is a new light node with the name of its host.

All jobs share one invitation and one IP address. A job joins in one call, and sends its sign of life in a second call.
A job that crashes makes a third call. It repeats a failed call with the pauses of a light node that stops.
"""

import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from random import Random

import trio
from msgspec.structs import replace

from aggregator.cluster.invitation import read_token
from aggregator.cluster.light.delivery import SIGN_OF_LIFE
from aggregator.cluster.light.schedule import FIRST_RETRY
from aggregator.counts.page import Origin, PageKey, window_at
from aggregator.counts.tally import Seen
from node.cluster.network import NetworkError
from node.identity import verify_key
from tests.benchmarks.cpu import cpu
from tests.benchmarks.fleet_size.crowd import count_wrong
from tests.benchmarks.fleet_size.errors import Catalogue, Error
from tests.benchmarks.fleet_size.imitated import JOINING, Crowd, Declined, ImitatedNode, name_failure
from tests.benchmarks.fleet_size.measured import Figure, MeasuredNode
from tests.benchmarks.fleet_size.state import HOUR, PAGE_HOURS

HOSTS = 64
ERRORS = 20
LEAVING = 13.0  # A job that ends has this many seconds to deliver its errors.
PATIENCE = 120.0  # A job gives up after this many seconds, so that a slow run still has figures.
MB = 1e6
USED_BYTES = "(page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size"


class Job(ImitatedNode):
    def __init__(self, crowd: Crowd, number: int, errors: list[Error]) -> None:
        super().__init__(crowd, number % HOSTS, [])
        self._fatal = errors

    async def start(self) -> None:
        await self.deliver()
        self._add_sign_of_life()
        await self.deliver()

    async def end(self) -> None:
        if self._fatal:
            self._errors = {each.signature: each for each in self._fatal}
            self.count_errors(time.time())
            await self.deliver()

    async def run(self) -> None:
        await self.start()
        await self.end()

    async def crash_at_start(self) -> None:
        await self.deliver()
        self._add_sign_of_life()
        await self.end()

    async def deliver(self) -> None:
        with trio.move_on_after(PATIENCE):
            while True:
                try:
                    await self._call(self._crowd.addresses[0])
                    break
                except (Declined, NetworkError) as error:
                    self._crowd.outcomes[name_failure(error)] += 1
                    await trio.sleep(FIRST_RETRY * (0.5 + self._random.random()))
        self._uncopied.clear()  # A light node does not repeat a page to its only holder.

    def _add_sign_of_life(self) -> None:
        window = window_at(time.time(), self._token.length)
        self._sign_page(PageKey(Origin(self._identity.peer, SIGN_OF_LIFE), window, 0), [])
        self._identified.clear()  # The sender does not know what the join has learned.

    def _invent_occurrences(self, error: Error, now: float) -> Seen:
        return replace(super()._invent_occurrences(error, now), count=1)


def measure_ranks(node: MeasuredNode, ranks: int) -> Iterator[Figure]:
    crowd, errors = _start_fleet(node), Catalogue(1, Random(1)).errors
    running, new = ([Job(crowd, number, errors) for number in range(ranks)] for _ in range(2))
    for name, steps, goal in (
        ("start", [each.start for each in running], None),
        ("crash", [each.end for each in running], LEAVING),
        ("crash before they join", [each.crash_at_start for each in new], None),
    ):
        crowd.outcomes.clear()
        spent, began = cpu(node), time.monotonic()
        trio.run(_run_steps, steps, ranks)
        yield Figure(f"ranks {name}: time", time.monotonic() - began, "s", goal)
        yield Figure(f"ranks {name}: CPU of the full node", node.wait_idle() - spent, "s")
        for outcome, count in sorted(crowd.outcomes.items()):
            yield Figure(f"ranks {name}: calls, {outcome}", count, "")
    yield Figure("ranks: occurrences", sum(node.counts().values()), "")
    yield Figure("ranks: wrong counts", count_wrong([node], crowd), "", 0)
    node.kill()


def measure_jobs(node: MeasuredNode, count: int, crash_every: int) -> Iterator[Figure]:
    ahead = node.directory / "ahead"
    ahead.write_text("0")
    node.program = ("-m", "tests.fleet.later_node", str(ahead))
    crowd, catalogue = _start_fleet(node), Catalogue(ERRORS, Random(1))
    empty = node.select(USED_BYTES)
    jobs = [Job(crowd, each, [] if each % crash_every else catalogue.draw(1)) for each in range(count)]
    trio.run(_run_steps, [each.run for each in jobs], JOINING)
    yield Figure("jobs: wrong counts", count_wrong([node], crowd), "", 0)
    yield Figure("jobs: machines", node.control.light_summary().machines, "")
    node.stop()  # The node stores its sums when it stops.
    yield Figure("jobs: growth of the database", (node.select(USED_BYTES) - empty) / MB, "MB", 10)
    yield Figure(
        "jobs: size of occurrences.db", (node.state / "occurrences.db").stat().st_size / MB, "MB"
    )

    ahead.write_text(str((PAGE_HOURS + 1) * HOUR))
    node.start()
    deadline = time.monotonic() + PATIENCE
    node.wait_until(
        lambda: not node.control.light_summary().machines or time.monotonic() > deadline, "answer", 1
    )
    node.wait_idle()
    name = f"jobs, {PAGE_HOURS + 1} hours later"
    yield Figure(f"{name}: machines", node.control.light_summary().machines, "", 0)
    yield Figure(f"{name}: data that remains", (node.select(USED_BYTES) - empty) / MB, "MB")
    node.kill()


def _start_fleet(node: MeasuredNode) -> Crowd:
    node.run("init")
    node.measure_start()
    token = read_token(node.invite("--light"), verify_key, bool)
    return Crowd(token, token.addresses, size=0, errors=0)


async def _run_steps(steps: Sequence[Callable[[], Awaitable[None]]], at_once: int) -> None:
    waiting = iter(steps)

    async def run_next() -> None:
        for step in waiting:
            await step()

    async with trio.open_nursery() as nursery:
        for _ in range(at_once):
            nursery.start_soon(run_next)
