"""TCP with known sockets.

If libp2p is cancelled while it closes a connection, the socket stays open for good. So the stack closes what is left
when its services have ended.
"""

from contextlib import suppress
from ipaddress import ip_address
from typing import Any, cast

import trio
from libp2p.abc import IRawConnection
from libp2p.custom_types import THandler
from libp2p.io.abc import ReadWriteCloser
from libp2p.io.trio import TrioTCPStream
from libp2p.network.connection.raw_connection import RawConnection
from libp2p.network.swarm import Swarm
from libp2p.transport.tcp.tcp import TCP, TCPListener
from multiaddr import Multiaddr

CONNECT_SECONDS = 5.0  # The library ignores its `dial_timeout` when it dials a given address.


class KnownTcp(TCP):
    def __init__(self) -> None:
        super().__init__()
        self._open: list[TrioTCPStream] = []

    async def dial(self, maddr: Multiaddr) -> IRawConnection:
        with trio.fail_after(CONNECT_SECONDS):
            connection = await super().dial(maddr)
        if isinstance(connection, RawConnection):
            self._remember(connection.stream)
        return connection

    def create_listener(self, handler_function: THandler) -> TCPListener:
        async def remember(stream: ReadWriteCloser) -> None:
            self._remember(stream)
            await handler_function(stream)

        return super().create_listener(remember)

    def close_all(self) -> None:
        """Close every socket without waiting for anything."""
        for stream in self._open:
            stream.stream.socket.close()

    def close_at(self, remote: tuple[str, int] | None) -> None:
        """Close the sockets to one remote address."""
        for stream in self._open:
            if stream.get_remote_address() == remote:
                stream.stream.socket.close()

    def _remember(self, stream: ReadWriteCloser) -> None:
        stream = cast("TrioTCPStream", stream)
        set_remote_address(stream)
        self._open = [known for known in self._open if known.stream.socket.fileno() != -1]
        self._open.append(stream)


def set_remote_address(stream: TrioTCPStream) -> None:
    """The library does not know the other end of an IPv6 connection. Then nobody learns where a node is that listens
    on `::`.
    """
    with suppress(OSError):  # it has hung up
        host, port = stream.stream.socket.getpeername()[:2]
        ip = ip_address(host.partition("%")[0])
        ip = getattr(ip, "ipv4_mapped", None) or ip
        cast("Any", stream)._cached_remote_address = str(ip), port


def known_tcp(swarm: Swarm) -> list[KnownTcp]:
    return [one for one in swarm.transport_manager.get_transports() if isinstance(one, KnownTcp)]
