"""A node that the fleet refuses logs the reason and the remedy."""

from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

import pytest
import trio
from structlog.testing import capture_logs

from tests.integration.meshes import Founders, node
from tests.integration.network_fleet import until


@pytest.mark.long
async def test_a_node_with_a_used_up_invitation_logs_the_reason_and_the_remedy(tmp_path: Path) -> None:
    founders = Founders(uses=1)
    with trio.fail_after(120), capture_logs() as logged:
        async with AsyncExitStack() as stack:
            alice = await stack.enter_async_context(node(founders, tmp_path / "alice"))
            bob = await stack.enter_async_context(
                node(founders, tmp_path / "bob", alice.address, asking=True)
            )

            def warnings() -> list[Any]:
                return [each for each in logged if each["event"] == "a fleet member refused this node"]

            await until(lambda: bool(warnings()))
            line = warnings()[0]  # the node may have asked again
            assert line["peer"] == alice.mesh.replica.peer
            assert "used up" in line["reason"]
            assert "aggregator invite" in line["remedy"]
            await until(lambda: alice.mesh.handshake.refused["USED_UP"] > 0)
            assert bob.mesh.replica.peer not in alice.mesh.neighbours()
