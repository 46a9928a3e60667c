"""The shared state of one node is committed before it is visible."""

import os
from pathlib import Path

from aggregator.state import machine_name
from node.clock import SystemClock
from node.store import open_store
from node.store.state import open_state


async def test_a_node_publishes_the_name_of_its_machine_once(tmp_path: Path) -> None:
    for _ in range(2):
        async with open_store(tmp_path) as store:
            state = await open_state(store, "alice", SystemClock())
            await state.publish_machine_name()
            assert machine_name(state.shared, "alice") == os.uname().nodename
            assert [each.version for each in state.shared.decisions("machine")] == [1]
