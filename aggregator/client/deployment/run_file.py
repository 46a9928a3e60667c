"""A program announces that it runs by holding a shared lock on a small file in the spool.

The kernel releases the lock with the last process, however that process ends. So the program needs no thread, and the
node may start or restart at any time. The processes of an account share a file if they have the same names.

The file is `UID-HASH.run`. It contains the boot id, service, environment and release, each followed by NUL. A process
that finds the file unlocked sets its modification time, which is the start of the run.

A memory mapping keeps the lock, because daemons close all descriptors, and forked children inherit the mapping. On an
overlay file system, as in a container, it refers to the file in the layer below and keeps no lock. There, a descriptor
stays open, so a daemon in a container without a volume must call `install()` after it has closed all descriptors.
"""

import contextlib
import fcntl
import mmap
import os
import struct
import time
from binascii import crc32
from io import FileIO
from itertools import islice

from aggregator.base import limits
from aggregator.client.deployment.announcement import as_text
from aggregator.client.settings import BLANKS, Settings, spool_directory
from aggregator.client.spool import RUN_SUFFIX, let_node_read, lock_file
from aggregator.redact import redact_text
from aggregator.redact.assignments import may_name_secret
from aggregator.redact.shapes import find_shapes, hide_shapes

BOOT_ID = "/proc/sys/kernel/random/boot_id"
KEPT_FILES = 128  # An account with more files removes old ones, in case no node does.
_DAY = 86_400
READ_FLAGS = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK
_WRITE_FLAGS = os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_NONBLOCK
_FLOCK = struct.Struct("hhqqi4x")  # `struct flock` has the kind of lock, whence, start, length and pid.
_WITHOUT_JOINERS = str.maketrans("", "", "-_.")


class RunLock:
    """Holds at most one announcement. Its methods raise nothing."""

    def __init__(self) -> None:
        self._holds: dict[str, _Hold] = {}  # The key is the path of the file.

    def announce(self, settings: Settings) -> None:
        """Replace the announcement. If the names are the same, the run continues."""
        path = ""
        with contextlib.suppress(Exception):  # A setting may be any object.
            if settings.on_absent != "drop":
                content = _describe_program(settings)
                name = f"{os.geteuid()}-{crc32(content):08x}{RUN_SUFFIX}"
                path = os.path.abspath(os.path.join(spool_directory(settings), name))
                if path not in self._holds or self._holds[path].is_lost():
                    self._holds[path] = _hold_file(path, content)
                    _remove_old_files(os.path.dirname(path))
        for former in self._holds.keys() - {path}:
            self._release_file(former)
            remove_unless_locked(former)  # The program has only corrected its names, and has not ended.

    def release(self) -> None:
        for path in list(self._holds):
            self._release_file(path)

    def _release_file(self, path: str) -> None:
        if hold := self._holds.pop(path, None):  # Another thread may have been faster.
            hold.release()


class _Mapping:
    """Keeps a file locked through a memory mapping. The caller may close `fd`. Raises `OSError`."""

    def __init__(self, fd: int) -> None:
        self._mapping = mmap.mmap(fd, 1, mmap.MAP_PRIVATE, mmap.PROT_READ, trackfd=False)

    def is_lost(self) -> bool:
        return False

    def release(self) -> None:
        self._mapping.close()


class _Descriptor:
    """Keeps a file locked through a copy of `fd`, which the program may close and reuse. Raises `OSError`."""

    def __init__(self, fd: int, position: int) -> None:
        # Another file may get the same inode number once this one is deleted, so the position identifies it too.
        self._file, self._position = os.fstat(fd), os.lseek(fd, position, os.SEEK_SET)
        # The copy must not take the number of a standard stream that is closed.
        self._fd = fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, 3)

    def is_lost(self) -> bool:
        with contextlib.suppress(OSError):
            if os.path.samestat(os.fstat(self._fd), self._file):
                return os.lseek(self._fd, 0, os.SEEK_CUR) != self._position
        return True

    def release(self) -> None:
        if not self.is_lost():
            with contextlib.suppress(OSError):
                os.close(self._fd)


_Hold = _Mapping | _Descriptor


def read_boot() -> str:
    """Return an empty string if a sandbox hides the boot id, as systemd's `ProcSubset=pid` does."""
    with contextlib.suppress(OSError), open(BOOT_ID, "rb") as file:
        return file.read().decode().strip()
    return ""


def is_locked(fd: int) -> bool:
    """This takes no lock, so it never hinders a program that is starting."""
    return _has_lock(fd, start=0, length=0)  # This range is the whole file.


def _has_lock(fd: int, start: int, length: int) -> bool:
    found = fcntl.fcntl(fd, fcntl.F_OFD_GETLK, _FLOCK.pack(fcntl.F_WRLCK, 0, start, length, 0))
    return _FLOCK.unpack(found)[0] != fcntl.F_UNLCK


