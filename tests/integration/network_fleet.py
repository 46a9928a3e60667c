"""Nodes called alice, bob and carol in one process, with real libp2p on loopback and short pauses."""

import hashlib
import socket
from collections.abc import AsyncGenerator, Callable, MutableMapping
from contextlib import asynccontextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import trio
from libp2p.abc import INetConn
from libp2p.host.basic_host import BasicHost
from libp2p.network.swarm import Swarm
from multiaddr import Multiaddr
from structlog.testing import capture_logs

from node.cluster.network import Network, NetworkSettings
from node.cluster.network.host import Stack, build_host, running, swarm_of
from node.cluster.network.settings import key_pair, library_id, peer_id_of

PSK = "5e" * 32
OTHER_PSK = "0f" * 32
PATIENCE = 100.0  # seconds for a step without its own deadline, so that a broken test ends


def key_of(name: str) -> bytes:
    """The secret key of the node with this name."""
    return hashlib.sha256(name.encode()).digest()


def id_of(name: str) -> str:
    return peer_id_of(key_pair(key_of(name)))


def address_of(network: Network) -> str:
    """The address of a node, without its peer id."""
    return network.addresses[0].partition("/p2p/")[0]


def port_of(network: Network) -> int:
    return int(address_of(network).rpartition("/")[2])


def resolve_to(hosts: list[str]) -> None:
    """For the rest of this test, every name has the IPv4 addresses that are in `hosts` at that moment."""

    async def getaddrinfo(_name: object, port: int | None, *_: object) -> list[Any]:
        if not hosts:
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (host, port or 0)) for host in hosts]

    resolver: Any = SimpleNamespace(getaddrinfo=getaddrinfo)
    trio.socket.set_custom_hostname_resolver(resolver)


def stack_of(network: Network) -> Stack:
    assert network.stack is not None
    return network.stack


class Fleet:
    """Starts and stops nodes. Each has its own scope, so one can end while the others continue."""

    def __init__(
        self, nursery: trio.Nursery, directory: Path, log: list[MutableMapping[str, Any]]
    ) -> None:
        self.directory = directory
        self.nursery = nursery
        self.log = log
        self._scopes: dict[str, tuple[trio.CancelScope, trio.Event]] = {}

    def events(self, event: str) -> list[MutableMapping[str, Any]]:
        """Find the log lines of all nodes with this event."""
        return [line for line in self.log if line["event"] == event]

    def make(self, name: str, **options: object) -> Network:
        """A node that is not running yet."""
        chosen: dict[str, object] = {
            "psk": PSK,
            "listen": ("/ip4/127.0.0.1/tcp/0",),
            "redial_first": 0.1,
            "redial_longest": 1.0,
            "announce_every": 0.3,
            "repair_after": 20.0,  # a busy machine may need seconds to open a stream
            "exchange_every": 1.0,
            "guest": 1.0,
            # All nodes of a test share one event loop. A busy machine can delay it for longer than a ping may take.
            "ping_every": 1000.0,
            **options,
        }
        settings = NetworkSettings(**chosen)  # pyright: ignore[reportArgumentType] - each option is checked by its test
        return Network(settings, key_of(name), self.directory / f"{name}.json")

    async def run(self, network: Network) -> Network:
        scope, ended = trio.CancelScope(), trio.Event()

        async def run(task_status: trio.TaskStatus[None]) -> None:
            try:
                with scope:
                    await network.run(task_status=task_status)
            finally:
                ended.set()

        self._scopes[network.peer_id] = scope, ended
        await self.nursery.start(run)
        return network

    async def start(self, name: str, **options: object) -> Network:
        return await self.run(self.make(name, **options))

    async def stop(self, network: Network) -> None:
        scope, ended = self._scopes.pop(network.peer_id)
        scope.cancel()
        await ended.wait()

    async def pair(self, **options: object) -> tuple[Network, Network]:
        """Alice and bob, who knows her, with links in both directions."""
        alice = await self.start("alice", **options)
        bob = await self.start("bob", seeds=tuple(alice.addresses), **options)
        await linked(alice, bob)
        return alice, bob


@asynccontextmanager
async def fleet_in(directory: Path, patience: float = 3 * PATIENCE) -> AsyncGenerator[Fleet]:
    """A fleet for the length of a test. A test that hangs ends after `patience` seconds."""
    with trio.fail_after(patience), capture_logs() as log:
        async with trio.open_nursery() as nursery:
            yield Fleet(nursery, directory, log)
            nursery.cancel_scope.cancel()


async def until(true: Callable[[], object], patience: float = PATIENCE) -> None:
    """Wait for a state that no event announces."""
    with trio.fail_after(patience):
        while not true():  # noqa: ASYNC110
            await trio.sleep(0.02)


def hears(network: Network, other: Network) -> bool:
    """Whether `network` has `other` in pubsub and knows its subscription."""
    stack = network.stack
    if stack is None or other.peer_id not in stack.in_pubsub():
        return False
    return any(library_id(other.peer_id) in peers for peers in stack.pubsub.peer_topics.values())


async def linked(one: Network, other: Network) -> None:
    await until(lambda: hears(one, other) and hears(other, one))


async def collect(network: Network, count: int) -> list[bytes]:
    """The next `count` messages."""
    with trio.fail_after(PATIENCE):
        return [(await network.messages.receive())[1] for _ in range(count)]


async def reaches(sender: Network, receiver: Network) -> None:
    """Wait until a message that `sender` publishes arrives at `receiver`."""
    with trio.fail_after(PATIENCE):
        number = 0
        while True:
            number += 1
            await sender.publish(f"probe {sender.peer_id} {number}".encode())
            with trio.move_on_after(0.3):
                while True:
                    origin, _ = await receiver.messages.receive()
                    if origin == sender.peer_id:
                        return


class Stranger:
    """A libp2p host that is not one of our nodes, and misbehaves.

    It has no pubsub, so a node disconnects it after `repair_after` seconds.
    """

    def __init__(self, name: str, psk: str) -> None:
        self.peer_id = id_of(name)
        self.host: BasicHost = build_host(NetworkSettings(psk=psk), key_pair(key_of(name)))
        self.swarm: Swarm = swarm_of(self.host)
        self.swarm.set_resource_manager(None)

    async def connect(self, network: Network) -> INetConn:
        return await self.swarm.dial_addr(Multiaddr(address_of(network)), library_id(network.peer_id))


@asynccontextmanager
async def stranger(name: str = "mallory", psk: str = PSK) -> AsyncGenerator[Stranger]:
    one = Stranger(name, psk)
    async with running(one.host):
        yield one
