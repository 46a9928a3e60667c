"""Which node of a fleet files, and how soon another one replaces it. The nodes decide as in the daemon.

The clock is virtual, and functions replace GitHub, the network and the disk. So the test simulates hours in a moment.
"""

from collections import Counter
from collections.abc import AsyncGenerator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, cast

import pytest
import trio
import trio.testing

from aggregator.base.reason import Reason
from aggregator.cluster.messages import Presence, decode
from aggregator.cluster.presence import PULSE, FirstSync
from aggregator.cluster.replica import LocalNode, Replica
from aggregator.counts.history import History
from aggregator.counts.ledger import Ledger
from aggregator.counts.page import Origin, Page, PageKey, write_body
from aggregator.github.calls import Call, CreateClaim, CreateIssue, ListIssues
from aggregator.github.failures import NotSent
from aggregator.github.markers import read_issue_marker
from aggregator.issues.creating.election import ranked
from aggregator.knowledge.totals import Knowledge
from aggregator.state import Fact, FactKey, SharedState
from node.cluster.service import Election
from node.context import Context
from node.github.access import GitHub
from node.store import Store, StoreError, Trouble
from node.store.state import StateStore
from node.tasks.issues import IssueService, OtherNodes
from tests.integration.simulated_github import SimulatedGitHub, filing_to
from tests.simulation.replaced import run_without_thread
from tests.unit import people
from tests.unit.factories import ALICE, name, tally

NAMES = ("alice", "bob", "carol")
PLACE = "acme/app"
KEY = b"k" * 32
ORDER = ranked(PLACE, NAMES)
START = 1_800_000_000.0  # Unix seconds: a tick, and the start of a window


@pytest.fixture(autouse=True)
def without_threads(monkeypatch: pytest.MonkeyPatch) -> None:
    """The virtual clock would jump ahead while a thread works."""
    monkeypatch.setattr(trio.to_thread, "run_sync", run_without_thread)


class Clock:
    def now(self) -> float:
        return START + trio.current_time()

    def elapsed(self) -> float:
        return trio.current_time()


class World:
    """Data that all nodes share."""

    def __init__(self) -> None:
        self.github = SimulatedGitHub(Clock(), PLACE)
        self.nodes: dict[str, Node] = {}
        self.runs = Counter[str]()  # outcomes of filing by node
        self.created: list[tuple[str, float, str]] = []  # group, time and node
        self.refused: set[str] = set()  # nodes with a revoked token

    def report(self, number: int) -> None:
        """Let an error occur often enough. Every node knows it at once."""
        for node in self.nodes.values():
            tallies = [tally(number, 5)]
            node.known.ledger.put(
                Page(PageKey(ALICE, int(START), number), 1, write_body(tallies)), tallies
            )

    def tell(self, facts: Sequence[tuple[FactKey, Fact]]) -> None:
        """Give these facts to all nodes, as gossip does."""
        for node in self.nodes.values():
            for key, fact in facts:
                node.known.shared.put_fact(key, fact)


