"""Follows a part of the journal for `aggregator follow`, and resumes where an earlier run has stopped.

Each line of a stack trace is an entry of its own. A stop between two of them would count one error as two halves.
So the last entries wait until something new begins or the journal pauses. After a stop, the next run reads them.
"""

import os
import re
import subprocess
import sys
import textwrap
import zlib
from collections.abc import Sequence

from aggregator.client import journal
from aggregator.output.entries import read_head
from aggregator.output.lines import LINE_BYTES, LineSplitter
from aggregator.output.python import HEADERS, LINKS
from aggregator.reporters.cursor import Cursor, select_all_boots

KERNEL = "_TRANSPORT=kernel"  # `--dmesg` would leave out the lines before a reboot
RECENT = 1_000  # entries that are read without a cursor
QUIET = 0.2  # seconds without an entry, after which a new one begins something new
WAITING = 500  # entries; then they are passed on

_UNSAFE = re.compile(r"[^A-Za-z0-9@.\-]")


def warn(text: str) -> None:
    text = f"aggregator follow: {text}"
    if sys.stderr.isatty():
        text = textwrap.fill(text, 79, break_long_words=False, break_on_hyphens=False)
    print(text, file=sys.stderr)


def find_state_directory() -> str:
    state = os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")
    of_unit = os.environ.get("STATE_DIRECTORY", "").partition(":")[0]
    return of_unit or os.path.join(state, "error-aggregator")


def find_cursor(name: str, identity: Sequence[str]) -> Cursor:
    """Runs with the same `identity` share a position. `name` makes the file recognisable."""
    file = (
        f"follow-{_UNSAFE.sub('_', name)[:60]}-{zlib.crc32(ascii(list(identity)).encode()):08x}.cursor"
    )
    return Cursor(os.path.join(find_state_directory(), file))


class JournalTail:
    """One `journalctl` with the arguments `selection`. The caller must `close` it. Raises `OSError`."""

    def __init__(self, selection: Sequence[str], cursor: Cursor | None) -> None:
        self.can_resume = cursor is not None
        self._cursor = cursor
        self._splitter = LineSplitter(16 * LINE_BYTES)
        self._waiting: list[journal.Entry] = []
        if cursor and cursor.problem:
            warn(f"{cursor.problem}, so only new entries are read")
        self.save("")
        start = cursor.arguments() if cursor else [f"--lines={RECENT}", *select_all_boots()]
        self._is_seeking = any(each.startswith("--cursor") for each in start)
        command = [*journal.COMMAND, "--follow", *start, *selection]
        self._process = subprocess.Popen(command, stdout=subprocess.PIPE)  # noqa: S603

    def fileno(self) -> int:
        assert self._process.stdout
        return self._process.stdout.fileno()

    def feed(self, data: bytes) -> list[journal.Entry]:
        """The entries that need not wait. Without `data`, all of them."""
        waiting = self._waiting
        waiting += filter(self._is_new, filter(None, map(journal.read_entry, self._splitter.feed(data))))
        end = _find_last_beginning(waiting) if data else len(waiting)
        if len(waiting) - end > WAITING:
            end = len(waiting)
        self._waiting = waiting[end:]
        return waiting[:end]

    def save(self, position: str) -> None:
        if not self._cursor:
            return
        try:
            self._cursor.save(position)
            self.can_resume = True
        except OSError as error:
            if self.can_resume:
                warn(
                    f"cannot save the position in {self._cursor.path}: {error.strerror}. A restart will miss or "
                    "repeat entries. Set StateDirectory= in the unit, or XDG_STATE_HOME to a writable directory"
                )
            self.can_resume = False

    def wait(self) -> int:
        """The exit status, after the output has ended. Negative after a signal."""
        status = self._process.wait()
        if status > 0 and self._is_seeking and self._cursor:
            warn(f"journalctl failed. If it refuses the saved position, remove {self._cursor.path}")
        return status

    def close(self) -> None:
        with self._process:
            self._process.terminate()

    def _is_new(self, entry: journal.Entry) -> bool:
        is_new = not self._cursor or self._cursor.is_new(entry.position)
        if is_new and self._is_seeking:
            warn(
                "the journal no longer has the last entry that was read, so later ones may be missing too"
            )
        self._is_seeking = False
        return is_new


def _find_last_beginning(entries: Sequence[journal.Entry]) -> int:
    texts = ["".join(entry.lines[:1]) for entry in entries]
    for index in range(len(entries) - 1, 0, -1):
        text, above = texts[index], texts[index - 1]
        if entries[index].time - entries[index - 1].time > QUIET:
            return index
        if text in HEADERS and above and above not in LINKS and not read_head(above):
            return index
        if not text[:1].isspace() and (logged := read_head(text)) and not logged.continues:
            return index
    return 0
