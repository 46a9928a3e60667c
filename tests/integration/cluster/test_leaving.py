"""A node that stops without a link waits for one if another member is probably online."""

import trio

from node.cluster import attendance
from tests.integration.meshes import Founders, node
from tests.integration.network_fleet import PATIENCE, until


async def test_node_whose_link_was_just_cut_links_again_before_it_stops(tmp_path, monkeypatch):
    monkeypatch.setattr(attendance, "CONNECTING", float("-inf"))
    founders = Founders()
    async with (
        node(founders, tmp_path / "alice") as alice,
        node(founders, tmp_path / "bob", alice.address) as bob,
    ):
        first, worker = alice.mesh, bob.mesh
        await until(lambda: first.network.others and worker.neighbours() and worker.replica.peers.seen)
        async with trio.open_nursery() as nursery:  # neither dials for a minute
            nursery.start_soon(first.network.disconnect, worker.replica.peer)
            nursery.start_soon(worker.network.disconnect, first.replica.peer)
        await until(lambda: not worker.neighbours())
        worker.samples.add_stored(["waits for a neighbour"])
        await worker.leave(trio.current_time() + PATIENCE)
        assert not worker.samples.waiting
