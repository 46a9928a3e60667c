"""Real connections through a relay on loopback that delays their bytes."""

import math
from contextlib import suppress
from functools import partial

import pytest
import trio

from node.cluster.join import ASK_SECONDS
from node.cluster.network import ask_address, discovery, host
from node.cluster.network import test_address as probe
from node.cluster.network.connection import NOISE, PrivateStream
from tests.integration.network_fleet import (
    PATIENCE,
    PSK,
    fleet_in,
    key_of,
    linked,
    port_of,
    stack_of,
    until,
)

pytestmark = pytest.mark.long


async def carry(source, sink, seconds):
    sender, receiver = trio.open_memory_channel(math.inf)

    async def read():
        with sender, suppress(trio.BrokenResourceError):
            async for data in source:
                sender.send_nowait((trio.current_time() + seconds, data))

    async with trio.open_nursery() as nursery:
        nursery.start_soon(read)
        with suppress(trio.BrokenResourceError):
            async for arrival, data in receiver:
                await trio.sleep_until(arrival)
                await sink.send_all(data)
            await sink.send_eof()


async def far_address(fleet, network, round_trip):
    """An address at which the node is `round_trip` seconds away."""
    port = port_of(network)

    async def relay(near):
        async with await trio.open_tcp_stream("127.0.0.1", port) as far, trio.open_nursery() as nursery:
            nursery.start_soon(carry, near, far, round_trip / 2)
            nursery.start_soon(carry, far, near, round_trip / 2)

    [listener] = await fleet.nursery.start(partial(trio.serve_tcp, relay, 0, host="127.0.0.1"))
    return f"/ip4/127.0.0.1/tcp/{listener.socket.getsockname()[1]}/p2p/{network.peer_id}"


async def test_node_at_800_ms_can_ask_and_link_and_knows_the_round_trip(tmp_path):
    async with fleet_in(tmp_path) as fleet:
        alice = await fleet.start("alice")
        address = await far_address(fleet, alice, 0.8)
        bob = await fleet.start("bob", seeds=(address,), listen=())
        question = b'{"addresses":[]}'
        assert await ask_address(
            address, PSK, key_of("carol"), ASK_SECONDS, discovery.PROTOCOL, question
        )
        await linked(alice, bob)
        await until(lambda: bob.round_trip(alice.peer_id) > 0.4)
        assert bob.round_trip("no neighbour") == 0


async def test_caller_names_its_timeout_and_does_not_blame_the_key(tmp_path):
    async with fleet_in(tmp_path) as fleet:
        address = await far_address(fleet, await fleet.start("alice"), PATIENCE)
        reason = str(await probe(address, PSK, key_of("bob"), 0.5))
    assert "timed out" in reason
    assert "key" not in reason.replace(address, "")


async def test_caller_does_not_blame_the_key_if_an_impatient_listener_hangs_up(tmp_path, monkeypatch):
    async def time_out(*_):
        raise trio.TooSlowError

    async with fleet_in(tmp_path) as fleet:
        alice = await fleet.start("alice")
        monkeypatch.setattr(stack_of(alice).swarm.upgrader, "upgrade_connection", time_out)
        reason = str(await probe(alice.addresses[0], PSK, key_of("bob"), PATIENCE))
    assert "accepted the network key" in reason
    assert "timed out" in reason


async def test_listener_ends_a_stalled_handshake_and_names_the_timeout(tmp_path, monkeypatch):
    monkeypatch.setattr(host, "HANDSHAKE_SECONDS", 0.2)
    async with fleet_in(tmp_path) as fleet:
        alice = await fleet.start("alice")
        async with await trio.open_tcp_stream("127.0.0.1", port_of(alice)) as tcp:
            with suppress(EOFError):
                await PrivateStream(tcp, PSK).select(NOISE)
            assert await tcp.receive_some() == b""
        [warning] = fleet.events("handshake failed")
    assert "timed out" in warning["detail"]
