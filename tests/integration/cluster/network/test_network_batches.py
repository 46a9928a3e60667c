"""Messages that may wait travel in batches, and keep their order."""

import pytest

from node.cluster.network.batching import BATCH_BYTES
from node.cluster.network.workarounds.pubsub import GuardedPubsub
from tests.integration.network_fleet import collect, fleet_in, hears, linked, reaches, stack_of, until

DELAYS = {b"soon": 0.6, b"late": 3_600.0}


def read_delay(data):
    return DELAYS.get(data[:4], 0.0)


@pytest.fixture
def written(monkeypatch):
    """The data in each RPC that has messages with a delay."""
    rpcs, write = [], GuardedPubsub.write_msg

    async def note_and_write(pubsub, stream, rpc):
        if delayed := [each.data for each in rpc.publish if read_delay(each.data)]:
            assert rpc.subscriptions
            rpcs.append(delayed)
        return await write(pubsub, stream, rpc)

    monkeypatch.setattr(GuardedPubsub, "write_msg", note_and_write)
    return rpcs


@pytest.mark.long
async def test_batch_leaves_when_its_first_message_is_due_and_is_not_returned(tmp_path, written):
    async with fleet_in(tmp_path) as fleet:
        alice, bob = await fleet.pair(read_delay=read_delay)
        sent = [b"late 1", b"late 2", b"soon 3"]
        for data in sent:
            await alice.publish(data)
        assert sorted(await collect(bob, 3)) == sent
        await reaches(bob, alice)
    assert written == [sent]


@pytest.mark.long
async def test_urgent_message_takes_the_earlier_ones_of_its_author_along(tmp_path):
    async with fleet_in(tmp_path) as fleet:
        alice, bob = await fleet.pair(read_delay=read_delay)
        await reaches(alice, bob)
        await alice.publish(b"late")
        await alice.publish(b"goodbye")
        arrived = set()
        while not arrived >= {b"late", b"goodbye"}:
            arrived.update(await collect(bob, 1))
        assert not stack_of(alice).pubsub.batching._batches


@pytest.mark.long
async def test_full_batch_leaves_at_once(tmp_path, written):
    async with fleet_in(tmp_path) as fleet:
        alice, bob = await fleet.pair(read_delay=read_delay)
        for number in range(3):
            await alice.publish(b"late %d" % number + bytes(BATCH_BYTES // 3))
        await collect(bob, 2)
    assert list(map(len, written)) == [2]


@pytest.mark.long
async def test_node_that_forwards_at_once_passes_a_batch_on(tmp_path):
    """Bob is like a node of an earlier release."""
    async with fleet_in(tmp_path) as fleet:
        bob = await fleet.start("bob")
        options = {"seeds": tuple(bob.addresses), "dials": 1, "read_delay": read_delay}
        alice, carol = await fleet.start("alice", **options), await fleet.start("carol", **options)
        await linked(alice, bob)
        await until(lambda: hears(bob, carol))
        await reaches(alice, carol)
        await alice.publish(b"soon 1")
        await alice.publish(b"soon 2")
        arrived = set()
        while not arrived >= {b"soon 1", b"soon 2"}:
            arrived.update(await collect(carol, 1))
        assert alice.statistics().dropped == bob.statistics().dropped == 0


async def test_neighbour_gets_no_copy_of_a_message_that_it_has_sent(tmp_path):
    async with fleet_in(tmp_path) as fleet:
        alice, _ = await fleet.pair(read_delay=read_delay)
        await alice.publish(b"late")
        pubsub = stack_of(alice).pubsub
        ((bob, batch),) = pubsub.batching._batches.items()
        await pubsub.push_msg(bob, *batch.messages.values())
        assert not batch.messages
