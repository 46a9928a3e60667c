"""Spare file descriptors, so that a program that has used up its own can still report.

The usual remedy is to close a spare just before opening a file. But a program that retries in a loop often takes the
free number first, and a leak never returns it. So each spare is an unconnected Unix socket, which can become the
connection to the node without ever being closed. Files do need a free number, so they never get the last spare while
the program runs.

A daemon may close all descriptors, and reuse their numbers. Each socket has an inode of its own, by which we recognise
a spare before we use or close it. There is no lock, because each change of the list is atomic.
"""

from __future__ import annotations

import _socket  # gevent and test suites replace the class in `socket`.
import contextlib
import errno
import linecache
import os
import sys

if sys.platform != "win32":  # There, the public calls load this module, and do nothing.
    import fcntl

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Generator

COUNT = 3  # The connection, the spool and a source file may be open at the same time.
# Lower numbers belong to the standard streams, to systemd's sockets and to a shell's redirections.
LOWEST_NUMBER = 10


class Spares:
    """The spare descriptors of this process. They close on `exec`. The methods raise no `OSError`."""

    def __init__(self) -> None:
        self._wanted = 0
        self._held: list[tuple[int, os.stat_result]] = []

    def reserve(self) -> None:
        self._wanted = COUNT
        self.refill()

    def release(self) -> None:
        self._wanted = 0
        while self._close_one():
            pass

    def refill(self) -> bool:
        """Replace the spares that were used, or that the program has closed. Return False if all are missing."""
        for spare in list(self._held):
            if not is_same_file(*spare):
                with contextlib.suppress(ValueError):  # Another thread may have been faster.
                    self._held.remove(spare)
        with contextlib.suppress(OSError):
            while len(self._held) < self._wanted:
                self.put(_open_spare())
        return bool(self._held) or not self._wanted

    def take(self) -> int | None:
        """Return an unconnected Unix socket that the caller then owns, or None if no spare is left."""
        with contextlib.suppress(IndexError):
            while True:
                fd, identity = self._held.pop()
                if is_same_file(fd, identity):
                    return fd
        return None

    def put(self, fd: int) -> None:
        """Keep an unconnected Unix socket as a spare."""
        with contextlib.suppress(OSError):
            self._held.append((fd, os.fstat(fd)))

    @contextlib.contextmanager
    def lend(self, is_ending: bool = False) -> Generator[None]:
        """Free a number for the block if none is free. `is_ending`: the program ends, so even the last spare may go."""
        is_lent = len(self._held) > (0 if is_ending else 1) and is_exhausted() and self._close_one()
        try:
            yield
        finally:
            if is_lent:
                self.refill()

    def _close_one(self) -> bool:
        if (fd := self.take()) is not None:
            with contextlib.suppress(OSError):
                os.close(fd)
        return fd is not None


SPARES = Spares()


def _open_spare() -> int:
    with contextlib.closing(_socket.socket(_socket.AF_UNIX)) as spare:
        try:
            return fcntl.fcntl(spare, fcntl.F_DUPFD_CLOEXEC, LOWEST_NUMBER)
        except OSError as error:
            if not lacks_descriptor(error):
                raise
            return spare.detach()  # The socket has taken the only free number.


def is_exhausted() -> bool:
    """Return whether this process can open no further file."""
    try:
        _socket.socket(_socket.AF_UNIX).close()
    except OSError as error:
        return lacks_descriptor(error)
    return False


def lacks_descriptor(error: OSError) -> bool:
    return error.errno in (errno.EMFILE, errno.ENFILE)


def is_same_file(fd: int, identity: os.stat_result) -> bool:
    """Return False if the program has closed this descriptor, even if its number is in use again."""
    try:
        return os.path.samestat(os.fstat(fd), identity)
    except OSError:
        return False


def read_source(file: str) -> list[str]:
    """Return the lines of a source file. The name of an error may depend on them, so they are worth a spare."""
    if (lines := linecache.getlines(file)) or not os.path.isfile(file):
        return lines
    with SPARES.lend():
        return linecache.getlines(file)
