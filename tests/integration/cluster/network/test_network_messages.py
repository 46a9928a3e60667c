"""Messages to all nodes: which ones arrive, which are dropped and counted, and the effect of a restart."""

from pathlib import Path

import pytest
import trio

from node.cluster.network import NetworkError
from node.cluster.network.workarounds.pubsub import MAX_MESSAGE
from tests.integration.network_fleet import (
    PATIENCE,
    address_of,
    collect,
    fleet_in,
    linked,
    reaches,
    until,
)


@pytest.mark.long
async def test_burst_arrives_completely_and_is_not_returned(tmp_path: Path) -> None:
    async with fleet_in(tmp_path) as fleet:
        alice, bob = await fleet.pair()
        sent = [b"%d " % number + bytes(200) for number in range(300)]
        for message in sent:
            await alice.publish(message)
        assert sorted(await collect(bob, len(sent))) == sorted(sent)
        assert alice.statistics().dropped == 0
        await bob.publish(bytes(MAX_MESSAGE))
        assert await collect(alice, 1) == [bytes(MAX_MESSAGE)]
        with pytest.raises(NetworkError, match="at most"):
            await alice.publish(bytes(MAX_MESSAGE + 1))


@pytest.mark.long
async def test_messages_are_counted_if_the_reader_is_slow_or_the_network_down(tmp_path: Path) -> None:
    async with fleet_in(tmp_path) as fleet:
        alice, bob = await fleet.pair(message_buffer=10)
        for _ in range(50):
            await alice.publish(b"again")
        await until(lambda: bob.statistics().overflowed == 40)
        assert bob.statistics().messages_waiting == 10
        lonely = fleet.make("carol", publish_deadline=0.1)
        await lonely.publish(b"nobody hears")
        assert lonely.statistics().dropped == 1


@pytest.mark.long
async def test_only_members_receive_and_send_messages(tmp_path: Path) -> None:
    """A node with an old invitation can still open connections."""
    async with fleet_in(tmp_path) as fleet:
        alice, bob = await fleet.pair()
        members = set[str]()
        alice.accept(lambda _: True, members.__contains__)
        await alice.publish(b"for members")
        await alice.flush()
        await bob.publish(b"from a stranger")
        await until(lambda: alice.statistics().rejected["invalid message"] == 1)
        members.add(bob.peer_id)
        await alice.publish(b"for bob")
        assert await collect(bob, 1) == [b"for bob"]


@pytest.mark.long
async def test_forwarded_message_keeps_the_id_of_its_author(tmp_path: Path) -> None:
    async with fleet_in(tmp_path) as fleet:
        bob = await fleet.start("bob", dials=0)
        alice = await fleet.start("alice", seeds=tuple(bob.addresses), dials=1)
        carol = await fleet.start("carol", seeds=tuple(bob.addresses), dials=1)
        carol.accept(lambda peer_id: peer_id != alice.peer_id)
        await linked(alice, bob)
        await linked(carol, bob)
        await alice.publish(b"by way of bob")
        with trio.fail_after(PATIENCE):
            assert await carol.messages.receive() == (alice.peer_id, b"by way of bob")


@pytest.mark.long
async def test_restarted_node_is_connected_again_and_can_send(tmp_path: Path) -> None:
    """It sends more than one message per second, so sequence numbers that start with the time would be repeated."""
    async with fleet_in(tmp_path) as fleet:
        alice, bob = await fleet.pair()
        for _ in range(100):
            await alice.publish(b"before")
        await collect(bob, 100)
        listen = (address_of(alice),)
        await fleet.stop(alice)
        await until(lambda: not bob.peers())
        again = await fleet.start("alice", listen=listen, dials=0)
        await linked(again, bob)
        for _ in range(50):
            await again.publish(b"after")
        assert await collect(bob, 50) == [b"after"] * 50
        await reaches(bob, again)