def remove_unless_locked(path: str) -> None:
    """A program may lock the file at any moment, so the file is renamed before the deciding check.

    If the program locks it before the rename, the file stays valid under its new name. Otherwise the program notices
    that the name has gone, and creates another file.
    """
    with contextlib.suppress(OSError):
        fd = os.open(path, READ_FLAGS)
        try:
            if is_locked(fd):
                return
            renamed = f"{path.rpartition('-')[0]}-{os.urandom(4).hex()}{RUN_SUFFIX}"
            os.rename(path, renamed)
            if os.path.samestat(os.fstat(fd), os.lstat(renamed)) and not is_locked(fd):
                os.unlink(renamed)
        finally:
            os.close(fd)


def _describe_program(settings: Settings) -> bytes:
    release = as_text(settings.release).strip(BLANKS)
    names = (str(settings.service), settings.environment, release)
    fields = [_redact_name(name[: limits.NAME_CHARS].replace("\0", "")) for name in names]
    return "\0".join([read_boot(), *fields, ""]).encode(errors="replace")


def _redact_name(name: str) -> str:
    """The first `redact_text` takes 3 ms, so a single word gets only the rules that can apply to it."""
    lowered = name.lower()
    is_word = name.isprintable() and not any(mark in name for mark in " '\"")
    may_assign = may_name_secret(lowered) and not name.translate(_WITHOUT_JOINERS).isalnum()
    if is_word and not may_assign and hide_shapes(name, find_shapes(lowered)) == name:
        return name
    return redact_text(name)


def _hold_file(path: str, content: bytes) -> _Hold:
    """Lock the file for as long as the process lives. Raises `OSError`."""
    _create_directory(os.path.dirname(path))
    # Each process locks a byte of its own, so that it can tell its lock from the locks of other processes.
    byte = int.from_bytes(os.urandom(4)) >> 1
    with _open_locked(path, content, byte) as file:
        mapping = _Mapping(file.fileno())
    if _is_byte_locked(path, byte):
        return mapping
    mapping.release()
    with _open_locked(path, content, byte) as file:
        return _Descriptor(file.fileno(), byte)


def _is_byte_locked(path: str, byte: int) -> bool:
    with contextlib.suppress(OSError), FileIO(os.open(path, READ_FLAGS)) as file:
        return _has_lock(file.fileno(), byte, length=1)
    return False


def _open_locked(path: str, content: bytes, byte: int) -> FileIO:
    try:
        return _try_open_locked(path, content, byte)
    except FileNotFoundError:  # See `remove_unless_locked`.
        return _try_open_locked(path, content, byte)


def _try_open_locked(path: str, content: bytes, byte: int) -> FileIO:
    fd = os.open(path, _WRITE_FLAGS, 0o600)
    try:
        status = os.fstat(fd)
        if status.st_uid != os.geteuid() or status.st_nlink > 1:
            raise PermissionError("another account has taken the name of the file")
        if not is_locked(fd):
            let_node_read(fd, os.path.dirname(path))
            os.pwrite(fd, content, 0)
            now = time.time()  # The clock of a file server may differ from this machine's.
            os.utime(fd, (now, now))
        fcntl.fcntl(fd, fcntl.F_OFD_SETLK, _FLOCK.pack(fcntl.F_RDLCK, 0, byte, 1, 0))
        lock_file(fd, fcntl.LOCK_SH)  # systemd-tmpfiles spares an old file only for this kind of lock.
        if not os.path.samestat(status, os.lstat(path)):
            raise FileNotFoundError("another file has replaced it")
        return FileIO(fd)
    except BaseException:
        os.close(fd)
        raise


def _create_directory(directory: str) -> None:
    """The parent of the spool may become the state directory of a node, so it must be private too."""
    if os.path.isdir(directory):
        return
    parent = os.path.dirname(directory)
    _create_directory(parent)
    if os.geteuid() == 0 and os.stat(parent).st_uid != 0:  # `sudo -E` keeps the HOME of its caller.
        raise PermissionError("the owner's node could not use a directory that belongs to root")
    os.makedirs(directory, mode=0o700, exist_ok=True)


def _remove_old_files(directory: str) -> None:
    """Each start adds at most one file, so removing a few is enough. Raises `OSError`."""
    prefix = f"{os.geteuid()}-"
    with os.scandir(directory) as entries:
        listed = list(islice(entries, 2 * KEPT_FILES))
    own = [each for each in listed if each.name.startswith(prefix) and each.name.endswith(RUN_SUFFIX)]
    if len(own) > KEPT_FILES:
        cutoff = time.time() - _DAY
        old = (each.path for each in own if each.stat(follow_symlinks=False).st_mtime < cutoff)
        for path in islice(old, 8):
            remove_unless_locked(path)
