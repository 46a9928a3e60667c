"""`aggregator invite`: a line of text that lets other machines join the fleet."""

import ipaddress
import sys
import time
from collections.abc import Sequence

import ifaddr
import msgspec

from aggregator.cluster.invitation import ADDRESSES
from aggregator.cluster.membership import UNLIMITED
from aggregator.text import plural, rfc3339
from aggregator.times import BadTimeError, seconds_until
from node.api.client import Refused, Unreachable
from node.cli.command import Answer, Cli, Problem, Usage, become_owner
from node.cluster.fleet_file import NODE_KEY
from node.cluster.join import make_invitation, own_fleet
from node.config.schema import Network
from node.config.values import checked, multiaddr_of, split_peer
from node.identity import load_or_make
from node.upgrade.fleet import keep_port

OTHERS = 3  # online members in an invitation


class Invited(msgspec.Struct, frozen=True):
    """The invitation. The token is shown once and stored nowhere."""

    token: str
    fleet: str  # name
    expires: str
    uses: int
    addresses: list[str]


def invite(
    cli: Cli,
    expires: str = "24h",
    uses: int = 1,
    address: list[str] | None = None,
    allow_loopback: bool = False,
) -> Answer:
    directory = cli.places.directory
    become_owner(directory)
    now = time.time()
    try:
        end = now + seconds_until(expires, now)
    except BadTimeError as error:
        raise Usage(f"--expires {expires}: {error}") from None
    if not directory.is_dir():
        raise Problem(f"{directory}: does not exist: `aggregator init` creates it")
    node = load_or_make(directory / NODE_KEY)
    fleet = own_fleet(directory, node)
    network = keep_port(cli.loaded, fleet.port).network
    own = addresses_to_offer(network, address or [], node.peer, allow_loopback)
    known = dict.fromkeys(
        (*online_addresses(cli, allow_loopback), *map(str, network.seeds), *fleet.seeds)
    )
    others = [each for each in known if each not in own]
    offered = [*own[: ADDRESSES - min(len(others), OTHERS + 1)], *others][:ADDRESSES]
    token = make_invitation(directory, fleet, end, uses, offered)
    invited = Invited(token, fleet.name, rfc3339(end), uses, offered)
    return Answer(invited, invited_text)


def online_addresses(cli: Cli, loopback: bool) -> list[str]:
    """The oldest members that are online. With them, the invitation also works while this machine is down."""
    try:
        rows = sorted(cli.node.peers(brief=True), key=lambda row: row.joined)
    except (Unreachable, Refused):
        return []
    addresses = [row.listens for row in rows if row.state == "here" and row.listens and not row.reason]
    return [each for each in addresses if is_reachable(each, loopback)][:OTHERS]


def invited_text(invited: Invited) -> str:
    """Only the token goes to standard output, so that it can be piped: aggregator invite | ssh b aggregator join"""
    addresses = "\n".join(f"  {each}" for each in invited.addresses)
    machines = "any number of machines" if invited.uses == UNLIMITED else plural(invited.uses, "machine")
    print(
        f"This invitation is a secret. It gives access to the fleet {invited.fleet} and all its data.\n"
        f"It is valid for {machines} until {invited.expires}, and is not shown again.\n"
        "On the other machine, run `aggregator join`, and paste the invitation. Do not pass it as an argument.\n"
        f"The other machine must be able to reach one of these addresses:\n{addresses}\n",
        file=sys.stderr,
    )
    return invited.token


# The addresses in an invitation, at which other machines reach this one.
#
# They are the announced addresses, else those on which the node listens. A wildcard stands for every network interface.
# Link-local addresses are left out, and loopback addresses unless they are asked for.


EXPECTED = "expected /ip4/192.0.2.1/tcp/4718, /dns/host.example/tcp/4718 or host:port"


def addresses_to_offer(network: Network, given: Sequence[str], peer: str, loopback: bool) -> list[str]:
    """Addresses with peer ids. Those that the user gave replace all others. Raises `Problem` and `Usage`."""
    offered = [check_given(each, peer, loopback) for each in given]
    if not offered:
        offered = [f"{each}/p2p/{peer}" for each in own_addresses(network, loopback)]
    if not offered:
        raise Problem(
            "this machine has no address that others can reach: set network.announce, or give --address "
            "/ip4/192.0.2.1/tcp/4718 (for a demo on one machine, --allow-loopback)"
        )
    return list(dict.fromkeys(offered))


def is_node_address(text: str) -> bool:
    """Whether `text` is `/ip4/…/tcp/…/p2p/<peer id>`."""
    return split_peer(text) is not None


def check_given(text: str, peer: str, loopback: bool) -> str:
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
