"""Reads which programs run on this machine. `aggregator/client/deployment/run_file.py` describes their files.

A file does not say when its program ended. So the node deletes it after having watched it stay unused for a day.
"""

import contextlib
import os
import re
import stat
from collections import defaultdict
from collections.abc import Iterable, Sequence
from functools import lru_cache
from itertools import chain, islice
from pathlib import Path

import trio

from aggregator.base import limits
from aggregator.base.times import DAY
from aggregator.client.deployment.run_file import READ_FLAGS, is_locked, read_boot, remove_unless_locked
from aggregator.counts.release_names import counted_release
from aggregator.counts.tally import counted_name
from aggregator.state.runs import Program
from node.clock import Clock
from node.identity import user_behind
from node.ingest.spool import SHARED

MOST_FILES = 1_024  # One look reads at most this many files.
MOST_ENTRIES = 50_000  # One look lists at most this many names of a directory.
FILE_BYTES = 4_096
FOREIGN_SECONDS = 30 * DAY  # A file that is invalid, or has another boot id, is deleted at this age.
NAME = re.compile(r"\d+-[0-9a-f]+\.run")


class RunFiles:
    def __init__(self, directories: Sequence[Path], clock: Clock, default_service: str = "") -> None:
        self._directories, self._clock, self._default_service = directories, clock, default_service
        self._boot = read_boot()
        self._started = clock.now()
        self._programs: dict[str, Program] = {}  # by the path of the file
        self._lock = trio.Lock()

    async def list_programs(self) -> list[Program]:
        """Look now. The list includes programs that have ended within a day. Raises nothing."""
        async with self._lock:
            self._programs = await trio.to_thread.run_sync(
                self._look, self._clock.now(), abandon_on_cancel=True
            )
            return _merge_programs(self._programs.values())

    def _look(self, now: float) -> dict[str, Program]:
        programs: dict[str, Program] = {}
        for path in self._choose_files():
            try:
                if program := self._read_file(path, now):
                    programs[path] = program
            except FileNotFoundError:
                continue
            except OSError:  # A passing failure must not end a run.
                if known := self._programs.get(path):
                    programs[path] = known
        for path, known in self._programs.items():
            # The fleet must learn that a run has ended, even if its file has gone.
            if path not in programs and known.last_seen > now - DAY and len(programs) < MOST_FILES:
                programs[path] = known._replace(is_running=False)
        return programs

    def _choose_files(self) -> list[str]:
        """Accounts take turns, so that none hides another. Running programs come first, and then the newest files."""
        by_account: dict[int, list[tuple[bool, float, str]]] = defaultdict(list)
        for path in chain.from_iterable(map(_list_files, self._directories)):
            with contextlib.suppress(OSError):
                status, known = os.lstat(path), self._programs.get(path)
                was_running = known is not None and known.is_running
                by_account[user_behind(status.st_uid)].append((was_running, status.st_mtime, path))
        turns = chain.from_iterable(
            enumerate(sorted(files, reverse=True)) for files in by_account.values()
        )
        return [path for _turn, (_, _, path) in sorted(turns)[:MOST_FILES]]

    def _read_file(self, path: str, now: float) -> Program | None:
        """Also delete the file if it has expired. Raises `OSError`."""
        fd = os.open(path, READ_FLAGS)
        try:
            # The lock is checked first, because a program sets the time before it locks.
            is_running = is_locked(fd)
            status = os.fstat(fd)
            content = os.read(fd, FILE_BYTES) if _has_one_author(status) else b""
        finally:
            os.close(fd)
        names, since = _read_names(content, self._boot, self._default_service), status.st_mtime
        if names is None or not 0 < since < now + DAY:
            if since < now - FOREIGN_SECONDS:
                remove_unless_locked(path)
            return None
        if is_running:
            return Program(*names, since, max(since, now), is_running=True)
        known = self._programs.get(path)
        last_seen = max(since, known.last_seen) if known else since
        if max(last_seen, self._started) < now - DAY:
            remove_unless_locked(path)
            return None
        return Program(*names, since, last_seen, is_running=False)


def _list_files(directory: Path) -> list[str]:
    with contextlib.suppress(OSError), os.scandir(directory) as entries:
        return [each.path for each in islice(entries, MOST_ENTRIES) if NAME.fullmatch(each.name)]
    return []


def _has_one_author(status: os.stat_result) -> bool:
    return stat.S_ISREG(status.st_mode) and status.st_nlink == 1 and not status.st_mode & SHARED


@lru_cache(maxsize=MOST_FILES)
def _read_names(content: bytes, own_boot: str, default_service: str) -> tuple[str, str, str] | None:
    """Return None if the file is invalid, or belongs to an earlier boot or to another machine in a shared HOME."""
    *fields, _unfinished = content.decode(errors="replace").split("\0")
    if len(fields) < 4:
        return None
    boot, service, environment, release = (each[: limits.NAME_CHARS] for each in fields[:4])
    if boot and own_boot and boot != own_boot:
        return None
    return counted_name(service or default_service), counted_name(environment), counted_release(release)


def _merge_programs(programs: Iterable[Program]) -> list[Program]:
    """Several accounts may run the same program. Their runs are one run if they overlap."""
    merged: dict[tuple[str, str, str], Program] = {}
    for program in sorted(programs, key=lambda each: each.since):
        names = program.service, program.environment, program.release
        earlier = merged.get(names)
        if earlier and (earlier.is_running or earlier.last_seen >= program.since):
            last_seen = max(earlier.last_seen, program.last_seen)
            is_running = earlier.is_running or program.is_running
            merged[names] = Program(*names, earlier.since, last_seen, is_running)
        else:
            merged[names] = program
    return list(merged.values())
