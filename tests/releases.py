"""The source of earlier releases, for tests that run an old node or compare with its code."""

import shutil
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path

from tests import forked

ROOT = Path(__file__).parents[1]
# A commit never changes, so all tests and runs share its files and their bytecode. `make clean` removes them.
CACHE = Path(sys.prefix, "releases")
IMPORTS_ALL_OF_LIBP2P = "1705ea18"


def unpack_release(revision):
    """Returns a directory with the packages `aggregator` and `node` of this commit. Do not change its files."""
    commit = subprocess.check_output(["git", "rev-parse", revision], cwd=ROOT, text=True).strip()
    source = CACHE / commit
    if source.exists():
        return source
    CACHE.mkdir(exist_ok=True)
    unpacked = Path(tempfile.mkdtemp(dir=CACHE))
    unpacked.chmod(0o755)
    archive = subprocess.check_output(["git", "archive", commit, "aggregator", "node"], cwd=ROOT)
    subprocess.run(["tar", "x"], cwd=unpacked, input=archive, check=True)
    if commit.startswith(IMPORTS_ALL_OF_LIBP2P):
        # This environment lacks the dependencies of libp2p that a node does not use.
        (unpacked / "node/__init__.py").unlink()
        (unpacked / "node/__init__.py").symlink_to(ROOT / "node/cluster/slim_libp2p.py")
    try:
        unpacked.rename(source)
    except OSError:  # Another worker has unpacked the same commit in the meantime.
        shutil.rmtree(unpacked)
    return source


@contextmanager
def serve_release(revision):
    """Yields the directory of a release from 0.26.0 on, and the address of its fork server.

    The server costs as much as one start of a node, so it pays off from the second start on.
    """
    source = unpack_release(revision)
    environment = forked.ENVIRONMENT | {"PYTHONPATH": f"{source}:{ROOT}"}
    command = [sys.executable, "-m", "tests.release_server"]
    with forked.open_server(command, env=environment, cwd=source) as address:
        yield source, address
