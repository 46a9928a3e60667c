"""A virtual network that can lose, duplicate, delay and reorder messages, and that can be cut."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

import trio

from node.cluster.network import Handler, NetworkError, PeerLink
from node.cluster.network.call import PROTOCOL as LIGHT
from node.store import StoreError
from tests.simulation.world import World

if TYPE_CHECKING:
    from tests.simulation.node import SimNode


@dataclass
class Weather:
    """Faults of the network. Delays are in seconds."""

    loss: float = 0.0
    double: float = 0.0
    fastest: float = 0.01
    slowest: float = 0.2


@dataclass
class Wires:
    """Delivers messages to the machine that has this name when they arrive, unless a cut separates both."""

    world: World
    nodes: dict[str, SimNode] = field(default_factory=dict[str, "SimNode"])  # by machine
    former: list[str] = field(default_factory=list[str])  # peer ids of machines that were replaced
    weather: Weather = field(default_factory=Weather)
    # side by name; messages pass only within a side
    sides: dict[str, int] = field(default_factory=dict[str, int])
    # (receiver, sender) pairs whose messages are dropped
    deaf: set[tuple[str, str]] = field(default_factory=set[tuple[str, str]])

    def connected(self, a: str, b: str) -> bool:
        """Whether messages of `a` reach `b`."""
        return self.sides.get(a, 0) == self.sides.get(b, 0) and (b, a) not in self.deaf

    def send(
        self, sender: str, receiver: str, deliver: Callable[[], None], *, stream: bool = False
    ) -> None:
        """Call `deliver` once, twice or never. Messages of a stream are never duplicated."""
        rough = self.weather.loss or self.weather.double
        for _ in range(self._copies(sender, receiver, stream) if rough else 1):
            span = self.weather.slowest - self.weather.fastest
            delay = self.weather.fastest + span * self.world.draw("delay").randrange(8) / 8
            self.world.after(delay, lambda: self._arrive(sender, receiver, deliver))

    def _copies(self, sender: str, receiver: str, stream: bool) -> int:
        draw = self.world.draw(f"network {sender} {receiver}")
        copies = 1 + (not stream and draw.random() < self.weather.double)
        return sum(draw.random() >= self.weather.loss for _ in range(copies))

    def _arrive(self, sender: str, receiver: str, deliver: Callable[[], None]) -> None:
        if self.connected(sender, receiver):
            deliver()


class VirtualNetwork:
    """The network of one process, with the interface of `node.cluster.network.Network`."""

    def __init__(self, wires: Wires, node: SimNode) -> None:
        self.addresses: list[str] = []
        self.node = node
        self._wires = wires
        self._process = node.process
        self._inbox, self.messages = trio.open_memory_channel[tuple[str, bytes]](1024)
        self._handlers: dict[str, Handler] = {}

    @property
    def others(self) -> list[str]:
        """A machine has its neighbours as seeds."""
        return list(self.node.neighbours)

    def accept(self, *_rules: object) -> None: ...

    def set_absent(self, _peers: object) -> None: ...

    def handle(self, protocol: str, handler: Handler) -> None:
        self._handlers[protocol] = handler

    def handle_light(self, handler: Handler) -> None:
        self._handlers[LIGHT] = handler

    def hurry(self) -> None: ...

    async def run(self, *, task_status: trio.TaskStatus[None]) -> None:
        task_status.started()

    def peers(self) -> list[PeerLink]:
        """The neighbours that can be reached in both directions."""
        here, wires = self.node.place, self._wires
        return [
            PeerLink(wires.nodes[there].name, "", "out", 0.0)
            for there in self.node.neighbours
            if wires.nodes[there].process.ready
            and wires.connected(here, there)
            and wires.connected(there, here)
        ]

    def round_trip(self, _peer: str) -> float:
        return self._wires.weather.fastest + self._wires.weather.slowest

    async def disconnect(self, _peer: str) -> None: ...

    async def flush(self) -> None: ...

    async def publish(self, data: bytes) -> None:
        if self._process.alive:
            for there, node in self._wires.nodes.items():
                if node is not self.node:
                    hear = partial(node.hear, self.node.name, data)
                    self._wires.send(self.node.place, there, hear)
        await trio.lowlevel.checkpoint()

    def hear(self, peer: str, data: bytes) -> None:
        """A message of `peer` arrives."""
        with suppress(trio.WouldBlock):
            self._inbox.send_nowait((peer, data))

    async def request(self, peer: str, protocol: str, payload: bytes, deadline: float) -> bytes:
        here, nodes = self.node.place, self._wires.nodes
        there = next((each for each in self.node.neighbours if nodes[each].name == peer), None)
        if there is None:
            await trio.lowlevel.checkpoint()
            raise NetworkError("not connected")
        answers: list[bytes] = []
        answered = trio.Event()

        def receive(answer: bytes) -> None:
            answers.append(answer)
            answered.set()

        def arrive() -> None:
            other = nodes[there]
            if other.process.ready and other.name == peer:
                other.process.call(other.network.answer, self.node, protocol, payload, receive)

        if self._process.alive:
            self._wires.send(here, there, arrive, stream=True)
        with trio.move_on_after(deadline):
            await answered.wait()
        if not answers:
            raise NetworkError("no answer")
        return answers[0]

    async def answer(
        self, asker: SimNode, protocol: str, payload: bytes, receive: Callable[[bytes], None]
    ) -> None:
        with suppress(ValueError, StoreError):
            answer = await self._handlers[protocol](asker.name, payload)
            if self._process.alive:
                self._wires.send(self.node.place, asker.place, partial(receive, answer), stream=True)
