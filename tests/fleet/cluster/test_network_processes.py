"""Networks in separate processes that a test stops and stalls."""

import signal
from pathlib import Path
from typing import Any

import pytest
import trio

from tests.fleet.network_process import each_reaches_the_other, processes

CONVERGENCE = 90.0  # seconds; much more than a busy machine needed

pytestmark = pytest.mark.slow


async def test_node_that_stalls_while_connected_returns(tmp_path: Path) -> None:
    stall = 14.0  # seconds
    async with processes(tmp_path, patience=6 * CONVERGENCE) as fleet:
        bob = await fleet.start("bob", seeds=[], stall_on_link=stall)
        alice = await fleet.start("alice", seeds=bob.addresses)
        await trio.sleep(stall)
        await each_reaches_the_other(alice, bob, CONVERGENCE)


async def test_peers_lose_a_frozen_node_and_find_it_again(tmp_path: Path) -> None:
    async with processes(tmp_path, patience=6 * CONVERGENCE) as fleet:
        options: dict[str, Any] = {"ping_every": 1.0, "ping_deadline": 2.0}
        alice = await fleet.start("alice", seeds=[], **options)
        bob = await fleet.start("bob", seeds=alice.addresses, **options)
        await each_reaches_the_other(alice, bob, CONVERGENCE)
        bob.signal(signal.SIGSTOP)
        await alice.wait_for(lambda: bob.peer_id not in alice.links(), CONVERGENCE)
        bob.signal(signal.SIGCONT)
        await each_reaches_the_other(alice, bob, CONVERGENCE)
