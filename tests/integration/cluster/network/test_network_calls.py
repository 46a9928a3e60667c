"""Calls of light nodes to a real libp2p stack."""

import gc
import random
import subprocess
import sys
from contextlib import AsyncExitStack

import pytest
import trio
from libp2p.peer.id import ID

from node.cluster.network import NetworkError, call, connection, light_callers
from node.cluster.network.call import open_call
from node.cluster.network.frames import MAX_PAYLOAD
from node.config.values import host_and_port
from tests.integration.network_fleet import (
    OTHER_PSK,
    PATIENCE,
    PSK,
    address_of,
    fleet_in,
    id_of,
    key_of,
    linked,
    port_of,
    resolve_to,
    until,
)


async def echo(peer, request):
    return request or peer.encode()


async def start_full(fleet, name="alice", handler=echo, **options):
    network = fleet.make(name, **options)
    network.handle_light(handler)
    return await fleet.run(network)


def dial(address, name="worker", psk=PSK, timeout=PATIENCE):
    return open_call(address, psk, key_of(name), timeout)


async def find_peer(address, **options):
    async with dial(address, **options) as one:
        return one.peer


@pytest.mark.long
@pytest.mark.parametrize("psk", [PSK, ""], ids=["key", "no key"])
async def test_call_proves_both_peer_ids_and_carries_requests_up_to_the_limit(tmp_path, psk):
    largest = random.Random(1).randbytes(MAX_PAYLOAD)
    async with fleet_in(tmp_path) as fleet:
        alice = await start_full(fleet, psk=psk)
        for address in (alice.addresses[0], f"/dns/localhost/tcp/{port_of(alice)}"):
            async with dial(address, psk=psk) as one:
                assert one.peer == alice.peer_id
                assert await one.ask(b"", PATIENCE) == id_of("worker").encode()
                assert await one.ask(largest, PATIENCE) == largest
                with pytest.raises(NetworkError, match="at most"):
                    await one.ask(largest + b"!", PATIENCE)
        await until(lambda: not alice.statistics().calls)
        assert not alice.statistics().rejected


@pytest.mark.long
async def test_thirty_callers_are_served_at_once_without_a_free_link_and_leave_nothing(tmp_path):
    callers = set()

    async def answer_together(peer, request):
        callers.add(peer)
        await until(lambda: len(callers) == 30)
        return request

    async def ask(name):
        async with dial(alice.addresses[0], name) as one:
            assert await one.ask(name.encode(), PATIENCE) == name.encode()

    async with fleet_in(tmp_path) as fleet:
        alice = await start_full(fleet, handler=answer_together, max_links=1, dials=0, guest=1000.0)
        for name in ("bob", "carol"):
            await linked(alice, await fleet.start(name, seeds=tuple(alice.addresses), dials=1))
        async with trio.open_nursery() as nursery:
            for number in range(30):
                nursery.start_soon(ask, f"one of thirty {number}")
        await until(lambda: not alice.statistics().calls)
        assert {link.peer_id for link in alice.peers()} == {id_of("bob"), id_of("carol")}
        gc.collect()
        assert not callers & {str(each) for each in gc.get_objects() if type(each) is ID}


