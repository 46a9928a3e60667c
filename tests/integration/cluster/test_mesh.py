"""Nodes over real libp2p: counts become equal and exact, strangers have no effect, and late nodes catch up."""

from collections.abc import Callable
from contextlib import AsyncExitStack
from pathlib import Path

import pytest
import trio
from structlog.testing import capture_logs

from aggregator.cluster.membership import member_decision
from aggregator.state import Fact, FactKey, IssueState
from node.cluster import handshake
from node.store import Store, StoreError, Trouble
from tests.integration.meshes import Founders, MeshNode, node
from tests.unit.factories import name, seen

DEADLINE = 120.0  # seconds: far more than necessary, so that a slow machine does not fail


async def until(condition: Callable[[], bool]) -> None:
    """Wait for a state that no event announces."""
    with trio.fail_after(DEADLINE):
        while not condition():  # noqa: ASYNC110
            await trio.sleep(0.05)


def counts(some: MeshNode) -> dict[str, int]:
    return {s: some.counting.ledger.count(s) for s in some.counting.ledger.signatures()}


@pytest.mark.long
async def test_three_nodes_show_the_same_counts(tmp_path: Path) -> None:
    founders = Founders()
    async with AsyncExitStack() as stack:
        alice = await stack.enter_async_context(node(founders, tmp_path / "alice"))
        bob = await stack.enter_async_context(node(founders, tmp_path / "bob", alice.address))
        carol = await stack.enter_async_context(node(founders, tmp_path / "carol", bob.address))
        for each in (alice, bob, carol):
            await each.counting.count([seen(n, 10) for n in range(1, 4)], {}, [])
        expected = {name(n): 30 for n in range(1, 4)}
        for each in (alice, bob, carol):
            await until(lambda each=each: counts(each) == expected)


@pytest.mark.long
async def test_a_late_node_catches_up_with_counts_and_shared_state(tmp_path: Path) -> None:
    founders = Founders()
    key = FactKey("acme/app", name(1))
    async with node(founders, tmp_path / "alice") as alice:
        await alice.counting.count([seen(n, n) for n in range(1, 200)], {}, [])
        await alice.state.put_fact(key, Fact(IssueState.FILED, 1.0, 7))
        await alice.state.decide("mute", name(2), {"until": "forever"})
        async with node(founders, tmp_path / "bob", alice.address) as bob:
            await until(lambda: counts(bob) == counts(alice))
            await until(lambda: bob.state.shared.fact(key) == Fact(IssueState.FILED, 1.0, 7))
            await until(lambda: bob.state.shared.value("mute", name(2)) is not None)
            await until(lambda: bob.mesh.election.is_synced())


@pytest.mark.long
async def test_only_a_node_that_knows_no_other_one_skips_the_first_sync(tmp_path: Path) -> None:
    founders = Founders()
    async with node(founders, tmp_path / "alice") as alice:
        assert alice.mesh.election.is_synced()
        async with node(founders, tmp_path / "bob", alice.address) as bob:
            await until(lambda: alice.mesh.neighbours() != [] and bob.mesh.neighbours() != [])
            gone = bob.address
    (tmp_path / "alice" / "addresses.json").unlink(missing_ok=True)
    async with node(founders, tmp_path / "alice") as alice:  # knows a member, but no address
        assert not alice.mesh.election.is_synced()
    async with node(founders, tmp_path / "carol", gone) as carol:  # knows an address, but no member
        assert not carol.mesh.election.is_synced()


@pytest.mark.long
async def test_a_node_admits_nobody_before_it_has_synced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It may not know yet that the invitation is used up, however long it has waited."""
    monkeypatch.setattr("aggregator.cluster.presence.FirstSync.ALONE", 0.001)
    founders = Founders()
    async with node(founders, tmp_path / "alice") as alice:
        gone = alice.address
    async with (
        node(founders, tmp_path / "bob", gone) as bob,
        node(founders, tmp_path / "mallory", bob.address, asking=True),
    ):
        await until(lambda: bob.mesh.handshake.refused["NOT_LET_IN"] > 0)
        assert len(bob.mesh.replica.roster.members()) == 1


@pytest.mark.long
async def test_a_new_member_survives_a_full_disk_at_its_first_start(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def refuse(*_: object) -> None:
        raise StoreError(Trouble.FULL, tmp_path)

    founders = Founders()
    monkeypatch.setattr(Store, "commit", refuse)
    with capture_logs() as logs:
        async with node(founders, tmp_path / "alice") as alice:
            await until(lambda: any("the disk is full" in each.get("reason", "") for each in logs))
            monkeypatch.undo()
            async with node(founders, tmp_path / "bob", alice.address) as bob:
                await alice.counting.count([seen(1, 5)], {}, [])
                await until(lambda: counts(bob) == {name(1): 5})
                own = member_decision(alice.mesh.handshake.own)
                await until(lambda: alice.state.shared.value(own.kind, own.subject) == own.value)


@pytest.mark.long
async def test_a_stranger_has_no_effect(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(handshake, "CROWD", 1)
    founders, strangers = Founders(), Founders()
    async with (
        node(founders, tmp_path / "alice") as alice,
        node(strangers, tmp_path / "mallory", alice.address, psk=founders.network_key.psk) as mallory,
    ):
        await mallory.counting.count([seen(1, 1000)], {}, [])
        await until(lambda: alice.mesh.handshake.refused["OTHER_FLEET"] > 0)
        await until(lambda: mallory.mesh.gossip.sent > 0)
        assert counts(alice) == {}
        assert counts(mallory) == {name(1): 1000}
        await until(alice.mesh.handshake.is_crowded)


@pytest.mark.long
async def test_a_node_that_lost_its_database_gets_its_own_counts_back(tmp_path: Path) -> None:
    founders = Founders()
    async with node(founders, tmp_path / "alice") as alice:
        async with node(founders, tmp_path / "bob", alice.address) as bob:
            await bob.counting.count([seen(1, 5)], {}, [])
            await until(lambda: counts(alice) == {name(1): 5})
        for path in (tmp_path / "bob").glob("*.db*"):
            path.unlink()
        async with node(founders, tmp_path / "bob", alice.address) as bob:
            await bob.counting.count([seen(1, 2)], {}, [])
            await until(lambda: counts(alice) == counts(bob) == {name(1): 7})
