"""A call: one short connection to a full node, with a few requests. It needs no running network and no libp2p.

A name may stand for several machines, and some of them may be dead, frozen or busy. So a call tries them in random
order, starts the next when one fails or is slow, and keeps the first that completes its handshake.

In multistream-select, the caller proposes `PROTOCOL` in place of `/noise`. After the byte `HAS_PLACE`, the caller
begins libp2p's Noise handshake. Frames run directly on that session, without yamux.
"""

import random
import socket
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager

import trio

from node.cluster import NetworkError
from node.cluster.network.connection import NOISE, NoiseStream, PrivateStream
from node.cluster.network.failures import CROWDED, ITSELF, explain_failure, explain_other_peer
from node.cluster.network.frames import MAX_PAYLOAD, exchange_frames
from node.cluster.slim_libp2p import FAMILIES
from node.config.values import checked, host_and_port, is_peer_id, multiaddr_of
from node.identity import Identity, from_seed

PROTOCOL = "/error-aggregator/light/1"
HAS_PLACE, IS_BUSY = b"\x00", b"\x01"  # the full node's first byte after it has accepted the protocol
HEAD_START = 1.0  # seconds that one machine of a name has before the next is tried, too
MOST_MACHINES = 16  # of one name that a call tries

_BROKEN = (OSError, EOFError, ValueError, trio.BrokenResourceError, trio.ClosedResourceError)


class Call:
    def __init__(self, tcp: trio.SocketStream, stream: NoiseStream, peer: str, address: str) -> None:
        self.peer = peer  # proved by the handshake; it need not be a member
        self.address = address  # of the machine that answered, with its IP address
        self._tcp, self._stream = tcp, stream

    async def ask(self, request: bytes, deadline: float) -> bytes:
        """The answer, at most 1 MiB each way, within `deadline` seconds. Ask one request at a time.

        Raises NetworkError, which ends the call. The full node may have got the request.
        """
        if len(request) > MAX_PAYLOAD:
            raise NetworkError(f"the request has {len(request)} bytes: at most {MAX_PAYLOAD}")
        answer = None
        try:
            with trio.fail_after(deadline):
                answer = await exchange_frames(self._stream, request)
            return answer
        except trio.TooSlowError:
            raise NetworkError(f"no answer from {self.address} within {deadline:.3g} s") from None
        except (NetworkError, ValueError) as error:
            raise NetworkError(f"{self.address}: {error}") from error
        except _BROKEN as error:
            raise NetworkError(f"the connection to {self.address} ended before the answer") from error
        finally:
            if answer is None:
                self.close()  # else the next request would get the late answer to this one

    def close(self) -> None:
        self._tcp.socket.close()


@asynccontextmanager
async def open_call(address: str, psk: str, private_key: bytes, timeout: float) -> AsyncGenerator[Call]:
    """Connect within `timeout` seconds. Without `/p2p/<peer id>`, any node there will do. Raises NetworkError."""
    call = await _Dial(address, psk, from_seed(private_key), PROTOCOL).connect(timeout)
    try:
        yield call
    finally:
        call.close()


async def find_node(address: str, psk: str, private_key: bytes, timeout: float) -> tuple[str, str]:
    """(address, peer id) of one other node that answers at `address`, of any version. Raises NetworkError."""
    call = await _Dial(address, psk, from_seed(private_key), NOISE).connect(timeout)
    call.close()
    return call.address, call.peer


class _Dial:
    """The attempts to reach one of the machines at an address."""

    def __init__(self, text: str, psk: str, identity: Identity, protocol: str) -> None:
        self._address, mark, self._peer = text.partition("/p2p/")
        if not checked(self._address) or (mark and not is_peer_id(self._peer)):
            raise NetworkError(f"not a node address: {text!r} (expected /dns/example.org/tcp/4718)")
        self._psk, self._identity, self._protocol = psk, identity, protocol
        self._call: Call | None = None
        self._reasons: list[str] = []  # the most useful first

    async def connect(self, timeout: float) -> Call:
        try:
            with trio.move_on_after(max(timeout, 0)) as limit:
                hosts = await self._resolve()
                async with trio.open_nursery() as nursery:
                    for host in hosts:
                        failed = trio.Event()
                        nursery.start_soon(self._attempt, host, failed, nursery.cancel_scope)
                        with trio.move_on_after(min(HEAD_START, timeout / len(hosts))):
                            await failed.wait()
        except BaseException:
            if self._call:
                self._call.close()
            raise
        if self._call:
            return self._call
        if limit.cancelled_caught:
            raise NetworkError(explain_failure(trio.TooSlowError(), self._address))
        raise NetworkError(self._reasons[0])

    async def _resolve(self) -> list[str]:
        name, _ = host_and_port(self._address)
        family = FAMILIES.get(self._address.split("/")[1], socket.AF_UNSPEC)
        try:
            found = await trio.socket.getaddrinfo(name, None, family, socket.SOCK_STREAM)
        except (OSError, UnicodeError) as error:
            raise NetworkError(f"cannot resolve the name {name}: {error}") from error
        hosts = sorted({str(each[4][0]) for each in found})
        random.shuffle(hosts)
        # IPv4 comes first, because nodes listen on it by default
        return sorted(hosts, key=lambda host: ":" in host)[:MOST_MACHINES]

    async def _attempt(self, host: str, failed: trio.Event, attempts: trio.CancelScope) -> None:
        _, port = host_and_port(self._address)
        tcp = None
        try:
            tcp = await trio.open_tcp_stream(host, port)
            stream, peer = await self._shake_hands(tcp)
            if not self._call:
                self._call, tcp = Call(tcp, stream, peer, multiaddr_of(f"{host}:{port}")), None
                attempts.cancel()
        except NetworkError as error:
            self._reasons.insert(0, str(error))
        except _BROKEN as error:
            reason = explain_failure(error, self._address, listens=tcp is not None)
            self._reasons.insert(0 if tcp else len(self._reasons), reason)
        finally:
            if tcp:
                tcp.socket.close()
        failed.set()

    async def _shake_hands(self, tcp: trio.SocketStream) -> tuple[NoiseStream, str]:
        address, private = self._address, PrivateStream(tcp, self._psk)
        if not await private.select(self._protocol):
            raise NetworkError(f"the node at {address} does not offer {self._protocol}: upgrade it")
        if self._protocol == PROTOCOL and await private.read(1) != HAS_PLACE:
            raise NetworkError(f"the node at {address} {CROWDED}")
        stream = NoiseStream(private)
        peer = await stream.shake_hands(self._identity)
        if self._peer and peer != self._peer:
            raise NetworkError(explain_other_peer(address))
        if peer == self._identity.peer:
            raise NetworkError(f"{address} {ITSELF}")
        return stream, peer
