"""Real nodes that believe to be in a large fleet."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pytest
import trio

from aggregator.cluster import budget, sync
from aggregator.cluster.messages import PageMessage, Presence, encode
from aggregator.cluster.replica import Validated
from aggregator.counts.page import read_body
from node.clock import SystemClock
from node.cluster.gossip import BATCH, Gossip
from tests.integration.meshes import Founders, MeshNode, node
from tests.integration.network_fleet import PATIENCE, until
from tests.unit.factories import name, seen
from tests.unit.people import NOW, key, member, page, replica


def count_from(origin: MeshNode, there: MeshNode) -> int:
    ledger = there.counting.ledger
    pages = filter(None, map(ledger.page, ledger.keys_of(origin.mesh.replica.peer)))
    return sum(tally.count for each in pages for tally in read_body(each.body))


@pytest.mark.long
async def test_repeat_waits_for_a_turn_but_a_new_error_and_a_stop_do_not(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(budget, "SMALL", -10_000)
    monkeypatch.setattr(budget, "LISTEN", 0)
    monkeypatch.setattr(sync, "IDLE_SLOWEST", 1)  # The test waits for a comparison that finds nothing.
    founders = Founders()
    async with (
        node(founders, tmp_path / "alice") as alice,
        node(founders, tmp_path / "bob", alice.address) as bob,
    ):
        for number in (1, 2):
            await alice.counting.count([seen(number)], {}, [])
            await until(lambda number=number: bob.counting.known(name(number)))
        await alice.counting.count([seen(1)], {}, [])
        counted = SystemClock().elapsed()
        await until(lambda: bob.mesh.sync.compared.get(alice.mesh.replica.peer, 0) > counted + 0.5)
        assert count_from(alice, bob) == 2
        await alice.mesh.leave(trio.current_time() + PATIENCE)
        await until(lambda: count_from(alice, bob) == 3)


async def test_pages_that_wait_together_share_a_commit(nursery: trio.Nursery) -> None:
    inbox, messages = trio.open_memory_channel[tuple[str, bytes]](100)
    inbox.send_nowait((key("bob").peer, b"garbage"))
    for number in range(BATCH + 4):
        inbox.send_nowait((key("bob").peer, encode(PageMessage([page("bob", number=number)]))))
    intake = AsyncMock()
    clock: Any = SimpleNamespace(now=lambda: NOW, elapsed=trio.current_time)
    presence = Presence(incarnation="a", at=NOW, version="1")
    network = AsyncMock(messages=messages, peers=lambda: ["bob"])
    gossip = Gossip(replica("alice", member("bob")), network, intake, clock, lambda: presence)
    nursery.start_soon(gossip.run)
    await until(lambda: gossip.received_pages == BATCH + 4)
    commits: list[Validated] = [call.args[0] for call in intake.commit.call_args_list]
    assert [len(each.pages) for each in commits if each.pages] == [BATCH - 1, 5]
    assert sum(len(each.refused) for each in commits) == 1
