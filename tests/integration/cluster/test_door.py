"""Joining a fleet over real links: any member admits a new node, which stays a member after a restart."""

from contextlib import AsyncExitStack
from pathlib import Path

import pytest
import trio

from aggregator.cluster.membership import Member
from node.cluster.fleet_file import KEY_NAME
from tests.integration.meshes import Founders, MeshNode, node
from tests.integration.network_fleet import until


def own_chain(some: MeshNode) -> Member:
    return some.mesh.handshake.own


def knows(some: MeshNode, other: str) -> bool:
    return some.mesh.replica.why_not(other) is None


@pytest.mark.long
async def test_a_new_member_admits_others_after_a_restart_although_the_first_node_is_gone(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("aggregator.cluster.presence.FirstSync.ALONE", 1.0)
    monkeypatch.setattr("node.cluster.network.overlay.CUT_SECONDS", 2.0)  # until carol asks again
    founders = Founders(uses=3)
    with trio.fail_after(180):
        async with AsyncExitStack() as first:
            alice = await first.enter_async_context(node(founders, tmp_path / "alice"))
            bob = await first.enter_async_context(
                node(founders, tmp_path / "bob", alice.address, asking=True)
            )
            await until(lambda: bool(own_chain(bob).signature))
            assert own_chain(bob).voucher == alice.mesh.replica.peer
            await until(lambda: len(bob.mesh.replica.roster.members()) == 2)
            await until(bob.mesh.neighbours)  # only then are both memberships on his disk
            gone, before = alice.mesh.replica.peer, own_chain(bob)

        (tmp_path / "bob" / KEY_NAME).touch()  # the operator has restored the fleet's key there
        async with AsyncExitStack() as then:
            bob = await then.enter_async_context(node(founders, tmp_path / "bob", asking=True))
            assert own_chain(bob) == before
            carol = await then.enter_async_context(
                node(founders, tmp_path / "carol", bob.address, asking=True)
            )
            await until(lambda: own_chain(carol).voucher == bob.mesh.replica.peer)
            assert knows(carol, gone), "through the chain that bob presented"
            dave = await then.enter_async_context(
                node(founders, tmp_path / "dave", carol.address, asking=True)
            )
            await until(lambda: carol.mesh.handshake.refused["USED_UP"] > 0)
            assert not own_chain(dave).signature
            assert [
                len(each.mesh.replica.roster.path(carol.mesh.replica.peer)) for each in (bob, carol)
            ] == [3, 3]