class Node:
    """One node with its own `IssueService`. It also replaces the disk and the GitHub of that service."""

    def __init__(self, world: World, me: str) -> None:
        self.world, self.me = world, me
        self.known = Knowledge(Ledger(), History(), SharedState())
        node = LocalNode(Origin(me, "1" * 16), people.LENGTH, people.key(me).sign)
        self.replica = Replica(node, people.roster(), self.known.ledger, self.known.shared)
        now = Clock().elapsed()
        first_sync = FirstSync(now)
        first_sync.on_complete(now, now)
        settings = filing_to(PLACE)
        self.trouble: StoreError | None = None  # of its database
        context = Context(settings, cast("Store", self), Clock(), me)
        self.access = world.github.access(settings)
        self.access.github = cast("GitHub", self)
        self.election = Election(self.replica, first_sync, context, self.access)
        state, others = cast("StateStore", self), OtherNodes(self.election.why_not)
        self.issues = IssueService(context, self.known, state, others, self.access, KEY)
        self.issues.on_outcomes(lambda _: self.present())
        self.scope = trio.CancelScope()

    async def run(self) -> None:
        with self.scope:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self.show)
                nursery.start_soon(self.issues.run)

    async def show(self) -> None:
        while True:
            self.present()
            await trio.sleep(PULSE)

    def present(self, leaving: bool = False) -> None:
        presence = Presence(
            incarnation="1" * 16,
            at=Clock().now(),
            version="1",
            synced=self.election.is_synced(),
            leaving=leaving,
            candidate=self.election.candidates(),
        )
        received = decode(self.replica.outbox.encode_presence(presence))
        assert isinstance(received, Presence)
        for other in self.world.nodes.values():
            if other is not self:
                other.replica.peers.receive(self.me, received, Clock().elapsed())

    def stop(self) -> None:
        self.present(leaving=True)
        self.scope.cancel()

    def read_nowait(self, _: object) -> None:
        """Its disk is empty."""

    async def read(self, _: object):
        """Return no sample."""
        return []

    async def commit(self, _: object) -> None:
        """Keep no audit log."""

    async def put_fact(self, key: FactKey, fact: Fact) -> None:
        self.world.tell([(key, fact)])

    async def merge(self, facts, _decisions):
        self.world.tell(facts)

    async def perform(self, call: Call[Any]) -> Any:
        """Perform the request of a node. Only a claim needs time."""
        if isinstance(call, ListIssues):
            self.world.runs[self.me] += 1
        if self.me in self.world.refused:
            raise NotSent(Reason.BAD_CREDENTIALS)
        if isinstance(call, CreateClaim):
            await trio.sleep(1.0)
        answer = await self.world.github.perform(call)
        if isinstance(call, CreateIssue):
            marker = read_issue_marker(KEY, call.body)
            assert marker is not None
            self.world.created.append((marker[0], Clock().elapsed(), self.me))
        return answer


@asynccontextmanager
async def fleet() -> AsyncGenerator[World]:
    world = World()
    world.nodes.update({each: Node(world, each) for each in NAMES})
    async with trio.open_nursery() as nursery:
        for node in world.nodes.values():
            nursery.start_soon(node.run)
        yield world
        nursery.cancel_scope.cancel()


def creators(world: World) -> list[tuple[str, str]]:
    return [(group, by) for group, _, by in world.created]


@pytest.mark.long
async def test_only_the_first_candidate_sends_requests_to_github(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with fleet() as world:
        for number in range(3):
            world.report(number)
            await trio.sleep(900)
        await trio.sleep(100)
        assert creators(world) == [(name(number), ORDER[0]) for number in range(3)]
        assert set(world.runs) == {ORDER[0]}


@pytest.mark.long
async def test_killed_filer_is_replaced_within_half_a_minute_and_a_stopped_one_at_once(
    autojump_clock: trio.testing.MockClock,
) -> None:
    for goodbye, longest in ((False, 25.0), (True, 10.0)):
        async with fleet() as world:
            for number in range(8):
                world.report(number)
            began = trio.current_time()
            await trio.sleep(900 - began % 900 + 3.5)  # it has created three
            first = world.nodes[ORDER[0]]
            first.stop() if goodbye else first.scope.cancel()
            ended = trio.current_time()
            await trio.sleep(60)
            assert sorted(group for group, _, _ in world.created) == sorted(map(name, range(8)))
            assert {by for _, _, by in world.created} == set(ORDER[:2])
            assert min(at for _, at, by in world.created if by == ORDER[1]) - ended < longest
            assert world.runs == {ORDER[0]: 1, ORDER[1]: 1}


@pytest.mark.long
async def test_next_candidate_files_if_the_disk_of_the_filer_is_full(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with fleet() as world:
        world.nodes[ORDER[0]].trouble = StoreError(Trouble.FULL, Path("state.db"))
        world.report(1)
        await trio.sleep(900 + 30)
        assert creators(world) == [(name(1), ORDER[1])]


@pytest.mark.long
async def test_next_candidate_files_if_the_token_of_the_filer_is_refused(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with fleet() as world:
        world.refused.add(ORDER[0])
        world.report(1)
        await trio.sleep(900 + 15)
        assert creators(world) == [(name(1), ORDER[1])]
        assert set(world.runs) == set(ORDER[:2])


@pytest.mark.long
async def test_no_node_warns_about_an_outage_that_is_over(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with fleet() as world:
        world.github.virtual.trouble = NotSent(Reason.GITHUB_AWAY)
        world.report(1)
        await trio.sleep(3 * 900 + 400)
        assert all(node.access.trouble() for node in world.nodes.values())
        world.github.virtual.trouble = None
        await trio.sleep(2 * 900)
        assert not any(node.access.trouble() for node in world.nodes.values())
