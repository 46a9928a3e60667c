"""Reads one failed run of a service from the journal, and reports it.

Any program can write an entry that looks like one of systemd. Only journald sets the fields that begin with `_`, so
those decide whether the manager wrote it.
"""

import json
import os
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Iterable, Sequence
from typing import Any

from aggregator.base import limits
from aggregator.client import journal
from aggregator.client.settings import Settings
from aggregator.reporters.units.failed_unit import Ending, report_unit
from aggregator.reporters.units.once import OnceReporter

Fields = dict[str, str]

FAILED = "d9b373ed55a64feb8242e02dbe79a49c"  # values of MESSAGE_ID
EXITED = "98e322203f7a4ed290d09fe03c09fe15"
JOURNAL = ("journalctl", "--no-pager", "--all", "--output=json")
ENTRIES = 3_000  # from the end of a run
SECONDS = 30.0  # for systemctl and journalctl
SETTLE_SECONDS = 3.0  # until the journal has the last lines, and `follow` has reported them

# By `systemd-run` in its versions, and by Podman for health checks.
_GENERATED = re.compile(
    r"(?:run-(?:u\d{1,20}|r[0-9a-f]{32}|p\d{1,20}-i\d{1,20})|[0-9a-f]{64}(?:-[0-9a-f]{1,16})?)\.service"
)
_STARTED = re.compile(r'^Start(?:ed|ing) (?:\S{1,256} - )?(?:\[systemd-run\] )?(?="?/)')
_INVOCATION = re.compile(r"[0-9a-f]{32}")


class Manager:
    """The systemd of the machine, or of this user."""

    def __init__(self, user: bool) -> None:
        self.user = user
        self.unit_field = "USER_UNIT" if user else "UNIT"
        self.run_field = "USER_INVOCATION_ID" if user else "INVOCATION_ID"
        self._proof = (
            {"_UID": str(os.getuid()), "_SYSTEMD_USER_UNIT": "init.scope"} if user else {"_PID": "1"}
        )
        self.matches = [f"{name}={value}" for name, value in self._proof.items()]

    def has_written(self, fields: Fields) -> bool:
        return self._proof.items() <= fields.items()

    def read_events(self, invocation: str) -> list[Fields]:
        """Its own entries about one run."""
        lines = _ask(*JOURNAL, f"--lines={ENTRIES}", *self.matches, f"{self.run_field}={invocation}")
        return list(filter(self.has_written, map(read_fields, lines)))

    def list_names(self, unit: str) -> list[str]:
        """The unit and its aliases."""
        scope = "--user" if self.user else "--system"
        lines = _ask("systemctl", scope, "show", "--value", "--property=Names", "--", unit)
        return [unit, *b" ".join(lines).decode(errors="replace").split()]


def read_fields(line: bytes) -> Fields:
    """The fields of an entry that are text. Empty if the line is no entry."""
    try:
        fields: dict[str, Any] = json.loads(line)
        return {name: value for name, value in fields.items() if isinstance(value, str)}
    except ValueError, AttributeError:
        return {}


def read_time(fields: Fields) -> float:
    return int(fields.get("__REALTIME_TIMESTAMP", 0)) / 1e6


def report_run(manager: Manager, ending: Ending, invocation: str) -> bool:
    """The run counts once, however often this is called. The journal completes and corrects `ending`.

    Returns False if the program has reported the failure itself. Raises `ConnectionError` if nothing took the record.
    """
    events = manager.read_events(invocation) if invocation else []
    output = _read_output(invocation) if invocation else []
    # When systemd refuses a further start, it logs a second failure for the last run.
    failure = next((each for each in events if each.get("MESSAGE_ID") == FAILED), Fields())
    exits = [each for each in events if each.get("MESSAGE_ID") == EXITED]
    main = [_read_status(each) for each in exits if "Main process" in each.get("MESSAGE", "")]
    ending = Ending(
        ending.unit, failure.get("UNIT_RESULT", ending.result), main[-1] if main else ending.status
    )
    entries = list(filter(None, map(journal.read_entry, output)))
    # A command of ExecStartPre= or the like may have reported, too.
    if not main and {str(_read_status(each)) for each in exits} & {each.reported for each in entries}:
        return False
    command = find_command(events, map(read_fields, output)) if _GENERATED.fullmatch(ending.unit) else ()
    is_known = _INVOCATION.fullmatch(invocation)
    session = bytes.fromhex(invocation) if is_known else os.urandom(limits.SESSION_BYTES)
    reporter = OnceReporter(Settings(), session, read_time(failure) or time.time())
    return report_unit(reporter, ending, entries, command)


def _read_status(fields: Fields) -> int:
    status = int(fields.get("EXIT_STATUS", 0))
    return status if fields.get("EXIT_CODE") == "exited" else -status


def find_command(events: Sequence[Fields], output: Iterable[Fields]) -> list[str]:
    """The command of a transient unit, which may be gone. By default, it is the unit's description."""
    for message in (each.get("MESSAGE", "") for each in events):
        if started := _STARTED.match(message):
            text = message[started.end() :].removesuffix("..." if "ing " in message[:9] else ".")
            try:
                return shlex.split(text)
            except ValueError:  # older versions do not quote
                return text.split()
    names = (each.get("SYSLOG_IDENTIFIER") for each in output if each.get("_TRANSPORT") == "stdout")
    return [next(filter(None, names), "systemd-run")]


def _read_output(invocation: str) -> list[bytes]:
    fields = ("_SYSTEMD_INVOCATION_ID", "INVOCATION_ID", "USER_INVOCATION_ID", "AGGREGATOR_INVOCATION")
    matches = " + ".join(f"{field}={invocation}" for field in fields).split()
    wanted = f"--output-fields={journal.FIELDS},SYSLOG_IDENTIFIER,_TRANSPORT"
    return _ask(*JOURNAL, wanted, f"--lines={ENTRIES}", *matches)


def _ask(*command: str) -> list[bytes]:
    """The lines that it prints. Without them, the failure is still reported."""
    try:
        return subprocess.run(command, stdout=subprocess.PIPE, timeout=SECONDS).stdout.splitlines()  # noqa: S603
    except (OSError, subprocess.TimeoutExpired) as error:
        sys.stderr.write(f"aggregator: cannot run {command[0]}: {error}\n")
        return []
