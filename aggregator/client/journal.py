"""Reads the journal of systemd through `journalctl`, and notes in it that a failure is reported."""

import json
import socket
from collections import namedtuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

SOCKET = "/run/systemd/journal/socket"
FIELDS = "MESSAGE,PRIORITY,_PID,_COMM,_SYSTEMD_UNIT,_SYSTEMD_USER_UNIT,AGGREGATOR_STATUS"
COMMAND = ("journalctl", "--no-pager", "--all", "--output=json", f"--output-fields={FIELDS}")
_ENTRY_FIELDS = "lines unit process time priority reported position boot"


class Entry(namedtuple("Entry", _ENTRY_FIELDS, defaults=("", ""))):  # pyright: ignore[reportUntypedNamedTuple]
    __slots__ = ()
    lines: list[str]
    unit: str
    process: str
    time: float  # Unix seconds
    priority: int  # as in syslog: 3 is an error, and less is worse
    reported: str  # the exit status, if `note_reported` wrote the entry
    position: str  # its cursor
    boot: str  # the id of the boot in which it was written


def read_entry(line: str | bytes) -> Entry | None:
    """One line that `COMMAND` printed. None if it is no entry, or one of systemd itself."""
    # The library only writes to the journal, so `install()` need not pay for this import.
    from aggregator.output.lines import LineSplitter

    try:
        fields: dict[str, Any] = json.loads(line)
        message = fields["MESSAGE"]
        # A message with colours or other control characters is a list of bytes.
        data = message.encode(errors="replace") if isinstance(message, str) else bytes(message)
        entry = Entry(
            LineSplitter().feed(data + b"\n"),
            str(fields.get("_SYSTEMD_USER_UNIT") or fields.get("_SYSTEMD_UNIT") or ""),
            str(fields.get("_PID")),
            int(fields.get("__REALTIME_TIMESTAMP", 0)) / 1e6,
            int(fields.get("PRIORITY", 6)),
            str(fields.get("AGGREGATOR_STATUS", "")),
            str(fields.get("__CURSOR", "")),
            str(fields.get("_BOOT_ID", "")),
        )
    except ValueError, TypeError, KeyError:
        return None
    return None if fields.get("_COMM") in ("systemd", "systemd-coredum") else entry


def name_service(unit: str) -> str:
    """`worker` for `worker.service`, and for each instance such as `worker@3.service`."""
    return unit.partition("@")[0].removesuffix(".service")


def note_reported(invocation: str, status: int | str) -> None:
    """Tell `aggregator units report` that this run of a unit has reported its failure. Raises `OSError`.

    `status` is an exit status, or the names of `shown`.
    """
    entry = (
        "MESSAGE=Reported the failure to the error aggregator\nPRIORITY=7\nSYSLOG_IDENTIFIER=aggregator\n"
        f"AGGREGATOR_INVOCATION={invocation}\nAGGREGATOR_STATUS={status}\n"
    )
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as journal:
        journal.sendto(entry.encode(), socket.MSG_DONTWAIT, SOCKET)
