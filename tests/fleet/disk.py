"""A full disk: a small file system if this process may mount one, otherwise a limit on the size of files.

Both fail in the middle of a write, as a real disk does. SQLite sees different errors (ENOSPC and EFBIG).
"""

import os
import resource
import subprocess
from collections.abc import Generator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Protocol

SIZE = 4 * 1024 * 1024  # bytes of the small disk: enough for a database with its log, but soon full


class Disk(Protocol):
    """The operations of a test on its disk. `pid`: the process that is affected."""

    def fill(self, pid: int) -> None: ...
    def free(self, pid: int) -> None: ...


class Small:
    """A file system of `SIZE` bytes."""

    def __init__(self, path: Path) -> None:
        self._filler = path / "filler"

    def fill(self, pid: int = 0) -> None:
        handle = os.open(self._filler, os.O_WRONLY | os.O_CREAT, 0o600)
        os.lseek(handle, 0, os.SEEK_END)
        for size in (65536, 4096):
            with suppress(OSError):
                while True:
                    os.write(handle, b"\0" * size)
        os.close(handle)

    def free(self, pid: int = 0) -> None:
        self._filler.unlink()


class Limited:
    """A limit for one process: no file may become larger than the largest file in `path` is now.

    If there is a database, its log is the limit. So not even the smallest change finds room.
    """

    def __init__(self, path: Path) -> None:
        self._path = path

    def fill(self, pid: int) -> None:
        files = [*self._path.rglob("*.db-wal")] or [
            each for each in self._path.rglob("*") if each.is_file()
        ]
        largest = max((each.stat().st_size for each in files), default=0)
        resource.prlimit(pid, resource.RLIMIT_FSIZE, (largest, resource.RLIM_INFINITY))

    def free(self, pid: int) -> None:
        resource.prlimit(pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))


@contextmanager
def small_disk(path: Path, size: int = SIZE) -> Generator[Small | None]:
    """Mount a small disk at `path` and keep the files there. Yields None if this process may not mount."""
    path.mkdir(parents=True, exist_ok=True)
    there = {each.name: each.read_bytes() for each in path.iterdir()}
    command = ["mount", "-t", "tmpfs", "-o", f"size={size},mode=0700", "none", str(path)]
    if subprocess.run(command, capture_output=True, check=False).returncode:
        yield None
        return
    for name, data in there.items():
        (path / name).touch(0o600)
        (path / name).write_bytes(data)
    try:
        yield Small(path)
    finally:
        subprocess.run(["umount", "--lazy", str(path)], check=True)


@contextmanager
def disk_of(path: Path, size: int = SIZE) -> Generator[Disk]:
    """Return the small disk if there is one, otherwise the limit."""
    with small_disk(path, size) as small:
        yield small or Limited(path)
