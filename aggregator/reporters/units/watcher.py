"""The program of `error-aggregator-units.service`: it reports each failed run of the enabled services.

Before version 254, systemd starts `OnFailure=` only when it stops restarting a service. But it logs each failed run.
The cursor moves after the report, and a repeated report does not count. So this process may be killed at any time.
"""

import contextlib
import os
import socket
import subprocess
import sys
import time
import traceback
from pathlib import Path

from aggregator.client import api
from aggregator.client.hosts.startup import load_library
from aggregator.reporters.cursor import Cursor
from aggregator.reporters.units.choice import find_enabled_since, find_unit_folder
from aggregator.reporters.units.failed_unit import Ending
from aggregator.reporters.units.runs import (
    FAILED,
    JOURNAL,
    SETTLE_SECONDS,
    Fields,
    Manager,
    read_fields,
    read_time,
    report_run,
)

RETRY_SECONDS = 30.0


class UnitWatcher:
    def __init__(self, manager: Manager, folder: Path, cursor: Cursor) -> None:
        self._manager = manager
        self._folder = folder
        self._cursor = cursor
        if cursor.problem:
            _log(f"{cursor.problem}, so only failures from now on are reported")
        self._save("")

    def follow(self) -> None:
        """Returns when journalctl ends. After an `OSError`, the next call tries the same failure again."""
        matches = (f"MESSAGE_ID={FAILED}", *self._manager.matches)
        command = (*JOURNAL, "--follow", *self._cursor.arguments(), *matches)
        with subprocess.Popen(command, stdout=subprocess.PIPE) as process:  # noqa: S603
            assert process.stdout
            try:
                for fields in map(read_fields, process.stdout):
                    position = fields.get("__CURSOR", "")
                    if self._cursor.is_new(position) and self._is_wanted(fields):
                        self._report(fields)
                    self._save(position)
            finally:
                process.kill()

    def _is_wanted(self, fields: Fields) -> bool:
        manager = self._manager
        unit = fields.get(manager.unit_field, "")
        if api.disabled():
            return False
        if not (
            manager.has_written(fields) and unit.endswith(".service") and manager.run_field in fields
        ):
            return False
        since = find_enabled_since(self._folder, manager.list_names(unit))
        # A file from the future was written under a wrong clock.
        return since is not None and not read_time(fields) < since <= time.time()

    def _report(self, fields: Fields) -> None:
        time.sleep(max(0.0, SETTLE_SECONDS - abs(time.time() - read_time(fields))))
        ending = Ending(fields[self._manager.unit_field], fields.get("UNIT_RESULT", ""), 0)
        try:
            report_run(self._manager, ending, fields[self._manager.run_field])
        except OSError:
            raise
        except Exception:  # one run must not block all later ones
            _log(f"cannot report the failure of {ending.unit}:\n{traceback.format_exc()}")

    def _save(self, position: str) -> None:
        try:
            self._cursor.save(position)
        except OSError as error:  # services fail on a full disk, so go on
            _log(f"cannot write {self._cursor.path}: {error.strerror}")


def main() -> None:
    load_library()  # An upgrade may replace our files before the first failure.
    user = "--user" in sys.argv
    cursor = Cursor(os.path.join(os.environ["STATE_DIRECTORY"], "cursor"))
    watcher = UnitWatcher(Manager(user), find_unit_folder(user, os.environ), cursor)
    _notify_ready()
    # With `--all`, an exit with an error would be one more failure to report.
    while True:
        try:
            watcher.follow()
            problem = "journalctl has ended"
        except OSError as error:
            problem = f"cannot report a failure: {error}"
        _log(f"{problem}; the next attempt is in {RETRY_SECONDS:.0f} s")
        time.sleep(RETRY_SECONDS)


def _notify_ready() -> None:
    """`units enable` waits for this, so the position is stored before the next failure."""
    address = os.environ.pop("NOTIFY_SOCKET", "")
    with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.sendto(b"READY=1", f"\0{address[1:]}" if address.startswith("@") else address)


def _log(message: str) -> None:
    sys.stderr.write(f"{message}\n")


if __name__ == "__main__":
    main()
