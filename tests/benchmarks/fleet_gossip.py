"""Measures what 200 busy machines cost a node, as JSON: `python -m tests.benchmarks.fleet_gossip`. It needs `ss`.

Four real nodes are linked with each other on loopback. A relay publishes the pages and presences of 200 imitated
machines, each with 30 of 2,000 errors whose counts change all the time. They first keep to the budget, and then only
to the limit on messages. Two real nodes count, too, and one of them gets an error that is new to the fleet.

The delay is the age of a machine's counts on the last node, just before newer ones replace them. If fewer updates
arrive than were sent, this machine cannot run all nodes at that pace, and their costs are too low.
"""

import json
import os
import random
import re
import sqlite3
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from itertools import cycle
from pathlib import Path

import structlog
import trio
from msgspec.structs import replace

from aggregator import __version__
from aggregator.cluster.budget import turn_pause
from aggregator.cluster.features import FEATURES
from aggregator.cluster.membership import (
    FLEET_KEY,
    UNLIMITED,
    invite,
    member_decision,
    request_admission,
    vouch,
)
from aggregator.cluster.messages import Presence, encode
from aggregator.cluster.outbox import FLEET_RATE, Outbox, RateLimit
from aggregator.cluster.presence import SHARE
from aggregator.counts.page import Page, PageKey, message_to_sign, read_body
from aggregator.state import Decision
from node.cluster import fleet_file
from node.cluster.gossip import FLUSH
from node.cluster.join import own_fleet
from node.cluster.network import Network, NetworkSettings
from node.cluster.network.host import TOPIC
from node.cluster.network.settings import library_id
from node.identity import Identity, load
from node.store.count_tables import read_pages
from tests.fleet.fleet import name
from tests.fleet.machines import Machine, wait_for
from tests.integration.network_fleet import PATIENCE, stack_of, until
from tests.sender import error
from tests.unit.factories import seen
from tests.unit.machines import BusyMachine
from tests.unit.people import DAY, GUEST, INCARNATION, LENGTH, key

NODES, MACHINES = 4, 200
ERRORS, ACTIVE = 2_000, 30
EVERY = 2.0  # seconds between two counts of a real node
AT_ONCE, REPEAT = 25, 5.0  # first pages on their way, and seconds until they are sent again
WITH_BUDGET, WITHOUT_BUDGET = 100.0, 15.0  # seconds


class Worker(BusyMachine):
    def __init__(self, number: int, fleet: Identity) -> None:
        self.identity, self.random = key(f"worker {number}"), random.Random(number)
        super().__init__(self.identity.peer, self.sign)
        self.limit = RateLimit()
        self.paused = 0.0  # seconds in which it waited for the real nodes to load the fleet
        self._fleet = fleet
        self._now = 0.0
        self._errors = [
            seen(
                each,
                title=f"TimeoutError: no answer to request {each} in shop.pay",
                service="shop",
                user=1000,
                release="2.0.1",
                environment="production",
                samples=(self.random.randbytes(8).hex(),),
            )
            for each in self.random.sample(range(ERRORS), ACTIVE)
        ]

    def sign(self, page: Page) -> Page:
        return replace(
            page, signature=self.identity.sign(message_to_sign(page, self._fleet.public, LENGTH))
        )

    def membership(self) -> Decision:
        fleet, now = self._fleet, time.time()
        invitation = invite(fleet.public, GUEST.public, now + DAY, UNLIMITED, fleet.sign)
        member = vouch(request_admission(self.peer, invitation, GUEST.sign), FLEET_KEY, now, fleet.sign)
        return member_decision(member)

    def presence(self, now: float) -> bytes:
        return encode(
            Presence(
                incarnation=INCARNATION,
                at=now,
                version=__version__,
                synced=True,
                features=list(FEATURES),
            )
        )

    def work(self, now: float) -> None:
        self._now = now
        self.budget.on_change()

    def sign_changed(self) -> None:
        """It writes only the versions that it signs, because one process cannot do the work of 200."""
        self.count((replace(each, first=self._now, last=self._now) for each in self._errors), self._now)
        super().sign_changed()

    def send_with_budget(self, now: float) -> list[bytes]:
        return self.budget.take(now - self.paused, MACHINES)

    def send_without_budget(self, now: float) -> list[bytes]:
        if not self.limit.take(now, MACHINES, self.random.random()):
            return []
        self.sign_changed()
        return [self.outbox.take() or b""]


