"""Tells `aggregator exec` and `aggregator units` that a failure is reported, so that they do not count it again.

They believe it. So a process says it only when a node, or a spool that a node reads, has the error.
"""

from __future__ import annotations

import contextlib
import os

from aggregator.client.capture import Answer

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

REPORTED = "AGGREGATOR_REPORTED"  # names a file that tells `aggregator exec` that the error is reported
BY_SIGNAL = 128


class FinalAnswer(Answer):
    """The answer to the error with which this process ends. `status` is negative for a signal."""

    def __init__(self, status: int) -> None:
        super().__init__()
        self.status = status
        self.is_lost = False  # refused or dropped

    def give(self, accepted: bool, known: Mapping[str, Any]) -> None:
        self.is_lost = not accepted
        super().give(accepted, known)


def mark_reported(status: int) -> None:
    """If `aggregator exec` or systemd started this program, say that its failure with this status is reported."""
    if (invocation := os.environ.get("INVOCATION_ID", "")).isalnum():
        with contextlib.suppress(OSError, ImportError):
            from aggregator.client.journal import note_reported

            note_reported(invocation, status)
    if path := os.environ.get(REPORTED):
        with contextlib.suppress(OSError):
            file = os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o600)
            os.write(file, str(as_exit_status(status)).encode())
            os.close(file)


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


def as_exit_status(status: int) -> int:
    """As in shells: 128 + the number of a signal."""
    return status if status >= 0 else BY_SIGNAL - status
