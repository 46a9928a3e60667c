"""Moves the reports that a private node has not taken to the ordinary spool, and says what stays undelivered."""

import contextlib
import fcntl
import io
import os
import re
import socket
import stat
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import batched

from aggregator.base import limits
from aggregator.client.connection import choose_codec, encode_record
from aggregator.client.private_node.directory import SOCKET, SPOOL
from aggregator.client.settings import Settings, spool_directory
from aggregator.client.spool import RUN_SUFFIX, create_probe, is_taken, lock_file, replace_file
from aggregator.reporters.exec.relay import print_line
from aggregator.reporters.private_node.waiting import read_messages, spool_connections

TYPE_CHECKING = False
if TYPE_CHECKING:
    from aggregator.client.connection import Map

ERROR, CHECK_IN = "error", "check-in"
CHECK_SECONDS = 2.0  # Without a new client, `take_reports` is due at this interval.
SPOOL_NOTE = "A later job or a permanent node delivers what it finds in that directory"
KEPT_AT_ONCE = 128  # A file with this many records stays below the size that a node reads.
_SPOOL_FILE = re.compile(r"[0-9a-f]{32}\.(?:spool|check-in|taken)")


class Leftovers:
    """The environment must not name the private socket, because it decides which spool is the ordinary one."""

    def __init__(self, directory: str, listener: socket.socket) -> None:
        self.lost = Counter[str]()  # The keys are `ERROR` and `CHECK_IN`.
        self.reason = ""  # This says why reports are undelivered, unless an earlier line has said it.
        self.counted: dict[
            bytes, int
        ] = {}  # The node has counted the records of each session below this number.
        self._spooled = Counter[str]()
        self._directory, self._listener = directory, listener
        self._private_spool = os.path.join(directory, SPOOL)
        self._settings = Settings()
        self._probe = ""  # A node that reads the ordinary spool deletes this empty file.

    def take_reports(self) -> None:
        """Call this regularly while the node has not joined.

        Reports move on only if a node reads the ordinary spool. Otherwise they wait, because a join may yet succeed.
        """
        spool_connections(self._listener, self._private_spool)
        if self._probe and is_taken(self._probe):
            self._probe = ""
            self._move_files(is_final=False)
        if not self._probe and self.has_reports() and self._settings.on_absent != "drop":
            with contextlib.suppress(OSError):
                os.makedirs(spool := spool_directory(self._settings), mode=0o700, exist_ok=True)
                self._probe = create_probe(spool)

    def has_reports(self) -> bool:
        return bool(list_reports(self._private_spool))

    def has_undelivered(self) -> bool:
        return bool(self.lost.total() or self._spooled.total())

    def list_sessions(self) -> set[bytes]:
        """Return the sessions that have a file in the private spool. `finish` counts their reports."""
        return set(map(_read_session, list_reports(self._private_spool))) - {b""}

    def keep(self, records: Sequence[Map], check_ins: Sequence[Map]) -> None:
        """Save what the node has counted but not delivered. These reports must be part of `lost`."""
        codec, files = choose_codec(), dict[str, bytes]()
        for some in batched(records, KEPT_AT_ONCE, strict=False):
            session = os.urandom(limits.SESSION_BYTES)
            frames = (encode_record(codec, {**each, "seq": seq}) for seq, each in enumerate(some, 1))
            files[f"{session.hex()}.spool"] = codec.frame({"hello": 1, "session": session}) + b"".join(
                frames
            )
        for each in check_ins:
            files[f"{os.urandom(limits.SESSION_BYTES).hex()}.check-in"] = codec.frame({"check_in": each})
        for name, data in files.items():
            if self._save(name, data):
                self._spooled += (saved := _count_reports(data))
                self.lost -= saved

    def finish(self) -> None:
        """Move everything, and print one line if anything is undelivered."""
        os.unlink(os.path.join(self._directory, SOCKET))  # From now on, programs use the ordinary spool.
        with contextlib.suppress(OSError):
            os.unlink(self._probe)
        spool_connections(self._listener, self._private_spool)
        self._move_files(is_final=True)
        fates = {f"saved in {spool_directory(self._settings)}": self._spooled, "lost": self.lost}
        if parts := [_describe(counts, fate) for fate, counts in fates.items() if counts.total()]:
            reason = f": {self.reason}" if self.reason else ""
            note = f". {SPOOL_NOTE}" if self._spooled.total() else ""
            print_line("; ".join(parts) + reason + note)

    def _move_files(self, *, is_final: bool) -> None:
        # In this order, the earlier `.taken` file of a session comes before its `.spool` file.
        for name in sorted(list_reports(self._private_spool), reverse=True):
            if not name.startswith("."):
                with contextlib.suppress(FileNotFoundError):
                    self._move_file(name, is_final)

    def _move_file(self, name: str, is_final: bool) -> None:
        path = os.path.join(self._private_spool, name)
        with open(path, "r+b") as file:
            try:
                lock_file(file.fileno(), fcntl.LOCK_EX)
            except BlockingIOError:
                if not is_final:
                    return
                # Its writer outlives the job, and continues in the ordinary spool under the present name.
                name = name.replace(".spool", ".taken")
            os.unlink(path)
            data = file.read()
        if following := self.counted.get(_read_session(name)):
            data = _drop_counted(data, following)
        if data:  # An empty file is the probe of a program.
            (self._spooled if self._save(name, data) else self.lost).update(_count_reports(data))

    def _save(self, name: str, data: bytes) -> bool:
        if self._settings.on_absent == "drop":
            return False
        spool = spool_directory(self._settings)
        try:
            replace_file(spool, name, data)
        except OSError as error:
            self.reason = self.reason or f"cannot write to {spool} ({error.strerror})"
            return False
        return True


