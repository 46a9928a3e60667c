"""The exit status of a command, and the files in which the command says what it has already reported.

`aggregator exec` needs these after every command, so this file does not import the rest of the library.
"""

import os

REPORTED = "AGGREGATOR_REPORTED"  # This variable names the file with the reported status.
SHOWN = "AGGREGATOR_SHOWN"  # This variable names the file with the reported exceptions (see `shown`).
FILE_BYTES = 4_096  # All processes of a command share that file, which is emptied beyond this size.
BY_SIGNAL = 128


def list_temporary_directories() -> list[str]:
    """Return the candidates, the best first. TMPDIR may come from another host, and /tmp may be read-only."""
    return [each for each in (os.environ.get("TMPDIR"), "/tmp", "/dev/shm") if each]  # noqa: S108


def take_status(path: str) -> int:
    """Remove the file of a program that has reported its failure. Returns the exit status that it expected, or 0."""
    try:
        with open(path, "rb") as file:
            status = file.read(9)
        os.unlink(path)
    except OSError:
        return 0
    # The file is empty if the disk was full.
    return int(status) if status.isdigit() else 1


def take_names(path: str) -> list[str]:
    """Remove the file with the names of the reported exceptions, and return these names."""
    try:
        with open(path, errors="replace") as file:
            names = file.read(2 * FILE_BYTES).split()
        os.unlink(path)
    except OSError:
        return []
    return names


def as_exit_status(status: int) -> int:
    """As in shells: 128 + the number of a signal."""
    return status if status >= 0 else BY_SIGNAL - status
