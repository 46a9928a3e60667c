"""The CPU time of another process, in seconds."""

import time
from subprocess import Popen

from tests.fleet.harness import DaemonProcess

REST = 0.3  # seconds in which a process that has finished takes less than 1 % of a core


def cpu(process: DaemonProcess | Popen[bytes]) -> float:
    return time.clock_gettime(~process.pid << 3 | 2)  # the clock that `clock_getcpuclockid` returns


def cpu_at_rest(process: DaemonProcess | Popen[bytes]) -> float:
    """Waits until the process has finished its work."""
    while True:
        before = cpu(process)
        time.sleep(REST)
        if cpu(process) - before < REST / 100:
            return before
