"""The records of one session on disk, while the node is away.

The process locks the file as long as it may write to it, and the node reads only files without a lock. The file gets
its name after it is locked, so the node never sees it unlocked. Records keep their numbers, so reading a file twice
counts nothing twice.

A running program must unlock its file to get its errors counted. Doing so at intervals would fill the directory during
an outage, and would strand the errors in a directory that no node reads. So the process first creates an empty file,
the probe, and keeps its own file until a node has deleted the probe.

On a network file system, the node may not see the lock, and may take the file at any moment. The node renames the file
before it checks for new records, and the process writes before it checks the name. So one of them notices the other.

There is no fsync: records survive the process, but not a crash of the machine.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import stat
from itertools import islice

from aggregator.base import limits
from aggregator.client.spares import is_same_file, lacks_descriptor

TYPE_CHECKING = False
if TYPE_CHECKING:
    from aggregator.client.connection import Codec, Map

FILE_BYTES = 16 * 1024 * 1024
END_BYTES = 48 * 1024 * 1024  # when the program ends, because its errors cannot wait in memory any more
DIRECTORY_FILES = 4_096  # of all processes of a user
DIRECTORY_BYTES = 512 * 1024 * 1024
FREE_BYTES, FREE_SHARE = 256 * 1024 * 1024, 0.02  # of a disk; the smaller one stays free
NODE_MAY_READ = 0o640
RUN_SUFFIX = ".run"  # Such a file holds no records (see `deployment.run_file`).
FLAGS = os.O_RDWR | os.O_APPEND | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC
NO_LOCKS = (errno.ENOLCK, errno.ENOSYS, errno.EOPNOTSUPP)  # The file system does not support `flock`.


class Spool:
    """The records `first` to `last` of a session. If there is no room, its methods raise `OSError`."""

    def __init__(self, directory: str, session: bytes, hello: bytes, first: int) -> None:
        self.first = first
        self._probe = ""  # The path is empty until the probe is created.
        self._pid = os.getpid()
        directory = os.path.realpath(directory)  # The program may change its working directory.
        os.makedirs(directory, mode=0o700, exist_ok=True)
        _check_room(directory)
        self.path = os.path.join(directory, f"{session.hex()}.spool")
        hidden = os.path.join(directory, f".{session.hex()}.new")
        self._fd = os.open(hidden, FLAGS, 0o600)
        self._ends = [0]  # where the hello and each record end
        try:
            lock_file(self._fd, fcntl.LOCK_EX)
            self._identity = os.fstat(self._fd)
            let_node_read(self._fd, directory)
            self._write(hello, FILE_BYTES)
            os.rename(hidden, self.path)
        except OSError:
            os.close(self._fd)
            os.unlink(hidden)
            raise
        self._ends = [len(hello)]

    @property
    def last(self) -> int:
        """The highest number in the file, or `first - 1` if it is empty."""
        return self.first + len(self._ends) - 2

    def is_open(self) -> bool:
        """A program that closes all descriptors may have given the number of this file to one of its own."""
        return is_same_file(self._fd, self._identity)

    def append(self, frame: bytes, is_ending: bool = False) -> None:
        """Add the record `last + 1`."""
        self._write(frame, END_BYTES if is_ending else FILE_BYTES)
        self._ends.append(self._ends[-1] + len(frame))

    def confirm(self, first: int) -> None:
        """Ensure that a node will find the records from `first` on. Otherwise forget them, and raise `OSError`."""
        try:
            self._send_to_server()
            if is_taken(self.path):
                raise OSError(errno.ESTALE, "a node has taken the spool file")
        except OSError:
            del self._ends[first - self.first + 1 :]
            os.ftruncate(self._fd, self._ends[-1])
            raise

    def _send_to_server(self) -> None:
        """NFS sends the data to its server when a descriptor is closed."""
        try:
            os.close(os.dup(self._fd))
        except OSError as error:
            if not lacks_descriptor(error):
                raise
            os.fdatasync(self._fd)  # It is slower, but needs no descriptor.

    def probe_for_reader(self) -> bool:
        """Return whether a node has read the directory since the first call."""
        if self._probe:
            return is_taken(self._probe)
        with contextlib.suppress(OSError):
            self._probe = create_probe(os.path.dirname(self.path))
        return False

    def read(self, number: int) -> bytes:
        """The frame of the record `number`."""
        index = number - self.first
        start, end = self._ends[index : index + 2]
        frame = os.pread(self._fd, end - start, start) if self.is_open() else b""
        if len(frame) != end - start:
            raise OSError(errno.EIO, "another process changed the spool file")
        return frame

    def remove(self) -> None:
        """Delete the file, because all records are settled. If that fails, the node reads it and counts nothing."""
        with contextlib.suppress(OSError):
            os.unlink(self.path)
        self.close()

    def close(self) -> None:
        """Leave the file to the node. In a forked child, the descriptor may be closed or belong to another file."""
        with contextlib.suppress(OSError):
            if self.is_open():
                os.close(self._fd)
        if self._probe and self._pid == os.getpid():
            with contextlib.suppress(OSError):
                os.unlink(self._probe)

    def _write(self, data: bytes, limit: int) -> None:
        """Write all of `data` or nothing, because half a record would end the file for the node."""
        end = self._ends[-1]
        if end + len(data) > limit:
            raise OSError(errno.EFBIG, "the spool is full")
        try:
            written = os.write(self._fd, data)
            if written != len(data):
                raise OSError(errno.ENOSPC, "the disk is full")
        except OSError:
            os.ftruncate(self._fd, end)
            raise


def lock_file(fd: int, kind: int) -> None:
    """Take a `flock` if the file system supports it. Raises `BlockingIOError` if another process holds the lock."""
    try:
        fcntl.flock(fd, kind | fcntl.LOCK_NB)
    except OSError as error:
        if error.errno not in NO_LOCKS:
            raise


def is_taken(path: str) -> bool:
    """Return whether a file has certainly been renamed or deleted, even by another host."""
    # Opening the directory makes NFS revalidate the names that it has cached.
    with contextlib.suppress(OSError):
        os.close(os.open(os.path.dirname(path), os.O_RDONLY | os.O_DIRECTORY))
    try:
        os.lstat(path)
    except OSError as error:
        return error.errno in (errno.ENOENT, errno.ESTALE)
    return False


def create_probe(directory: str) -> str:
    """Return the path of a new empty file, which a node deletes when it reads the directory. Raises `OSError`."""
    # The node deletes an empty check-in, and counts nothing.
    name = f"{os.urandom(16).hex()}.check-in"
    _publish_file(directory, name, b"")
    return os.path.join(directory, name)


def replace_file(directory: str, name: str, data: bytes) -> None:
    """Leave a small file to the node, in place of an earlier one with this name. Raises `OSError`."""
    os.makedirs(directory, mode=0o700, exist_ok=True)
    if not os.path.exists(os.path.join(directory, name)):
        _check_room(directory)
    _publish_file(directory, name, data)


def spool_record(directory: str, codec: Codec, record: Map) -> None:
    """Leave one record to the node, in a session of its own. Raises `OSError`."""
    session = os.urandom(limits.SESSION_BYTES)
    messages = ({"hello": 1, "session": session}, {**record, "seq": 1})
    replace_file(directory, f"{session.hex()}.spool", b"".join(map(codec.frame, messages)))


def _publish_file(directory: str, name: str, data: bytes) -> None:
    hidden = os.path.join(directory, f".{os.urandom(16).hex()}.new")
    fd = os.open(hidden, FLAGS, 0o600)
    try:
        with open(fd, "wb") as file:
            let_node_read(fd, directory)
            file.write(data)
        os.rename(hidden, os.path.join(directory, name))
    except OSError:
        os.unlink(hidden)
        raise


def let_node_read(fd: int, directory: str) -> None:
    """In the directory that all users share, the file has the group of the node's user, and only the node lists it."""
    shared = os.stat(directory)
    if (
        shared.st_mode & stat.S_ISGID
        and shared.st_uid != os.geteuid()
        and os.fstat(fd).st_gid == shared.st_gid
    ):
        os.fchmod(fd, NODE_MAY_READ)


def _check_room(directory: str) -> None:
    """Only the user's own files count, because anybody can fill the shared directory, also with hard links."""
    try:
        with os.scandir(directory) as entries:
            listed = islice(entries, 3 * DIRECTORY_FILES)
            files = [
                each.stat(follow_symlinks=False) for each in listed if not each.name.endswith(RUN_SUFFIX)
            ]
    except OSError:  # only root and the node may list the shared directory
        _check_disk(directory)
        return
    sizes = [file.st_size for file in files if file.st_uid == os.geteuid() and file.st_nlink == 1]
    probes = sizes.count(0)
    if len(sizes) - probes >= DIRECTORY_FILES or sum(sizes) >= DIRECTORY_BYTES:
        raise OSError(errno.ENOSPC, "the spool directory is full")


def _check_disk(directory: str) -> None:
    """A crash loop must not fill the disk, because the node needs it to count these errors."""
    disk = os.statvfs(directory)
    needed = min(FREE_BYTES, FREE_SHARE * disk.f_blocks * disk.f_frsize)
    if disk.f_bavail * disk.f_frsize < needed or disk.f_favail < FREE_SHARE * disk.f_files:
        raise OSError(errno.ENOSPC, "the disk of the spool is nearly full")
