"""Visits to a node without a running network.

The library's errors do not tell an unreachable machine from a failed handshake. So a visit first finds out whether
anything listens there at all.
"""

from pathlib import Path

import msgspec
import trio
from multiaddr import Multiaddr

from node.cluster import NetworkError
from node.cluster.join import ASK_SECONDS
from node.cluster.network import discovery
from node.cluster.network.addressbook import BOOK_NAME, AddressBook
from node.cluster.network.call import find_node
from node.cluster.network.failures import ITSELF, explain_failure
from node.cluster.network.host import build_host, running, swarm_of
from node.cluster.network.requests import Questions
from node.cluster.network.settings import (
    NetworkSettings,
    hush,
    key_pair,
    library_id,
    peer_id_of,
)
from node.config.values import host_and_port, is_seed, split_peer


async def test_address(multiaddr: str, psk: str, key: bytes, timeout: float) -> str | None:
    """None if the node answers, else why not. It need not accept this peer.

    `multiaddr` is `<address>/p2p/<peer id>`, or a DNS name without a peer id for any node behind it.
    """
    try:
        await ask_address(multiaddr, psk, key, timeout)
    except NetworkError as error:
        return str(error)
    return None


async def copy_address_book(multiaddr: str, psk: str, key: bytes, directory: Path) -> None:
    """Store the peers that a member knows, if it answers. That member may be gone before this node first runs."""
    question = msgspec.json.encode(discovery.Addresses([]))
    try:
        answer = await ask_address(multiaddr, psk, key, ASK_SECONDS, discovery.PROTOCOL, question)
        peers = msgspec.json.decode(answer, type=discovery.Addresses).peers
    except NetworkError, msgspec.DecodeError:
        return
    book, remote = (
        AddressBook(directory / BOOK_NAME, peer_id_of(key_pair(key))),
        multiaddr.partition("/p2p/")[0],
    )
    book.load()
    for peer in peers:
        book.learn(
            peer.id, [usable for each in peer.addresses if (usable := discovery.dialable(each, remote))]
        )
    if peers:
        book.save()


async def ask_address(
    multiaddr: str,
    psk: str,
    key: bytes,
    timeout: float,
    protocol: str = "",
    question: bytes = b"",
) -> bytes:
    """Connect with the identity of `key`, ask if there is a protocol, and return the answer. Raises NetworkError."""
    hush()
    if not is_seed(multiaddr):
        raise NetworkError(
            f"not a node address: {multiaddr!r} (expected /ip4/10.0.0.1/tcp/4718/p2p/<peer id>)"
        )
    deadline = trio.current_time() + timeout
    address, peer_id = split_peer(multiaddr) or await find_node(multiaddr, psk, key, timeout)
    keys = key_pair(key)
    if peer_id == peer_id_of(keys):
        raise NetworkError(f"{address} {ITSELF}")
    host = build_host(NetworkSettings(psk=psk), keys)
    listens = False
    try:
        with trio.fail_at(deadline):
            await (await trio.open_tcp_stream(*host_and_port(address))).aclose()
            listens = True
            async with running(host):
                await swarm_of(host).dial_addr(Multiaddr(address), library_id(peer_id))
                if not protocol:
                    return b""
                return await Questions().ask(host, peer_id, protocol, question, timeout)
    except Exception as error:
        # The library raises whatever the network and the peer make of it.
        raise NetworkError(explain_failure(error, address, listens=listens)) from error
