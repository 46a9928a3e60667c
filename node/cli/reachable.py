"""The addresses in an invitation, at which other machines reach this one.

They are the announced addresses, else those on which the node listens. A wildcard stands for every network interface.
Link-local addresses are left out, and loopback addresses unless they are asked for.
"""

import ipaddress
from collections.abc import Sequence

import ifaddr

from node.cli.command import Problem, Usage
from node.config.schema import Network
from node.config.values import checked, split_peer

EXPECTED = "expected /ip4/192.0.2.1/tcp/4001, /dns/host.example/tcp/4001 or host:port"


def addresses_to_offer(network: Network, given: Sequence[str], peer: str, loopback: bool) -> list[str]:
    """Addresses with peer ids. Those that the user gave replace all others. Raises `Problem` and `Usage`."""
    offered = [check_given(each, peer, loopback) for each in given]
    if not offered:
        offered = [f"{each}/p2p/{peer}" for each in own_addresses(network, loopback)]
    if not offered:
        raise Problem(
            "this machine has no address that others can reach: set network.announce, or give --address "
            "/ip4/192.0.2.1/tcp/4001 (for a demo on one machine, --allow-loopback)"
        )
    return list(dict.fromkeys(offered))


def is_node_address(text: str) -> bool:
    """Whether `text` is `/ip4/…/tcp/…/p2p/<peer id>`."""
    return split_peer(text) is not None


def check_given(text: str, peer: str, loopback: bool) -> str:
    from node.cluster.network.settings import multiaddr_of

    address, _, other = text.partition("/p2p/")
    address = multiaddr_of(address)
    whole = f"{address}/p2p/{other or peer}"
    if not is_node_address(whole):
        raise Usage(f"--address {text}: {EXPECTED}")
    if not is_reachable(address, loopback):
        raise Usage(
            f"--address {text}: other machines cannot reach this address (for a demo: --allow-loopback)"
        )
    return whole


def own_addresses(network: Network, loopback: bool) -> list[str]:
    from node.cluster.network.settings import multiaddr_of

    found: list[str] = []
    for text in network.announce or network.listen:
        address = multiaddr_of(text)
        if checked(address) is None:
            raise Problem(
                f"network.listen: {text} has no fixed port: set a port or network.announce, or give --address"
            )
        _, kind, host, _, port = address.split("/")
        is_wildcard = host in ("0.0.0.0", "::")  # noqa: S104  # compared, not bound
        hosts = interface_addresses(6 if kind == "ip6" else 4) if is_wildcard else [host]
        found += [f"/{kind}/{each}/tcp/{port}" for each in hosts]
    return [each for each in found if is_reachable(each, loopback)]


def interface_addresses(version: int) -> list[str]:
    """The addresses of this machine, loopback last."""
    found: list[str] = []
    for adapter in ifaddr.get_adapters():
        for each in adapter.ips:
            address = each.ip if isinstance(each.ip, str) else each.ip[0]
            if ipaddress.ip_address(address).version == version:
                found.append(address)
    return sorted(found, key=lambda each: ipaddress.ip_address(each).is_loopback)


def is_reachable(address: str, loopback: bool) -> bool:
    """Whether another machine may reach this address. `loopback`: the other one is on this machine, too."""
    kind, host = address.split("/")[1:3]
    if kind.startswith("dns"):
        return loopback or host != "localhost"
    ip = ipaddress.ip_address(host)
    if ip.is_loopback:
        return loopback
    return not (ip.is_unspecified or ip.is_link_local or ip.is_multicast)
