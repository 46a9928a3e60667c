"""Which links are closed, with a virtual clock and without the library."""

from itertools import pairwise
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import trio
import trio.testing

from node.cluster.network.addressbook import AddressBook
from node.cluster.network.links import LEAVING_SECONDS, Links
from node.cluster.network.overlay import TICK_SECONDS, Dialler, Overlay
from node.cluster.network.settings import NetworkSettings
from tests.integration.network_fleet import PSK, id_of

ALICE, BOB = id_of("alice"), id_of("bob")


class FakeConnection:
    is_closed = False

    def __init__(self, stack: FakeStack, peer_id: str) -> None:
        self.muxed_conn = SimpleNamespace(peer_id=peer_id)
        self._stack = stack

    def get_transport_addresses(self) -> list[str]:
        return []

    async def close(self) -> None:
        self._stack.cut(self)


class FakeStack:
    """Stack, swarm and pubsub in one. No peer ever gets into pubsub."""

    def __init__(self, *, comes_back: bool = False) -> None:
        self.swarm = self.pubsub = self.batching = self
        self.my_id = ALICE
        self.stream_opened_at = 0.0
        self.cuts: list[float] = []
        self._comes_back = comes_back
        self._connections: list[FakeConnection] = []

    def connect(self, peer_id: str) -> None:
        self._connections.append(FakeConnection(self, peer_id))

    def cut(self, connection: FakeConnection) -> None:
        self.cuts.append(trio.current_time())
        self._connections.remove(connection)
        if self._comes_back:
            self.connect(connection.muxed_conn.peer_id)

    def get_connections(self) -> list[FakeConnection]:
        return list(self._connections)

    def is_alive(self) -> bool:
        return True

    def in_pubsub(self) -> set[str]:
        return set()

    async def ensure_peer_stream(self, _peer: object, timeout: float) -> bool:
        return False

    def repeat_subscriptions(self) -> None: ...

    async def send_batches(self) -> None: ...


def overlay_of(stack: FakeStack, settings: NetworkSettings) -> tuple[Overlay, Links]:
    links = Links(ALICE, settings.max_links)
    links.swarm = cast("Any", stack)
    dialler = Dialler(settings, ALICE, AddressBook(Path("unused"), ALICE), links)
    return Overlay(settings, cast("Any", stack), dialler, links), links


async def test_strangers_with_an_old_invitation_displace_no_member(
    autojump_clock: trio.testing.MockClock,
) -> None:
    stack = FakeStack()
    settings = NetworkSettings(psk=PSK, max_links=3, repair_after=1000.0)
    overlay, links = overlay_of(stack, settings)
    links.set_rules(lambda _: True, lambda peer_id: peer_id == BOB)
    stack.connect(BOB)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(overlay.run)
        await trio.sleep(2 * settings.guest)
        for number in range(2 * settings.max_links):
            stack.connect(id_of(f"stranger {number}"))
        await trio.sleep(2 * settings.guest)
        nursery.cancel_scope.cancel()
    assert stack.cuts == []


async def test_guest_that_stops_keeps_its_link_for_a_while_and_takes_no_place(
    autojump_clock: trio.testing.MockClock,
) -> None:
    stack = FakeStack()
    overlay, links = overlay_of(stack, NetworkSettings(psk=PSK, max_links=1, repair_after=1000.0))
    stack.connect(id_of("carol"))
    stack.connect(BOB)
    assert links.why_refuse(id_of("dave")) == "full"
    links.keep_leaving(BOB)
    assert links.why_refuse(id_of("dave")) is None
    with trio.move_on_after(2 * LEAVING_SECONDS):
        await overlay.run()
    (cut,) = stack.cuts
    assert cut >= LEAVING_SECONDS


async def test_silent_peer_that_reconnects_gets_the_full_time_again(
    autojump_clock: trio.testing.MockClock,
) -> None:
    stack = FakeStack(comes_back=True)
    settings = NetworkSettings(psk=PSK, repair_after=10.0)
    overlay, _ = overlay_of(stack, settings)
    stack.connect(BOB)
    with trio.move_on_after(5 * settings.repair_after):
        await overlay.run()
    assert len(stack.cuts) >= 3
    assert all(
        later - earlier >= settings.repair_after - TICK_SECONDS
        for earlier, later in pairwise(stack.cuts)
    )
