"""Visits to a node without a running network, and why a node cannot be reached, in words that say what to do.

A wrong private network key looks like an unreachable peer: both sides wait for bytes that make sense. So a visit first
finds out whether anything listens there at all.
"""

from typing import cast

import trio
from libp2p.security.noise.exceptions import PeerIDMismatchesPubkey
from multiaddr import Multiaddr

from node.cluster import NetworkError
from node.cluster.network.host import build_host, running, swarm_of
from node.cluster.network.requests import Questions
from node.cluster.network.settings import (
    NetworkSettings,
    host_and_port,
    hush,
    key_pair,
    library_id,
    peer_id_of,
)
from node.config.values import split_peer

FOREIGN = "something answers there, but not as a node of this fleet"
_MAYBE = "a different network key, or another program on that port"


async def test_address(multiaddr: str, psk: str, key: bytes, timeout: float) -> str | None:
    """None if the node named in `<address>/p2p/<peer id>` answers, else why not. It need not accept this peer."""
    try:
        await ask_address(multiaddr, psk, key, timeout)
    except NetworkError as error:
        return str(error)
    return None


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
    pair = split_peer(multiaddr)
    if pair is None:
        raise NetworkError(
            f"not a node address: {multiaddr!r} (expected /ip4/10.0.0.1/tcp/4718/p2p/<peer id>)"
        )
    address, peer_id = pair
    keys = key_pair(key)
    if peer_id == peer_id_of(keys):
        raise NetworkError(f"{address} is this node itself")
    host = build_host(NetworkSettings(psk=psk), keys)
    listens = False
    try:
        with trio.fail_after(timeout):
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


def explain_failure(error: BaseException, address: str, *, listens: bool = False) -> str:
    """The reason of a failed dial. `listens`: something is known to listen there."""
    causes = _causes(error)

    def find(*kinds: type[BaseException]) -> BaseException | None:
        return next((cause for cause in causes if isinstance(cause, kinds)), None)

    if find(PeerIDMismatchesPubkey):
        return f"another node answers at {address}: its peer id is not the one in the address"
    if find(ConnectionRefusedError):
        return f"connection refused: nothing is listening at {address}"
    if not listens and not find(ConnectionResetError, BrokenPipeError):
        if failure := find(OSError):
            return f"{address} cannot be reached: {failure}"
        if find(trio.TooSlowError):
            return f"no answer from {address} in time; the cause may be a firewall, {_MAYBE}"
    return f"{address}: {FOREIGN}: the cause may be {_MAYBE}"


def _causes(error: BaseException) -> list[BaseException]:
    """The error, what caused it, and what is inside groups."""
    found = [error]
    for each in found:
        if isinstance(each, BaseExceptionGroup):
            found += cast("BaseExceptionGroup[BaseException]", each).exceptions
        cause = each.__cause__ or each.__context__
        if cause is not None and cause not in found:
            found.append(cause)
    return found
