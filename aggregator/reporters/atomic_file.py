"""Replaces a file in one step, so that a crash leaves either the old content or the new content.

The node uses this module, too. The library has its own function in `client.spool`, because its files may be readable
by the node's account, and a program must not wait for the disk.
"""

import contextlib
import errno
import os
import re
from collections.abc import Generator
from io import BufferedWriter

type FilePath = str | os.PathLike[str]


@contextlib.contextmanager
def write_atomically(path: FilePath) -> Generator[BufferedWriter]:
    """Yield a new file with mode 0600, which replaces `path` if the block ends without an exception.

    Until then, the file has a name such as `node.key.5f3a9c0e1b7d2468.new`. Each call first deletes the unfinished
    files of its own `path`, because a killed process may have left one with private data. So if two processes replace
    the same file at once, the earlier one may fail. Raises `OSError`.
    """
    _delete_unfinished(path)
    unfinished = f"{path}.{os.urandom(8).hex()}.new"
    try:
        with open(unfinished, "xb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
            yield file
            file.flush()
            os.fsync(file.fileno())
        os.replace(unfinished, path)
    except BaseException:
        with contextlib.suppress(OSError):
            os.unlink(unfinished)
        raise


def _delete_unfinished(path: FilePath) -> None:
    directory, name = os.path.split(path)
    # The expression also matches the journal that SQLite creates beside an unfinished database.
    unfinished = re.compile(rf"{re.escape(name)}\.[0-9a-f]{{16}}\.new")
    with contextlib.suppress(OSError):  # A directory may allow new files, but no listing.
        for each in filter(unfinished.match, os.listdir(directory or ".")):
            os.unlink(os.path.join(directory, each))


def sync_directory(directory: FilePath) -> None:
    """Make the names in this directory outlast a loss of power. Raises `OSError`."""
    handle = os.open(directory, os.O_RDONLY)
    try:
        os.fsync(handle)
    except OSError as error:
        if error.errno not in (errno.EINVAL, errno.ENOTSUP):  # Some network file systems cannot do this.
            raise
    finally:
        os.close(handle)
