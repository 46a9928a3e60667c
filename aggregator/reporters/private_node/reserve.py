"""Keeps disk space free for the errors of a job that fills its disk.

The node releases its reserve when a write first fails. A job that goes on writing takes that space too, so `exec` has a
second reserve, which it releases when the command has ended.
"""

import contextlib
import os
import shutil

RESERVE_BYTES = 1024 * 1024
# With less free space, a reserve would take the space that the node needs to start.
LEAST_FREE_BYTES = 4 * RESERVE_BYTES


class DiskReserve:
    """The file has no name, so its space is freed however this process ends. Without room, nothing is reserved."""

    def __init__(self, directory: str) -> None:
        self._fd: int | None = None
        path = os.path.join(directory, f"reserve-{os.getpid()}")
        try:
            if shutil.disk_usage(directory).free < LEAST_FREE_BYTES:
                return
            # The file is created and then unlinked, because not every file system supports `O_TMPFILE`.
            self._fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o600)
            os.unlink(path)
            os.posix_fallocate(self._fd, 0, RESERVE_BYTES)
        except OSError:
            self.release()

    def release(self) -> None:
        fd, self._fd = self._fd, None
        if fd is not None:
            with contextlib.suppress(OSError):
                os.close(fd)