@pytest.mark.long
async def test_caller_without_a_place_learns_that_the_node_is_busy_and_members_still_link(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(light_callers, "REQUEST_SECONDS", PATIENCE)
    async with fleet_in(tmp_path) as fleet, AsyncExitStack() as stack:
        alice = await start_full(fleet)
        calls = [await stack.enter_async_context(dial(address_of(alice))) for _ in range(128)]
        with pytest.raises(NetworkError, match="is busy"):
            await find_peer(address_of(alice))
        assert alice.statistics().rejected == {"too many calls": 1}
        await linked(alice, await fleet.start("bob", seeds=(f"/dns/localhost/tcp/{port_of(alice)}",)))
        calls[0].close()
        await until(lambda: alice.statistics().calls == 127)
        assert await find_peer(address_of(alice)) == alice.peer_id


@pytest.mark.long
@pytest.mark.parametrize("limit", ["HANDSHAKE_SECONDS", "CALL_SECONDS", "REQUEST_SECONDS"])
async def test_silent_caller_loses_its_place(tmp_path, monkeypatch, limit):
    for name in ("HANDSHAKE_SECONDS", "CALL_SECONDS", "REQUEST_SECONDS"):
        monkeypatch.setattr(light_callers, name, 0.05 if name == limit else 1000.0)
    async with fleet_in(tmp_path) as fleet, AsyncExitStack() as stack:
        alice = await start_full(fleet)
        if limit == "REQUEST_SECONDS":
            await stack.enter_async_context(dial(address_of(alice)))
        else:
            tcp = await trio.open_tcp_stream(*host_and_port(address_of(alice)))
            assert await connection.PrivateStream(await stack.enter_async_context(tcp), PSK).select(
                call.PROTOCOL
            )
        await until(lambda: alice.statistics().rejected["bad call"])
        assert not alice.statistics().calls


async def test_failed_dial_names_its_cause(tmp_path):
    async with fleet_in(tmp_path) as fleet:
        alice, bob = await start_full(fleet), await fleet.start("bob")  # Bob takes no calls.
        resolve_to([])
        for address, options, reason in [
            (address_of(bob), {}, "does not offer /error-aggregator/light/1"),
            (address_of(alice), {"psk": OTHER_PSK}, "different network key"),
            (address_of(alice), {"timeout": 0}, "no answer"),
            (f"{address_of(alice)}/p2p/{bob.peer_id}", {}, "another node answers"),
            (f"/ip4/127.0.0.2/tcp/{port_of(alice)}", {}, "nothing is listening"),
            (f"/dns/fleet.test/tcp/{port_of(alice)}", {}, "cannot resolve the name fleet.test"),
            ("fleet.test", {}, "not a node address"),
        ]:
            with pytest.raises(NetworkError, match=reason):
                await find_peer(address, **options)


async def test_node_whose_sig_does_not_match_is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(connection, "SIG_CONTEXT", b"another context")
    async with fleet_in(tmp_path) as fleet:
        with pytest.raises(NetworkError, match="not as a node of this fleet"):
            await find_peer(address_of(await start_full(fleet)))


async def test_failed_request_names_its_cause_and_ends_the_call(tmp_path):
    async def fail(_peer, request):
        if request == b"slow":
            await trio.sleep_forever()
        raise ValueError

    async with fleet_in(tmp_path) as fleet:
        alice = await start_full(fleet, handler=fail)
        for request, deadline, reason in [
            (b"slow", 0.05, "no answer"),
            (b"", PATIENCE, "could not answer"),
        ]:
            async with dial(address_of(alice)) as one:
                with pytest.raises(NetworkError, match=reason):
                    await one.ask(request, deadline)
                with pytest.raises(NetworkError, match="ended before the answer"):
                    await one.ask(request, PATIENCE)
        async with dial(address_of(alice)) as one:
            await fleet.stop(alice)
            with pytest.raises(NetworkError, match="ended before the answer"):
                await one.ask(b"", PATIENCE)


@pytest.mark.long
async def test_calls_to_a_name_are_spread_and_pass_dead_and_frozen_machines(tmp_path, monkeypatch):
    monkeypatch.setattr(call, "HEAD_START", 0.05)
    monkeypatch.setattr(call, "random", random.Random(1))
    async with fleet_in(tmp_path) as fleet:
        alice = await start_full(fleet)
        port = port_of(alice)
        bob = await start_full(fleet, "bob", listen=(f"/ip4/127.0.0.2/tcp/{port}",))
        (frozen,) = await trio.open_tcp_listeners(port, host="127.0.0.3")
        resolve_to([f"127.0.0.{number}" for number in range(1, 5)])
        async with frozen:
            name = f"/dns/fleet.test/tcp/{port}"
            assert {await find_peer(name) for _ in range(20)} == {alice.peer_id, bob.peer_id}
            assert {await find_peer(f"{name}/p2p/{bob.peer_id}") for _ in range(5)} == {bob.peer_id}
        await until(lambda: not alice.statistics().calls and not bob.statistics().calls)


@pytest.mark.long
def test_caller_does_not_load_libp2p():
    program = (
        "import sys, node.cluster.network.call; assert not {'libp2p', 'multiaddr'} & set(sys.modules)"
    )
    subprocess.run([sys.executable, "-c", program], check=True, timeout=PATIENCE)
