"""Reports the faults that the kernel logged in this boot before `follow --kernel` started for the first time.

Each report has the time of its journal entry, so the node ignores a fault that was cleared since then.
"""

import subprocess
import time

from aggregator.client import journal
from aggregator.client.client import Client
from aggregator.output.kernel import read_kernel
from aggregator.output.kernel_faults import DISK_FAULT, GPU_FAULT
from aggregator.reporters.follow.folding import FLUSH_SECONDS
from aggregator.reporters.follow.journal_tail import KERNEL, warn
from aggregator.reporters.foreign import ThisMachine

_MAX_MESSAGES = 100  # Beyond this many different messages, the oldest is dropped.


def report_boot_faults(client: Client, service: str, until: float) -> None:
    """Report the last occurrence of each message before `until`, in Unix seconds. Raises `OSError`."""
    # The clock may have been wrong during the boot, and the node ignores evidence from before the boot.
    earliest = time.time() - time.clock_gettime(time.CLOCK_BOOTTIME) + 1
    for message, entry in _read_faults(until).items():
        client.report(
            message,
            place=message,
            service=service,
            time=max(entry.time, earliest),
            logs=entry.lines if client.settings.log_lines else (),
            is_foreign=True,
        )
    client.worker.flush(FLUSH_SECONDS)


def _read_faults(until: float) -> dict[str, journal.Entry]:
    machine, faults = ThisMachine(), dict[str, journal.Entry]()
    with subprocess.Popen([*journal.COMMAND, "--boot", KERNEL], stdout=subprocess.PIPE) as process:  # noqa: S603
        for entry in map(journal.read_entry, process.stdout or ()):
            if not entry or entry.time >= until or machine.is_other_boot(entry.boot):
                continue
            if message := _find_fault(entry):
                faults.pop(message, None)
                faults[message] = entry
            if len(faults) > _MAX_MESSAGES:
                del faults[next(iter(faults))]
    if process.returncode:
        warn("journalctl failed, so earlier faults of this boot may be missing; see `journalctl -k`")
    return faults


def _find_fault(entry: journal.Entry) -> str:
    messages = (logged.message for line in entry.lines if (logged := read_kernel(line)))
    return next((each for each in messages if GPU_FAULT.match(each) or DISK_FAULT.match(each)), "")
