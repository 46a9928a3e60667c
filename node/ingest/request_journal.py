"""Keeps the requests of the backlog in files, so that they survive a kill of the node.

The requests are not redacted yet, so they must reach neither a disk nor a directory that containers mount. Each request
is a private file on a tmpfs, from before its answer until its commit. The backlog's limit thus bounds the journal, too.
"""

import contextlib
import os
import secrets
import stat
from collections.abc import Sequence
from hashlib import blake2b
from pathlib import Path

import msgspec
import structlog

from aggregator.client.disks import is_in_memory
from node.config import Places

log = structlog.get_logger("ingest")

# The system's service needs a directory of its own, because systemd deletes its files in /dev/shm when it stops.
SERVICE_DIRECTORY = Path("/run/error-aggregator-journal")
SHARED_MEMORY = Path("/dev/shm")  # noqa: S108  # The names of the files are random.
CONTAINER_MARKS = ("/.dockerenv", "/run/.containerenv")


class SavedRequest(msgspec.Struct, frozen=True):
    """The requests of one account and one run of the node are numbered as a session."""

    session: bytes
    number: int
    user: int
    kind: str
    service: str
    encoding: str
    body: bytes


def find_directories(places: Places) -> list[Path]:
    """The directories that may hold the journal, the best one first."""
    candidates = [SERVICE_DIRECTORY, Path(f"/run/user/{os.geteuid()}")]
    # A container ends with its main process, and restarts with an empty /dev/shm.
    if os.getppid() > 1 or not any(map(os.path.exists, CONTAINER_MARKS)):
        candidates.append(SHARED_MEMORY)
    mounted = (places.ingest.parent, *places.spools)
    return [
        each
        for each in candidates
        if _is_protected(each) and is_in_memory(each) and not any(map(each.is_relative_to, mounted))
    ]


def _is_protected(directory: Path) -> bool:
    """Whether this account can create files there, which other accounts cannot replace."""
    if not os.access(directory, os.R_OK | os.W_OK | os.X_OK):
        return False
    found = directory.stat()
    is_shared = found.st_mode & (stat.S_IWGRP | stat.S_IWOTH) and not found.st_mode & stat.S_ISVTX
    return found.st_uid in (0, os.geteuid()) and not is_shared


class Journal:
    """Nodes share the directories, so each node names its files after its `peer` id and its `state` directory."""

    def __init__(self, directories: Sequence[Path], peer: str, state: Path) -> None:
        self._directories = directories
        name = blake2b(peer.encode() + bytes(state.resolve()), digest_size=8).hexdigest()
        self._prefix = f"error-aggregator-{name}-"

    def write(self, request: SavedRequest) -> str | None:
        """Returns the path of the new file, or None if no directory has room."""
        data = msgspec.msgpack.encode(request)
        for directory in self._directories:
            # Nobody can guess the name, and take it first.
            path = f"{directory}/{self._prefix}{secrets.token_hex(8)}"
            with contextlib.suppress(OSError):
                if _create(path, data):
                    return path
        return None

    def read(self) -> list[tuple[SavedRequest, str]]:
        """The requests that earlier runs have left, in their order, each with its path."""
        found: list[tuple[SavedRequest, str]] = []
        for path in (path for each in self._directories for path in each.glob(f"{self._prefix}*")):
            try:
                if _is_own_file(path.lstat()):
                    request = msgspec.msgpack.decode(path.read_bytes(), type=SavedRequest)
                    found.append((request, str(path)))
            except msgspec.DecodeError:  # The node was killed while it wrote, so it has not answered.
                remove(str(path))
            except OSError as error:
                log.warning("could not read the journal", place=str(path), reason=error.strerror)
        return sorted(found, key=lambda each: (each[0].session, each[0].number))


def _create(path: str, data: bytes) -> bool:
    """Returns whether all was written. With `tempfile` and `open`, this would take much longer. Raises `OSError`."""
    handle, written = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), 0
    try:
        written = os.write(handle, data)
    finally:
        os.close(handle)
        if written < len(data):
            remove(path)
    return written == len(data)


def _is_own_file(found: os.stat_result) -> bool:
    """Another account can put a file, a link or a pipe into /dev/shm under any name."""
    return stat.S_ISREG(found.st_mode) and found.st_uid == os.geteuid() and found.st_nlink == 1


def remove(path: str) -> None:
    with contextlib.suppress(OSError):  # A file that stays counts nothing when it is read again.
        os.unlink(path)
