"""A consistent copy of the database, whether its node runs or not. The node keeps counting meanwhile."""

import io
import math
import shutil
import sqlite3
import tempfile
from contextlib import closing, suppress
from pathlib import Path
from typing import IO

from node.config import SetupError
from node.store.database import (
    FULL_BYTES,
    LOST,
    NAME,
    StoreError,
    Trouble,
    explain,
    measure,
    open_unchanged,
    why_not,
)
from node.store.store import read_value


def read_loss(path: Path) -> float:
    """Unix seconds: when the database before this one was found missing. 0: never. Infinite: it is missing now."""
    if not path.exists():
        return math.inf
    with suppress(sqlite3.Error), closing(open_unchanged(path)) as db:  # the copy names any damage
        return read_value(db, LOST) or 0.0
    return 0.0


class _RemovedFile(io.BufferedReader):
    """An open file whose directory is removed. NFS and FUSE allow that only after the file is closed."""

    def __init__(self, path: Path) -> None:
        self._directory = path.parent
        super().__init__(io.FileIO(path))

    def close(self) -> None:
        super().close()
        shutil.rmtree(self._directory, ignore_errors=True)


class Snapshot:
    """Create it as the owner of the database, because SQLite may add files beside it. Any user may then `copy`.

    Both raise `StoreError` or `SetupError`.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self._changed = path.stat().st_mtime_ns
        self._has_log = path.with_name(f"{path.name}-wal").exists()
        try:
            self._db = open_unchanged(path)
            self._bytes = measure(self._db)
        except sqlite3.Error as error:
            raise explain(error, path) from None

    def copy(self, folder: Path) -> IO[bytes]:
        """A checked copy without deleted rows. It takes room in `folder` until the caller closes it."""
        needed = 2 * self._bytes + FULL_BYTES  # the copy and the backup
        space = shutil.disk_usage(folder)  # Some FUSE file systems report no size.
        if space.total and space.free < needed:  # An attempt could fill the disk of the node.
            raise SetupError(
                f"{folder}: a backup needs {needed // 10**6 + 1:,} MB here: "
                "free some space, or name a file on another disk"
            )
        copy = Path(tempfile.mkdtemp(prefix=f"{NAME}.", suffix=".tmp", dir=folder)).absolute() / NAME
        try:
            self._write(copy)
            if error := why_not(copy):
                raise StoreError(error.trouble, self._path, error.detail)
            return _RemovedFile(copy)
        finally:
            shutil.rmtree(copy.parent, ignore_errors=True)  # Then a kill leaves no copy behind.

    def _write(self, copy: Path) -> None:
        try:
            self._db.execute("VACUUM INTO ?", (str(copy),))
        except sqlite3.Error as error:
            if (explained := explain(error, self._path)).trouble is Trouble.CORRUPT:
                raise explained from None
            raise SetupError(
                f"{copy.parents[1]}: cannot copy the database here ({error}): "
                "free some space, or name a file on another disk"
            ) from None
        finally:
            # Without a log, the connection takes no locks.
            if not self._has_log and self._path.stat().st_mtime_ns != self._changed:
                raise SetupError("the node started during the backup: run the command again")

    def close(self) -> None:
        self._db.close()
