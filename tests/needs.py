"""Marks that skip a test on a machine that lacks what the test needs. CI allows no skipped test."""

import os
import shutil
import subprocess

import pytest


def _has_sandbox() -> bool:
    """Bubblewrap can be installed and still not work: Ubuntu 24.04 denies user namespaces to it by default."""
    command = [
        "bwrap",
        "--unshare-pid",
        "--unshare-net",
        "--ro-bind",
        "/",
        "/",
        "--proc",
        "/proc",
        "true",
    ]
    return bool(shutil.which("bwrap")) and subprocess.run(command, capture_output=True).returncode == 0


needs_sandbox = pytest.mark.skipif(
    not _has_sandbox(),
    reason="needs bubblewrap and user namespaces: see docs/reference/pull-requests.md#sandbox",
)
needs_loop_mount = pytest.mark.skipif(
    os.geteuid() != 0 or not os.path.exists("/dev/loop-control") or not shutil.which("mkfs.ext4"),
    reason="needs root, loop devices and mkfs.ext4",
)
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
