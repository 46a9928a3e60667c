"""The links with other nodes, which peers may have one, and incoming connections until their handshake has ended.

The library gives a place to every connection that comes in, and has few. So a few dozen idle connections of a stranger
would keep all new members out. Here callers wait apart until they have shown the network key. A member shows it at
once, with its first 28 bytes. Recorded bytes open nothing when somebody sends them again.

Somebody with an old invitation has the key, too. So callers in their handshake take no place of a link, either.
"""

from collections import Counter, OrderedDict, deque
from collections.abc import AsyncGenerator, Callable, Generator, Sequence
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass
from ipaddress import ip_address, ip_network
from typing import Literal
from weakref import WeakValueDictionary

import trio
from Crypto.Cipher import Salsa20
from libp2p.abc import IListener, INetConn
from libp2p.io.abc import ReadWriteCloser
from libp2p.network.swarm import Swarm
from libp2p.rcmgr import Direction

from node.cluster import NetworkError
from node.cluster.network.connection import HELLO, NONCE_BYTES
from node.config.values import host_and_port

CONNECTIONS_PER_PEER = 3
LEAVING_SECONDS = 15.0  # for which a member that stops keeps its link

Rule = Callable[[str], bool]  # of a peer id


@dataclass(frozen=True, slots=True)
class PeerLink:
    """A connected peer."""

    peer_id: str
    address: str  # where it was dialled or called from; empty: unknown
    direction: Literal["in", "out"]  # out: this node opened the connection
    connected_since: float  # on trio's clock

    @property
    def age(self) -> float:
        """Seconds."""
        return trio.current_time() - self.connected_since

    @property
    def machine(self) -> str:
        return machine_of(host_and_port(self.address)[0]) if self.address else ""


class Links:
    """Reads the connections of the running stack, and outlives it."""

    def __init__(self, own_id: str, max_links: int) -> None:
        self.swarm: Swarm | None = None  # None while there is no stack
        self._own_id = own_id
        # for members; half of them are guests. There are as many for strangers
        self._places = 2 * max_links
        self._described: dict[INetConn, PeerLink] = {}
        self._leaving: dict[str, float] = {}  # members that stop, and until when on trio's clock
        self.set_rules(accept_all, accept_all)

    def set_rules(self, may_link: Rule, is_member: Rule) -> None:
        self.may_link = may_link
        self.is_member = is_member

    def all(self) -> list[PeerLink]:
        """One link for each connected peer, however many connections it has. The oldest come first."""
        links: dict[str, PeerLink] = {}
        before, self._described = self._described, {}
        for connection in self._connections():
            link = before.get(connection) or _describe(connection)
            self._described[connection] = link
            links.setdefault(link.peer_id, link)
        return list(links.values())

    def members(self) -> list[PeerLink]:
        """The links that count. Somebody with an old invitation opens connections, too, but pushes out nobody."""
        return [link for link in self.all() if self.is_member(link.peer_id)]

    def keep_leaving(self, peer_id: str) -> None:
        """This member stops. For a while its link takes no place and is not cut, unless too many others stop, too."""
        leaving = set(self.members()) - set(self.staying())
        self._leaving = {link.peer_id: self._leaving[link.peer_id] for link in leaving}
        if len(self._leaving) < 2 * self._places:
            self._leaving[peer_id] = trio.current_time() + LEAVING_SECONDS

    def staying(self) -> list[PeerLink]:
        """The links of members that take a place."""
        now = trio.current_time()
        return [link for link in self.members() if self._leaving.get(link.peer_id, now) <= now]

    def why_refuse(self, peer_id: str) -> str | None:
        """Why this peer may not connect now, or None."""
        if peer_id == self._own_id:
            return "it has the same peer id as this node"
        if not self.may_link(peer_id):
            return "not accepted"
        connections = len(self.connections_of(peer_id))
        if connections >= CONNECTIONS_PER_PEER:
            return "too many connections from one peer"
        if not connections and self.is_member(peer_id) and len(self.staying()) >= self._places:
            return "full"
        return None

    def displaced_by(self, peer_id: str) -> list[INetConn]:
        """The connections to close before a stranger comes in, which may become a member."""
        if self.is_member(peer_id) or self.connections_of(peer_id):
            return []
        strangers = [link for link in self.all() if not self.is_member(link.peer_id)]
        displaced: list[INetConn] = []
        while len(strangers) >= self._places:  # several may have come in at the same moment
            oldest = most_crowded([link.machine for link in strangers])
            displaced += self.connections_of(strangers.pop(oldest).peer_id)
        return displaced

    def connections_of(self, peer_id: str) -> list[INetConn]:
        return [each for each in self._connections() if str(each.muxed_conn.peer_id) == peer_id]

    def _connections(self) -> list[INetConn]:
        """The library lists a connection until it has said goodbye."""
        if self.swarm is None:
            return []
        return [each for each in self.swarm.get_connections() if not each.is_closed]


async def close_all(connections: Sequence[INetConn | IListener]) -> None:
    async with trio.open_nursery() as nursery:
        for connection in connections:
            nursery.start_soon(connection.close)


def accept_all(_peer_id: str) -> bool:
    return True


def _describe(connection: INetConn) -> PeerLink:
    addresses = connection.get_transport_addresses()
    outbound = getattr(connection, "direction", None) is Direction.OUTBOUND
    return PeerLink(
        peer_id=str(connection.muxed_conn.peer_id),
        address=str(addresses[0]) if addresses else "",
        direction="out" if outbound else "in",
        connected_since=trio.current_time(),
    )