class Watch:
    """Reads the database of a node, because a request would cost the node CPU time."""

    def __init__(self, node: Machine) -> None:
        self.newest: dict[str, float] = {}  # the last occurrence, by peer
        self.arrived: dict[str, float] = {}  # by signature
        self.delays: list[tuple[str, float]] = []
        self._node = node
        self._sequences: dict[PageKey, int] = {}

    async def run(self) -> None:
        while True:
            self.look()
            await trio.sleep(1)

    def look(self) -> None:
        with closing(sqlite3.connect(f"file:{self._node.database}?mode=ro", uri=True)) as db:
            pages = [page for page in read_pages(db) if page.sequence != self._sequences.get(page.key)]
        now, before = time.time(), self.newest.copy()
        for page in pages:
            self._sequences[page.key], peer = page.sequence, page.key.origin.peer
            for tally in read_body(page.body):
                self.arrived.setdefault(tally.signature, now)
                self.newest[peer] = max(self.newest.get(peer, 0.0), tally.last)
        self.delays += [(peer, now - last) for peer, last in before.items() if last < self.newest[peer]]

    def summarise(self, peers: set[str]) -> dict[str, float]:
        """Counts that never arrive show in the longest delay."""
        delays = [delay for peer, delay in self.delays if peer in peers]
        waiting = [time.time() - self.newest[peer] for peer in peers]
        return {
            "median": round(statistics.median(delays or waiting), 1),
            "longest": round(max(delays + waiting), 1),
        }


