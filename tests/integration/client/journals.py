"""A stand-in for the journal and the unit files of a machine."""

import json
import os

from aggregator.reporters.cursor import Cursor
from aggregator.reporters.units.choice import DROP_IN
from aggregator.reporters.units.runs import EXITED, FAILED, Manager
from aggregator.reporters.units.watcher import UnitWatcher
from node.cli.running import units

THEN = 1_700_000_000
# It selects by the value of the last match, and always begins with the first entry.
JOURNALCTL = f"""
case $* in *--follow*) value={FAILED} ;; *) for last; do value=${{last#*=}}; done ;; esac
grep "$value" "${{0%/*}}/journal"
"""


def position(number, seconds=THEN):
    return f"s={'a' * 32};i={number:x};b={'b' * 32};m={number:x};t={int(seconds * 1e6):x};x=1"


class Machine:
    def __init__(self, path):
        self.path, self.folder, self.lines = path, path / "systemd/user", []
        self.install("journalctl", JOURNALCTL)
        self.install("systemctl", "")

    def install(self, name, script):
        (self.path / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.path / name).chmod(0o755)

    def choose(self, name, text=units.ON_FAILURE, since=THEN - 1):
        path = self.folder / f"{name}.d" / DROP_IN
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        os.utime(path, (since, since))
        return path

    def log(self, run, message, **fields):
        entry = {
            "__CURSOR": position(len(self.lines)),
            "__REALTIME_TIMESTAMP": f"{THEN}000000",
            "_PID": "1",
            "_COMM": "systemd",
            "INVOCATION_ID": f"{run:032x}",
            "MESSAGE": message,
        }
        self.lines.append(json.dumps(entry | fields) + "\n")
        (self.path / "journal").write_text("".join(self.lines))

    def crash(self, run, unit="mill.service", process="Main", **fields):
        self.log(
            run,
            "cannot open the silo",
            _PID="7",
            _COMM="mill",
            _TRANSPORT="stdout",
            SYSLOG_IDENTIFIER="grind",
        )
        self.log(
            run, f"{process} process exited", MESSAGE_ID=EXITED, EXIT_CODE="exited", EXIT_STATUS="3"
        )
        self.log(run, "Failed", MESSAGE_ID=FAILED, UNIT=unit, UNIT_RESULT="exit-code", **fields)

    def cursor(self):
        return Cursor(str(self.path / "cursor"), since=THEN)

    def watch(self, user=False):
        UnitWatcher(Manager(user), self.folder, self.cursor()).follow()
