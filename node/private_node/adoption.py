"""A job that has reached its fleet takes over the files that earlier jobs have left in the ordinary spool."""

import contextlib
import fcntl
import os
from itertools import islice

from aggregator.client.settings import Settings
from aggregator.client.spool import lock_file, replace_file
from aggregator.reporters.private_node.leftovers import find_earlier_reports

# One job takes only what its node can count in a few seconds, and leaves the rest to the next job.
FILES = 256
BYTES = 16 * 1024 * 1024


def adopt_reports(private_spool: str) -> None:
    """Blocks. If the node does not count a file, that file returns to the ordinary spool when the job ends."""
    taken = 0
    for path in islice(find_earlier_reports(Settings()), FILES):
        if taken < BYTES:
            with contextlib.suppress(
                OSError
            ):  # A program still writes to the file, or another job was faster.
                taken += _adopt_file(path, private_spool)


def _adopt_file(path: str, private_spool: str) -> int:
    """Returns the size of the file. Of all jobs that start together, only one can rename the file."""
    directory, name = os.path.split(path)
    claimed = os.path.join(directory, f".{os.urandom(16).hex()}.new")
    with open(os.open(path, os.O_RDWR | os.O_NOFOLLOW), "rb") as file:
        lock_file(file.fileno(), fcntl.LOCK_EX)
        os.rename(path, claimed)
    try:
        # The file is opened again, because its name may have got a newer file since the lock was taken.
        with open(claimed, "rb") as file:
            replace_file(private_spool, name, data := file.read())
    except OSError:
        os.rename(claimed, path)
        raise
    os.unlink(claimed)
    return len(data)
