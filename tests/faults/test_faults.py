"""The short form of `make faults`: one round of mixed faults with the same checks."""

import subprocess
import sys

import pytest

from tests.fleet.harness import ROOT

PATIENCE = 900.0  # seconds, so that a broken run ends


@pytest.mark.long
def test_fleet_with_mixed_faults_files_each_bug_once_and_counts_exactly() -> None:
    """This test is expensive, because a whole fleet runs until it has noticed each fault."""
    command = [sys.executable, "-m", "tests.faults", "--faults", "short"]
    done = subprocess.run(
        command, cwd=ROOT, capture_output=True, text=True, timeout=PATIENCE, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert "round 1 of 1, 0 broken" in done.stdout
