"""The coding agent's environment, which takes about half a minute of CPU time to install from the fetched wheels."""

import fcntl
import os
from functools import partial

import pytest
import trio

from node.pulls.agent.setup import agent_toolbox
from node.sandbox.check import _build_toolbox
from node.sandbox.network.gateway import Gateway, Network
from node.sandbox.start import LIMITS
from node.sandbox.toolbox import open_toolbox
from tests.packages.registry import serve_registry


@pytest.fixture(scope="session")
def agent_cache(tmp_path_factory):
    """A directory for XDG_CACHE_HOME with the agent's toolbox. One worker builds it for all, as a node does."""
    base = tmp_path_factory.getbasetemp()
    cache = (base.parent if "PYTEST_XDIST_WORKER" in os.environ else base) / "agent-cache"
    cache.mkdir(exist_ok=True)
    with (cache / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        archive = trio.run(read_toolbox, cache)
        if not (cache / "toolbox").exists():
            (cache / "toolbox").write_bytes(archive)
    return cache


async def read_toolbox(cache):
    with serve_registry() as index:
        gateway = Gateway(Network(), index)
        build = partial(_build_toolbox, environment=index, gateway=gateway, limits=LIMITS)
        async with open_toolbox(agent_toolbox({"XDG_CACHE_HOME": str(cache)}), build) as archive:
            assert archive, "the agent could not be installed; the log has the reason"
            return archive.read()
