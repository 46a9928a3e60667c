"""Root uses the command line while the node is a service with its own user."""

import os
import subprocess
import sys
import tempfile
from collections.abc import Generator
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
SERVICE = 65534
# Import everything first: after the change of the user, the files of the interpreter may be unreadable.
ACT = """
import os, sys
from pathlib import Path
from node.cli.command import become_owner
directory = Path(sys.argv[1])
become_owner(directory)
(directory / "made").touch()
print(*os.getresuid(), *os.getresgid(), len(os.getgroups()))
"""


@pytest.fixture
def state() -> Generator[Path]:
    """A state directory that every user can reach."""
    if os.geteuid() != 0:
        pytest.skip("only root can become somebody else")
    with tempfile.TemporaryDirectory(prefix="owner.") as place:
        Path(place).chmod(0o755)
        (Path(place) / "state").mkdir(mode=0o700)
        yield Path(place) / "state"


def act(directory: Path) -> str:
    command = [sys.executable, "-c", ACT, str(directory)]
    return subprocess.run(command, cwd=ROOT, capture_output=True, check=True, text=True).stdout.strip()


@pytest.mark.long
def test_files_that_root_creates_for_the_service_belong_to_the_service(state: Path):
    os.chown(state, SERVICE, SERVICE)
    assert act(state) == " ".join([str(SERVICE)] * 6 + ["0"])
    assert (state / "made").stat().st_uid == SERVICE


@pytest.mark.long
def test_root_stays_root_in_its_own_directory(state: Path):
    assert act(state).startswith("0 0 0")
