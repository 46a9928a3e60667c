"""Replaces the files of a state directory, so that a kill loses nothing. The caller holds the directory's lock.

One rename of the directory would be atomic. But it may be a mount point, and it may hold a spool. So the files move
one by one, and the name of the folder for the old ones says how far that has come:

1. `unfinished-restore.out`: the old files are moving into it.
2. `unfinished-restore.in`: it has all of them, and the new files are moving into the state directory.
3. `before-restore-TIME`: done.

No node starts during the first two steps, and the next `restore` goes on from either.
"""

import shutil
import tempfile
import time
from contextlib import suppress
from pathlib import Path

from aggregator.cluster.invitation import NetworkKey
from aggregator.reporters.atomic_file import sync_directory
from node.backup.file import FILES
from node.cluster import fleet_file
from node.cluster.role import FLEET_FILES
from node.config.fleet import OFFER_FILE
from node.identity import MACHINE, UNFINISHED_RESTORE, IdentityError
from node.store import NAME
from node.store.eraser import BEFORE_RESTORE

UNPACKED = ".restore.new"
MOVING_OUT, MOVING_IN = f"{UNFINISHED_RESTORE}.out", f"{UNFINISHED_RESTORE}.in"
STATE = (
    *FILES,
    *FLEET_FILES,
    f"{NAME}-wal",
    f"{NAME}-shm",
    f"{NAME}-journal",
    MACHINE,
    OFFER_FILE,
    "changes",
)


def find_state(directory: Path) -> list[Path]:
    """The files that belong to the present identity and its data."""
    return sorted({path for pattern in STATE for path in directory.glob(pattern)})


def remove_unpacked(directory: Path) -> None:
    shutil.rmtree(directory / UNPACKED, ignore_errors=True)


def keep_network_keys(directory: Path) -> None:
    """Add the keys that this machine has learned since the backup. Without them, its fleet would lock it out."""
    restored = fleet_file.read(directory / UNPACKED / fleet_file.NAME)
    if restored is None:
        return
    known: list[NetworkKey] = []
    for folder in (directory, directory / MOVING_OUT, directory / MOVING_IN):
        with suppress(IdentityError):  # a damaged file may be the reason for this restore
            if present := fleet_file.read(folder / fleet_file.NAME):
                known += present.network_keys
    if genuine := [key for key in known if key.is_genuine(restored.id, restored.verify_key)]:
        fleet_file.save_keys(directory / UNPACKED, genuine)


def swap_files(directory: Path) -> None:
    """Set the state aside, and move the unpacked files in. Then call `finish_swap`."""
    if not (directory / MOVING_IN).exists():
        _move_out(directory)
    for name in FILES:  # an interrupted attempt may have used another backup
        (directory / name).unlink(missing_ok=True)
    for path in sorted((directory / UNPACKED).iterdir()):
        path.rename(directory / path.name)
    sync_directory(directory)


def _move_out(directory: Path) -> None:
    aside = directory / MOVING_OUT
    aside.mkdir(mode=0o700, exist_ok=True)
    sync_directory(directory)
    for path in find_state(directory):
        if not (aside / path.name).exists():  # after a kill, `aggregator web` may have made a new key
            path.rename(aside / path.name)
    sync_directory(aside)
    aside.rename(directory / MOVING_IN)
    sync_directory(directory)


def finish_swap(directory: Path, now: float) -> Path | None:
    """Let the node start again. Returns the folder with the earlier state, if there was any."""
    aside, kept = directory / MOVING_IN, None
    if any(aside.iterdir()):
        prefix = time.strftime(f"{BEFORE_RESTORE}-%Y-%m-%d-", time.gmtime(now))
        kept = aside.rename(tempfile.mkdtemp(prefix=prefix, dir=directory))
    else:
        aside.rmdir()
    sync_directory(directory)
    return kept
