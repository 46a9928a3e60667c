"""A machine that runs a light node: the real ingest and the real sender. An address is the name of a machine."""

from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import trio

from node.cluster import NetworkError
from node.cluster.light.sender import LightSender, SenderStatus
from node.cluster.network.call import PROTOCOL
from node.config import Loaded
from node.config.live import LiveSettings
from node.context import Context
from node.ingest.batcher import Batcher
from node.store import StoreError
from node.store.counts import CountStore
from tests.simulation.membership import Identity
from tests.simulation.network import VirtualNetwork
from tests.simulation.node import EXPIRE, WINDOW, SimNode, VirtualStore

STOPPING = 10.0  # seconds for the last call


class SimWorker(SimNode):
    sender: LightSender
    last_status: SenderStatus | None = None  # after a clean stop

    @property
    def directory(self) -> Path:
        return Path(self.name)

    def stop(self) -> None:
        process = self.process

        async def leave() -> None:
            self.tell("leaves")
            await trio.sleep(1.0)  # for the records that are on their way
            self._sending.cancel()
            await self.sender.finish(self.world.now + STOPPING)
            if process.alive:
                self.last_status = self.sender.status()
            process.kill()

        process.call(leave)

    async def _start_services(self, nursery: trio.Nursery) -> None:
        assert self.wires
        self.disk.database.is_light = True
        self.network = VirtualNetwork(self.wires, self)
        store = VirtualStore(self)
        context = Context(LiveSettings(Loaded(self.config, None, {}), {}), store, self, self.name)
        counts = CountStore(store, self.name, WINDOW, self.config.bundle.lookback, self)
        await counts.load()
        file = self.world.fleet_files[self.directory]
        self.sender = LightSender(
            context, self.directory, Identity(self.name), file, counts, self._open_call
        )
        self._sending = await nursery.start(self._send)
        self.batcher = Batcher(store, counts, self, self.config.client, naming=self.sender.patterns)
        nursery.start_soon(self.batcher.run)
        nursery.start_soon(self._expire, counts)

    async def _send(self, task_status: trio.TaskStatus[trio.CancelScope]) -> None:
        async with trio.open_nursery() as nursery:
            await nursery.start(self.sender.run)
            task_status.started(nursery.cancel_scope)

    async def _expire(self, counts: CountStore) -> None:
        while True:
            await trio.sleep(EXPIRE)
            with suppress(StoreError):
                await self.sender.expire()
                await counts.expire(self.now(), self.config.retention)

    @asynccontextmanager
    async def _open_call(
        self, place: str, _psk: str, _key: bytes, seconds: float
    ) -> AsyncGenerator[VirtualCall]:
        assert self.wires
        node, wires = self.wires.nodes[place], self.wires
        is_open = wires.connected(place, self.place) and wires.connected(self.place, place)
        hangs = node.process.asleep or not is_open
        await trio.sleep(seconds if hangs else wires.weather.fastest)
        if hangs or not node.process.ready:
            raise NetworkError(f"cannot reach {place}")
        yield VirtualCall(self.network, node)


class VirtualCall:
    def __init__(self, network: VirtualNetwork, node: SimNode) -> None:
        self.peer = node.name
        self._network, self._process = network, node.process

    async def ask(self, request: bytes, deadline: float) -> bytes:
        answer = await self._network.request(self.peer, PROTOCOL, request, deadline)
        if not self._process.alive:
            raise NetworkError("the connection ended")
        return answer
