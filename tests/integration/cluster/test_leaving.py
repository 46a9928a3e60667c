"""A node that stops without a link waits for one if another member is probably online."""

import math

import pytest
import trio
from structlog.testing import capture_logs

from aggregator.cluster.messages import Presence
from aggregator.state import Decision, kinds
from node.clock import SystemClock
from node.cluster import attendance
from tests.integration.meshes import Founders, node
from tests.integration.network_fleet import PATIENCE, until
from tests.unit.factories import seen


@pytest.mark.long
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


@pytest.mark.long
@pytest.mark.parametrize("has_said_goodbye", [True, False])
async def test_last_node_warns_at_once_unless_the_holder_of_its_errors_has_stopped_cleanly(
    tmp_path, has_said_goodbye
):
    async with node(Founders(), tmp_path / "alice") as alice:
        await alice.counting.count(
            [seen(1)], {}, []
        )  # The handover is not told, as if a neighbour had confirmed it.
        last = Presence(incarnation="b", at=1.0, version="1", leaving=has_said_goodbye)
        alice.mesh.replica.peers.receive("bob", last, SystemClock().elapsed() - 60)
        with capture_logs() as log, trio.fail_after(PATIENCE):
            await alice.mesh.handover.finish(math.inf)
    assert any("could not check" in each["event"] for each in log) != has_said_goodbye


async def test_node_withdraws_the_goodbye_of_a_machine_that_died_just_after_its_restart(tmp_path):
    """The decision outlasts a restart of this node, and reaches the nodes that did not hear that machine."""
    async with node(Founders(), tmp_path / "alice") as alice:
        await alice.state.merge([], [Decision("goodbye", "bob", 100, 1, "bob")])
        last = Presence(incarnation="b", at=105.0, version="1")
        alice.mesh.replica.peers.receive("bob", last, SystemClock().elapsed() - 60)
        await alice.nursery.start(alice.mesh.attendance.run)
        await until(lambda: alice.state.shared.read(kinds.GOODBYE, "bob") is None)