def machine_of(host: str) -> str:
    """One machine may have many IPv6 addresses, so a whole /64 network counts as one."""
    if ip_address(host).version == 6:
        return str(ip_network((host, 64), strict=False))
    return host


def machine_at(remote: tuple[str, int] | None) -> str:
    return machine_of(remote[0]) if remote else ""


def most_crowded(machines: Sequence[str]) -> int:
    """Find who must go: the index of the first entry of the machine that has the most."""
    ((machine, _),) = Counter(machines).most_common(1)
    return machines.index(machine)


# Callers: incoming connections until their handshake has ended

SHOWN_BYTES = NONCE_BYTES + len(HELLO)
FIRST_BYTES = 128  # are read at once; a light node sends its protocol with the key
WAIT_SECONDS = 3.0  # in which a caller must show the key
PLACES = 256  # callers in one step
HANDSHAKES = 4  # of one machine that go on in one round of the event loop; a step takes milliseconds
QUEUED = 2  # strangers of one machine that wait for a link after their handshake
NONCES = 10_000  # of callers that have shown the key


class SaidNothing(NetworkError):
    """A caller that only tested the port, as `aggregator join`, `aggregator doctor` and monitoring do."""


class WaitingRoom:
    """The callers in one step, the oldest first. If there are too many, one of the machine with the most must go."""

    def __init__(self) -> None:
        self._machines: dict[ReadWriteCloser, str] = {}

    @asynccontextmanager
    async def enter(self, caller: ReadWriteCloser) -> AsyncGenerator[None]:
        self._machines[caller] = machine_at(caller.get_remote_address())
        try:
            if len(self._machines) > PLACES:
                oldest = most_crowded(list(self._machines.values()))
                displaced = list(self._machines)[oldest]
                del self._machines[displaced]
                await displaced.close()
            yield
        finally:
            self._machines.pop(caller, None)


class StrangerQueue:
    """Strangers get their links one at a time, which takes 0.2 s if another must go. So only a few may wait."""

    def __init__(self) -> None:
        self._turn = trio.Lock()
        self._machines: list[str] = []

    @asynccontextmanager
    async def turn(self, remote: tuple[str, int] | None) -> AsyncGenerator[bool]:
        """Yields False at once if the queue has no room for a stranger with this address."""
        machine = machine_at(remote)
        if self._machines.count(machine) >= QUEUED or len(self._machines) >= PLACES:
            yield False
            return
        self._machines.append(machine)
        try:
            async with self._turn:
                yield True
        finally:
            self._machines.remove(machine)


class KnownCaller(ReadWriteCloser):
    """The connection of a caller that has shown the key, as if nothing had been read from it."""

    def __init__(self, stream: ReadWriteCloser, shown: bytes) -> None:
        self._stream, self._shown = stream, shown
        self.turns: trio.Semaphore | None = None  # of its machine, during the handshake

    async def read(self, n: int | None = None) -> bytes:
        if not self._shown:
            data = await self._stream.read(n)
            if self.turns is not None:
                async with self.turns:
                    await trio.lowlevel.checkpoint()
            return data
        end = len(self._shown) if n is None else n
        taken, self._shown = self._shown[:end], self._shown[end:]
        return taken

    async def write(self, data: bytes) -> None:
        await self._stream.write(data)

    async def close(self) -> None:
        await self._stream.close()

    def get_remote_address(self) -> tuple[str, int] | None:
        return self._stream.get_remote_address()


class HandshakeTurns:
    """Lets only a few handshakes of one machine compute at once. A caller that sends nothing takes no turn."""

    def __init__(self) -> None:
        self._turns = WeakValueDictionary[str, trio.Semaphore]()  # by machine

    @contextmanager
    def limit(self, caller: ReadWriteCloser) -> Generator[None]:
        if not isinstance(caller, KnownCaller):  # the network has no key
            yield
            return
        machine = machine_at(caller.get_remote_address())
        caller.turns = self._turns.setdefault(machine, trio.Semaphore(HANDSHAKES))
        try:
            yield
        finally:
            caller.turns = None


class RecentNonces:
    """The latest `NONCES`. Unlike a deque, it finds one without a scan, which every call of a light node would pay."""

    def __init__(self) -> None:
        self._nonces = OrderedDict[bytes, None]()

    def __contains__(self, nonce: bytes) -> bool:
        return nonce in self._nonces

    def append(self, nonce: bytes) -> None:
        self._nonces[nonce] = None
        if len(self._nonces) > NONCES:
            self._nonces.popitem(last=False)


async def check_key(
    caller: ReadWriteCloser, psk: str, nonces: RecentNonces | deque[bytes]
) -> KnownCaller:
    """Wait until the caller has shown the key. Raises NetworkError. `nonces` of earlier callers open nothing."""
    shown = b""
    with trio.move_on_after(WAIT_SECONDS):
        while len(shown) < SHOWN_BYTES:
            piece = await caller.read(FIRST_BYTES - len(shown))
            if not piece:
                break
            shown += piece
    if not shown:
        raise SaidNothing
    nonce = shown[:NONCE_BYTES]
    encrypted = shown[NONCE_BYTES:SHOWN_BYTES]
    key = bytes.fromhex(psk)
    if len(shown) < SHOWN_BYTES or Salsa20.new(key, nonce).decrypt(encrypted) != HELLO:
        raise NetworkError(f"{caller.get_remote_address()} did not use the network key")
    if nonce in nonces:
        raise NetworkError(f"{caller.get_remote_address()} replayed another connection's handshake")
    nonces.append(nonce)
    return KnownCaller(caller, shown)
