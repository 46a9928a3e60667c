"""Only the routine presence of a node that does not file may wait for a batch."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
import trio
from msgspec.structs import replace

from aggregator.cluster.messages import PageMessage, Presence, encode, read_delay
from aggregator.cluster.presence import PULSE, allow_delay
from node.cluster.gossip import Gossip
from tests.unit.people import NOW, page, replica

PRESENCE = Presence(incarnation="a", at=NOW, version="1")


def test_delay_follows_the_period_up_to_three_seconds():
    def find(nodes, pulse=PULSE):
        return allow_delay(nodes, pulse, has_changed=False, is_filer=False)

    assert [find(nodes) for nodes in (3, 8, 9, 20, 30, 200)] == [0, 0, 2, 2, 3, 3]
    assert find(10, pulse=1.0) == 1


def test_other_messages_do_not_wait_and_a_delay_is_limited():
    assert read_delay(encode(PageMessage([page("bob")]))) == read_delay(b"garbage") == 0
    delays = [read_delay(encode(replace(PRESENCE, delay=each))) for each in (-1, 0, 1_500, 2**60)]
    assert delays == [0, 0, 1.5, 3]


@pytest.mark.long
@pytest.mark.trio
async def test_first_changed_and_last_presence_and_that_of_a_filer_travel_at_once(autojump_clock):
    _inbox, messages = trio.open_memory_channel(1)
    network, alice = AsyncMock(messages=messages, peers=lambda: ["bob"]), replica("alice")
    alice.peers.count_here = lambda _now: 29
    clock = SimpleNamespace(now=lambda: NOW, elapsed=trio.current_time)
    own = SimpleNamespace(presence=PRESENCE, is_filer=False)
    gossip = Gossip(alice, network, AsyncMock(), clock, lambda: own.presence, lambda: own.is_filer)

    async def wait_for_presence():
        sent = gossip.sent
        while gossip.sent == sent:  # noqa: ASYNC110
            await trio.sleep(0.1)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(gossip.run)
        await wait_for_presence()
        await wait_for_presence()
        own.presence = replace(PRESENCE, synced=True)
        await wait_for_presence()
        await wait_for_presence()
        own.is_filer = True
        await wait_for_presence()
        own.is_filer = False
        nursery.cancel_scope.cancel()
    assert [read_delay(call.args[0]) for call in network.publish.call_args_list] == [0, 3, 0, 3, 0, 0]
