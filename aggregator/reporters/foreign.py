"""Decides whether a log line was written on another machine, or before this machine last booted.

Such a line is counted like any other, but it is no evidence that this machine is faulty now. The id of a boot is
certain, and is the same within a container. A line without that id is judged by its host name and its time.
"""

import os
import re
import time
from collections.abc import Sequence
from datetime import datetime, timedelta
from functools import lru_cache

from aggregator.client.build import BOOT_ID, read_boot_id
from aggregator.client.settings import read_variable
from aggregator.output.wrappers import find_syslog_host

ROUNDING = 2.0  # seconds; many formats leave out the fraction of a second
PREFIX_CHARS = 300
NO_HOSTS = ("", "-", "localhost", "localhost.localdomain")

_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
_JOURNAL_FIELD = re.compile(r'"(_BOOT_ID|_HOSTNAME)" ?: ?"([\w.\-]{1,255}+)"')
# The kernel's lines are also read behind prefixes that are no known form of syslog.
_KERNEL_HOST = re.compile(r"(?:^| )(?!kern\.)(\w[\w.\-]{0,98}+) (?:kern\.\w{1,7} )?kernel: ")
_TIME = re.compile(
    r"(?:<\d{1,3}>(?:1 )?|kern {1,4}:\w{1,6} {0,4}: )?\[?(?:[A-Z][a-z]{2} )??"
    r"(?:(?P<iso>\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d)(?:[.,]\d{1,9})?(?P<zone>Z| UTC|[+\-]\d\d:?\d\d)?"
    rf"|(?P<month>{'|'.join(_MONTHS)}) {{1,2}}(?P<day>\d\d?) (?P<clock>\d\d:\d\d:\d\d)(?: (?P<year>\d{{4}})\])?"
    r"|(?P<unix>\d{10})\.\d{6} )"
)
# Ray adds the address only to the lines of a worker on another machine. kubectl names the pod.
_RELAY_PREFIX = re.compile(r"\([^()]{0,200}pid=\d{1,9}, ip=|^\[pod/")
_FAILED_TASK = re.compile(r"srun: error: ([\w.\-]{1,253}+): tasks? \d")
_REMOTE_COMMANDS = ("kubectl", "mpiexec", "mpirun", "pdsh", "ssh")


class ThisMachine:
    """`name`: a further name of this machine, because a container has a host name of its own."""

    def __init__(self, name: str = "") -> None:
        names = (os.uname().nodename, read_variable("AGGREGATOR_NODE_NAME"), name)
        self._names = [each.lower() for each in names if each]
        # The lines of a storm begin with the same time and host, so the last verdict is kept with that beginning.
        self._last_start, self._last_verdict = "", False
        self._boot = read_boot_id(BOOT_ID)

    def is_other_machine(self, host: str, boot: str = "") -> bool:
        """A container differs only in its host name, and this machine before a reboot only in its boot id."""
        if boot and not self.is_other_boot(boot):
            return False
        return not host or self._is_other_host(host)

    def is_other_boot(self, boot: str) -> bool:
        return bool(boot and self._boot) and boot != self._boot

    def is_foreign(self, line: str) -> bool:
        """`line`: as it stands in the log, with the prefix of syslog or as an entry of the journal in JSON."""
        if _RELAY_PREFIX.search(line, 0, PREFIX_CHARS):
            return True
        if self._last_start and line.startswith(self._last_start):
            return self._last_verdict
        fields: dict[str, str] = dict(_JOURNAL_FIELD.findall(line)) if line.startswith("{") else {}
        if self._boot and "_BOOT_ID" in fields:
            return self.is_other_boot(fields["_BOOT_ID"])
        host, unwrapped = find_syslog_host(line)
        if not host and " kernel: " in line and (found := _KERNEL_HOST.search(line)):
            host = found[1]
        written = _read_time(unwrapped, is_syslog=bool(host))
        is_old = written is not None and written < _find_boot_time() - ROUNDING
        verdict = is_old or self._is_other_host(host or fields.get("_HOSTNAME", ""))
        start, name, _ = line.partition(f" {host} ")
        if host and name:
            self._last_start, self._last_verdict = start + name, verdict
        return verdict

    def has_failed_elsewhere(self, command: str, lines: Sequence[str]) -> bool:
        """Whether a command may only have relayed the failure that its last `lines` show."""
        if os.path.basename(command) in _REMOTE_COMMANDS:
            return True
        hosts = (found[1] for found in map(_FAILED_TASK.match, lines) if found)
        return any(map(self._is_other_host, hosts)) or any(
            _RELAY_PREFIX.search(line, 0, PREFIX_CHARS) for line in lines
        )

    def _is_other_host(self, host: str) -> bool:
        """`gpu-7` is the same host as `gpu-7.example.org`, but `gpu-7.example.com` is not."""
        host = host.lower().removesuffix(".")
        return host not in NO_HOSTS and not any(
            f"{host}.".startswith(f"{name}.") or name.startswith(f"{host}.") for name in self._names
        )


def _find_boot_time() -> float:
    """In Unix seconds. It changes when the clock is set."""
    return time.time() - time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


def _read_time(line: str, is_syslog: bool) -> float | None:
    """The time at the beginning of a line, in Unix seconds. Syslog and dmesg use the local time zone."""
    found = _TIME.match(line)
    if not found:
        return None
    if found["unix"]:
        return float(found["unix"])
    if found["month"]:
        return _read_syslog_time(*found.group("year", "month", "day", "clock"))
    if found["zone"] or is_syslog:  # Other programs may log in any time zone.
        return _read_iso_time(found["iso"] + (found["zone"] or "").replace(" UTC", "Z"))
    return None


@lru_cache(maxsize=1)  # The lines of a storm have the same second.
def _read_syslog_time(year: str | None, month: str, day: str, clock: str) -> float | None:
    """A date without a year is the latest one that is not in the future."""
    date = f"{_MONTHS.index(month) + 1:02}-{day:0>2}"
    if not year:
        tomorrow = datetime.now() + timedelta(days=1)
        year = str(tomorrow.year - 1 if date > f"{tomorrow:%m-%d}" else tomorrow.year)
    return _read_iso_time(f"{year}-{date} {clock}")


@lru_cache(maxsize=1)
def _read_iso_time(text: str) -> float | None:
    try:
        return datetime.fromisoformat(text).timestamp()
    except ValueError, OverflowError:
        return None
