"""A node that starts from a shell can open more files than the connections of one user take."""

import resource
from pathlib import Path

import pytest

from tests.fleet.harness import DaemonProcess


@pytest.mark.long
def test_node_raises_its_limit_of_open_files(tmp_path: Path) -> None:
    node = DaemonProcess(tmp_path)
    node.within = ("prlimit", "--nofile=1024:2048")
    with node:
        assert resource.prlimit(node.pid, resource.RLIMIT_NOFILE) == (2048, 2048)