def list_reports(spool: str) -> list[str]:
    """An announcement is no report, so it neither delays the end of the job nor moves to the ordinary spool."""
    return [name for name in os.listdir(spool) if not name.endswith(RUN_SUFFIX)]


def find_earlier_reports(settings: Settings) -> Iterator[str]:
    """Yield the paths of this account's files in the ordinary spool, with each `.taken` file before its `.spool` file.

    Empty files are probes. They must stay, because a job does not go on reading the spool.
    """
    if settings.on_absent == "drop":  # The reports could not return to the spool.
        return
    spool, names = spool_directory(settings), list[str]()
    with contextlib.suppress(OSError):
        names = os.listdir(spool)
    for name in sorted(filter(_SPOOL_FILE.fullmatch, names), reverse=True):
        with contextlib.suppress(OSError):
            status = os.lstat(path := os.path.join(spool, name))
            if stat.S_ISREG(status.st_mode) and status.st_size and status.st_uid == os.geteuid():
                yield path


def _read_session(name: str) -> bytes:
    return bytes.fromhex(name.partition(".")[0]) if _SPOOL_FILE.fullmatch(name) else b""


def _drop_counted(data: bytes, following: int) -> bytes:
    """The next node does not know this node's sessions, so it would count these records again."""
    messages = read_messages(io.BufferedReader(io.BytesIO(data)))
    left = [(codec, each) for codec, each in messages if each.get("seq", following) >= following]
    return b"".join(codec.frame(each) for codec, each in left) if len(left) > 1 else b""


def _count_reports(data: bytes) -> Counter[str]:
    counts = Counter[str]()
    for _, message in read_messages(io.BufferedReader(io.BytesIO(data))):
        if "check_in" in message:
            counts[CHECK_IN] += 1
        elif "hello" not in message and not message.get("counted"):
            count = message.get("count")
            counts[ERROR] += count if isinstance(count, int) else 1
    return counts


def _describe(counts: Counter[str], fate: str) -> str:
    amounts = [f"{count:,} {kind}{'' if count == 1 else 's'}" for kind, count in counts.items() if count]
    was, is_ = ("was", "is") if counts.total() == 1 else ("were", "are")
    return f"{' and '.join(amounts)} {was} not delivered, and {is_} {fate}"
