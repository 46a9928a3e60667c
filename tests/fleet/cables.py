"""Relays between the nodes of a fleet, which a test can cut like cables.

The relay finds out who connects from the socket at the other end (`/proc/net/tcp`, `/proc/PID/fd`), so the nodes run
unchanged. A cut is silent, as when somebody pulls a cable: connections stay open but carry nothing, and new ones get no
answer. `heal` closes the old connections, and the nodes connect again.
"""

import os
import socket
import sys
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import trio

HOST = "127.0.0.1"
CHUNK = 65_536  # bytes


@dataclass
class _Connection:
    dialler: str | None
    target: str
    cut: bool = False
    scope: trio.CancelScope = field(default_factory=trio.CancelScope)


class Cables:
    """`processes`: the running process of each node, by name."""

    def __init__(self, nursery: trio.Nursery, processes: Callable[[], Mapping[str, int]]) -> None:
        self._nursery, self._processes = nursery, processes
        self._connections: list[_Connection] = []
        self._sides: list[frozenset[str]] = []
        self._deaf: set[tuple[str, str]] = set()  # (receiver, sender) pairs whose traffic is dropped
        self.delay = 0.0  # delay of each piece in seconds; only one piece is on its way at a time

    async def lay(self, target: str, public: int, inner: int) -> None:
        """Relay connections from port `public` to port `inner`, where `target` listens."""
        (listener,) = await trio.open_tcp_listeners(public, host=HOST)

        async def relay(stream: trio.SocketStream) -> None:
            await self._relay(stream, target, inner)

        self._nursery.start_soon(trio.serve_listeners, relay, [listener])

    def cut(self, *sides: Collection[str]) -> None:
        """Drop all traffic between these sides. Traffic within a side continues."""
        self._sides = [frozenset(side) for side in sides]
        for each in self._connections:
            each.cut = each.cut or self._is_cut(each)

    def deafen(self, name: str, *others: str) -> None:
        """Drop the traffic from `others` to `name`. The other direction still works."""
        self._deaf.update((name, other) for other in others)

    def heal(self) -> None:
        """Remove all cuts."""
        self._sides, self.delay = [], 0.0
        self._deaf.clear()
        for each in self._connections:
            if each.cut:
                each.scope.cancel()

    def _is_cut(self, connection: _Connection) -> bool:
        ends = [
            next((s for s in self._sides if end in s), None)
            for end in (connection.dialler, connection.target)
        ]
        return ends[0] != ends[1] and None not in ends

    async def _relay(self, stream: trio.SocketStream, target: str, inner: int) -> None:
        connection = _Connection(self._dialler(stream), target)
        connection.cut = self._is_cut(connection)
        self._connections.append(connection)
        try:
            with connection.scope:
                async with (
                    stream,
                    await trio.open_tcp_stream(HOST, inner) as other,
                    trio.open_nursery() as nursery,
                ):
                    nursery.start_soon(
                        self._pump, stream, other, connection, (target, connection.dialler)
                    )
                    nursery.start_soon(
                        self._pump, other, stream, connection, (connection.dialler, target)
                    )
        except OSError:
            pass  # the node is down, so close the connection
        finally:
            self._connections.remove(connection)

    def _dialler(self, stream: trio.SocketStream) -> str | None:
        try:
            return owner(stream.socket.getpeername(), stream.socket.getsockname(), self._processes())
        except OSError:
            return None  # it has ended already

    async def _pump(
        self,
        source: trio.SocketStream,
        sink: trio.SocketStream,
        connection: _Connection,
        way: tuple[str | None, str | None],  # receiver, sender
    ) -> None:
        try:
            while data := await source.receive_some(CHUNK):
                connection.cut = connection.cut or way in self._deaf
                if connection.cut:
                    await trio.sleep_forever()
                await trio.sleep(self.delay)
                await sink.send_all(data)
        except trio.BrokenResourceError, trio.ClosedResourceError:
            pass
        connection.scope.cancel()


Address = tuple[str, int]


def owner(here: Address, there: Address, processes: Mapping[str, int]) -> str | None:
    """Return which of `processes` owns the socket at the end `here` of a loopback connection."""
    inode = _inode(here, there)
    for name, pid in processes.items():
        if inode is not None and f"socket:[{inode}]" in _descriptors(pid):
            return name
    return None


def _inode(here: Address, there: Address) -> str | None:
    """Compare both ends, because several connections can share the port of one end."""
    ends = [_written(here), _written(there)]
    for line in Path("/proc/net/tcp").read_text().splitlines()[1:]:
        fields = line.split()
        if fields[1:3] == ends:
            return fields[9]
    return None


def _written(address: Address) -> str:
    host, port = address
    return f"{int.from_bytes(socket.inet_aton(host), sys.byteorder):08X}:{port:04X}"


def _descriptors(pid: int) -> set[str]:
    found: set[str] = set()
    with suppress(OSError):  # the process ends just now
        for each in os.listdir(f"/proc/{pid}/fd"):
            with suppress(OSError):  # it was closed in the meantime
                found.add(os.readlink(f"/proc/{pid}/fd/{each}"))
    return found
