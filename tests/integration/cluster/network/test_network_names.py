"""Full nodes find each other by a DNS name without a peer id."""

import pytest

from node.cluster.network import ask_address, discovery
from node.cluster.network import test_address as probe
from node.config.values import NodeAddress, is_seed
from tests.integration.network_fleet import (
    OTHER_PSK,
    PATIENCE,
    PSK,
    fleet_in,
    id_of,
    key_of,
    linked,
    port_of,
    resolve_to,
    until,
)


def test_only_a_name_may_lack_the_peer_id():
    for good in ("/dns/a.test/tcp/1", "/dns6/a/tcp/1", f"/ip4/192.0.2.1/tcp/1/p2p/{id_of('alice')}"):
        assert NodeAddress(good) == good
    for bad in ("/ip4/192.0.2.1/tcp/1", "/dns/a.test/tcp/0", "/dns/a.test/tcp/1/p2p/", "a.test:1", ""):
        assert not is_seed(bad)


@pytest.mark.long
async def test_name_can_be_tested_and_asked(tmp_path):
    async with fleet_in(tmp_path) as fleet:
        name, key = f"/dns/localhost/tcp/{port_of(await fleet.start('alice'))}", key_of("bob")
        assert await probe(name, PSK, key, PATIENCE) is None
        assert await ask_address(name, PSK, key, PATIENCE, discovery.PROTOCOL, b'{"addresses":[]}')
        assert "this node itself" in str(await probe(name, PSK, key_of("alice"), PATIENCE))
        assert "different network key" in str(await probe(name, OTHER_PSK, key, PATIENCE))


@pytest.mark.long
async def test_node_links_with_the_machine_that_replaces_its_seed(tmp_path):
    async with fleet_in(tmp_path) as fleet:
        alice = await fleet.start("alice")
        port = port_of(alice)
        name, hosts = f"/dns/fleet.test/tcp/{port}", ["127.0.0.1"]
        resolve_to(hosts)
        carol = await fleet.start("carol", listen=(f"/ip4/127.0.0.2/tcp/{port}",))
        bob = await fleet.start("bob", seeds=(name,))
        await linked(alice, bob)
        hosts.clear()
        await fleet.stop(alice)
        await until(lambda: name in bob.others)
        hosts.append("127.0.0.2")
        await linked(bob, carol)


@pytest.mark.long
async def test_name_that_includes_the_node_itself_causes_no_warning_and_leads_to_the_others(tmp_path):
    async with fleet_in(tmp_path) as fleet:
        alice = await fleet.start("alice")
        port, hosts = port_of(alice), ["127.0.0.2"]
        resolve_to(hosts)
        bob = await fleet.start(
            "bob", listen=(f"/ip4/127.0.0.2/tcp/{port}",), seeds=(f"/dns/fleet.test/tcp/{port}",)
        )
        await until(lambda: len(fleet.events("cannot reach seed")) >= 2)
        assert not bob.others
        assert not [line for line in fleet.log if line["log_level"] == "warning"]
        hosts.append("127.0.0.1")
        await linked(alice, bob)


@pytest.mark.long
async def test_node_notices_another_network_key_behind_a_name(tmp_path):
    async with fleet_in(tmp_path) as fleet:
        alice = await fleet.start("alice", psk=OTHER_PSK)
        bob = await fleet.start("bob", seeds=(f"/dns/localhost/tcp/{port_of(alice)}",))
        await until(bob.meets_other_key)
        bob.set_key(OTHER_PSK)
        await linked(alice, bob)