def read_cpu(node: Machine) -> float:
    fields = Path(f"/proc/{node.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def read_received(nodes: list[Machine]) -> dict[str, int]:
    """Bytes, by TCP connection of these nodes."""
    pids = "|".join(str(node.pid) for node in nodes)
    table = subprocess.check_output(["ss", "-tinpHO"], text=True)
    rows = re.findall(rf"(\S+) +(\S+) +users:.*pid=(?:{pids}),.*bytes_received:(\d+)", table)
    return {f"{local} {remote}": int(count) for local, remote, count in rows}


class Scene:
    def __init__(self, nodes: list[Machine], relay: Network) -> None:
        fleet = load(nodes[0].state / fleet_file.KEY_NAME)
        self._nodes, self._relay = nodes, relay
        self._workers = [Worker(number, fleet) for number in range(MACHINES)]
        self._watch = Watch(nodes[-1])
        self._new_error_at = 0.0

    async def run(self) -> dict[str, object]:
        async with trio.open_nursery() as nursery:
            await nursery.start(self._relay.run)
            await self._introduce()
            nursery.start_soon(self._send_presences)
            nursery.start_soon(self._watch.run)
            nursery.start_soon(self._report_repeats)
            nursery.start_soon(self._report_new_error)
            new = await self._measure(Worker.send_with_budget, WITH_BUDGET)
            new["delay_of_real_nodes_s"] = self._watch.summarise({each.peer for each in self._nodes[:2]})
            new["delay_of_new_error_s"] = round(self._watch.arrived[name(2)] - self._new_error_at, 1)
            pause = MACHINES / FLEET_RATE
            for worker in self._workers:
                worker.limit.take(time.time() - pause * worker.random.random(), MACHINES, 0.5)
            await self._measure(Worker.send_without_budget, pause + EVERY)
            old = await self._measure(Worker.send_without_budget, WITHOUT_BUDGET)
            nursery.cancel_scope.cancel()
        return {"with_budget": new, "without_budget": old, "load": os.getloadavg()[0]}

    async def _introduce(self) -> None:
        """Begin like a fleet that has been busy for long: the last turns are spread over one pause."""
        await until(lambda: stack_of(self._relay).pubsub.router.mesh.get(TOPIC))
        outbox = Outbox(lambda _key: None)
        outbox.add_state([], [worker.membership() for worker in self._workers])
        while data := outbox.take():
            await self._relay.publish(data)
        await until(lambda: all(len(node.control.peers()) > NODES + MACHINES for node in self._nodes))
        began, first = time.time(), dict[Worker, list[bytes]]()
        for number, worker in enumerate(self._workers):
            then = began - turn_pause(MACHINES) * number / MACHINES
            worker.work(then)
            first[worker] = worker.send_with_budget(then)
        with trio.fail_after(PATIENCE):  # imitated machines do not sync, so they repeat lost pages
            while missing := [each for each in first if each.peer not in self._watch.newest][:AT_ONCE]:
                for worker in missing:
                    for data in (worker.presence(time.time()), *first[worker]):
                        await self._publish(worker, data)
                with trio.move_on_after(REPEAT):
                    while any(each.peer not in self._watch.newest for each in missing):
                        await trio.sleep(FLUSH / 2)
                        self._watch.look()
        for worker in self._workers:
            worker.paused = time.time() - began
            self._watch.newest[worker.peer] += worker.paused

    async def _measure(
        self, send: Callable[[Worker, float], list[bytes]], seconds: float
    ) -> dict[str, object]:
        began, cpu, before = time.time(), sum(map(read_cpu, self._nodes)), read_received(self._nodes)
        self._watch.delays.clear()
        versions = sum(each.versions for each in self._workers)
        while (now := time.time()) < began + seconds:
            for worker in self._workers:
                worker.work(now)
                for data in send(worker, now):
                    await self._publish(worker, data)
            await trio.sleep(FLUSH / 2)
        took = now - began
        received = sum(count - before.get(link, 0) for link, count in read_received(self._nodes).items())
        return {
            "pages_per_s": round((sum(each.versions for each in self._workers) - versions) / took, 1),
            "updates_arrived_per_s": round(len(self._watch.delays) / took, 1),
            "cpu_percent_per_node": round(
                100 * (sum(map(read_cpu, self._nodes)) - cpu) / took / NODES, 1
            ),
            "kb_per_s_per_node": round(received / took / NODES / 1e3),
            "delay_s": self._watch.summarise({each.peer for each in self._workers}),
        }

    async def _send_presences(self) -> None:
        began = trio.current_time()
        for number, worker in enumerate(cycle(self._workers)):
            await trio.sleep_until(began + number / SHARE)
            await self._publish(worker, worker.presence(time.time()))

    async def _report_repeats(self) -> None:
        while True:
            for node in self._nodes[:2]:
                await node.report(error(1))
            await trio.sleep(EVERY)

    async def _report_new_error(self) -> None:
        await trio.sleep(WITH_BUDGET / 2)
        self._new_error_at = time.time()
        await self._nodes[1].report(error(2))

    async def _publish(self, worker: Worker, data: bytes) -> None:
        """The worker is the author, so that the nodes count it as present."""
        from libp2p.pubsub.pb.rpc_pb2 import Message

        author = library_id(worker.peer).to_bytes()
        message = Message(from_id=author, data=data, seqno=worker.random.randbytes(8), topicIDs=[TOPIC])
        message.signature = worker.identity.sign(b"libp2p-pubsub:" + message.SerializeToString())
        pubsub = stack_of(self._relay).pubsub
        await pubsub.push_msg(pubsub.my_id, message)


def main() -> None:
    structlog.configure(logger_factory=structlog.PrintLoggerFactory(sys.stderr))
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        *nodes, relay = (Machine(Path(directory, str(number)), stack) for number in range(NODES + 1))
        for node in nodes:
            node.environment["AGGREGATOR_LOG_LEVEL"] = "info"
        invitation = nodes[0].found().invite("--uses", "unlimited")
        for node in nodes[1:]:
            node.join(invitation).start()
        identity = load(relay.join(invitation).state / fleet_file.NODE_KEY)
        wait_for(lambda: all(len(node.control.status().peers) == NODES - 1 for node in nodes))
        file = own_fleet(relay.state, identity)
        settings = NetworkSettings(
            psk=file.psk(time.time()), seeds=tuple(file.seeds), dials=1, shuffle_every=DAY
        )
        network = Network(settings, identity.private_bytes(), relay.state / "addresses.json")
        print(json.dumps(trio.run(Scene(nodes, network).run), indent=2))


if __name__ == "__main__":
    main()
