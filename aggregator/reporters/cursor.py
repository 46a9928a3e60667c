"""A position in the journal of systemd, kept in a file, so that a reader resumes where it has stopped."""

import contextlib
import os
import re
import time

from aggregator.client.settings import MACHINE_ID
from aggregator.reporters.atomic_file import write_atomically

# A position further in the future is from a wrong clock, and would hide new entries.
AHEAD_SECONDS = 3_600.0

_CURSOR = re.compile(
    r"s=[0-9a-f]{32};i=[0-9a-f]{1,16};b=[0-9a-f]{32};m=[0-9a-f]{1,16};t=([0-9a-f]{1,16});x=[0-9a-f]{1,16}"
)
_TIME = re.compile(r"@([0-9]{1,11}\.[0-9]{6})")


class Cursor:
    """Run `journalctl` with `arguments()`, skip an entry unless `is_new`, and `save` it when it is handled.

    Without a usable file, the position is `since` (Unix seconds) or else the present. Call `save()` at the start to
    keep that position. `problem` says why a file was not usable.
    """

    def __init__(self, path: str, since: float | None = None) -> None:
        self.path = path
        self.problem = ""
        self._saved = self._load()
        self._position = self._saved or f"@{time.time() if since is None else since:.6f}"
        self._start = self._position

    @property
    def first_start(self) -> float | None:
        """The position in Unix seconds if no reader has ever saved a position, and otherwise None."""
        return None if self._saved or self.problem else _read_time(self._position)

    def _load(self) -> str:
        try:
            with open(self.path, encoding="ascii", errors="replace") as file:
                position = file.read(256).strip()
        except FileNotFoundError, NotADirectoryError:
            return ""
        except OSError as error:
            self.problem = f"cannot read {self.path}: {error.strerror}"
            return ""
        if (seconds := _read_time(position)) is None:
            self.problem = f"{self.path} is damaged"
        elif seconds > time.time() + AHEAD_SECONDS:
            self.problem = f"the position in {self.path} is in the future"
        return "" if self.problem else position

    def arguments(self) -> list[str]:
        """They select all entries from the position on, also those of earlier boots."""
        self._start = self._position
        # If the journal no longer has that entry, `--after-cursor` skips the next one.
        option = "--since" if self._start.startswith("@") else "--cursor"
        return ["--no-tail", *select_all_boots(), f"{option}={self._start}"]

    def is_new(self, position: str) -> bool:
        """False for the entry at which the reading resumes. `position` is its field `__CURSOR`."""
        # The first two parts change when journald moves an entry from /run to /var.
        return not position or position.split(";", 2)[-1] != self._start.split(";", 2)[-1]

    def save(self, position: str = "") -> None:
        """Move to the entry with this `__CURSOR`, and store the position if it has changed. Raises `OSError`."""
        self._position = position or self._position
        if self._position == self._saved:
            return
        os.makedirs(os.path.dirname(self.path) or ".", 0o700, exist_ok=True)
        with write_atomically(self.path) as file:
            file.write(f"{self._position}\n".encode("ascii", "replace"))
        self._saved = self._position


def select_all_boots() -> list[str]:
    """With `--follow`, systemd 252 ignores `--boot=all`. `--merge` works, but adds the journals of other machines."""
    with contextlib.suppress(OSError), open(MACHINE_ID, encoding="ascii", errors="replace") as file:
        if len(machine := file.read(64).strip()) == 32:
            return ["--merge", f"_MACHINE_ID={machine}"]
    return ["--merge"]


def _read_time(position: str) -> float | None:
    if found := _CURSOR.fullmatch(position):
        return int(found[1], 16) / 1e6
    return float(found[1]) if (found := _TIME.fullmatch(position)) else None
