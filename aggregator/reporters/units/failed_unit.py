"""Makes the record of a systemd unit that failed, from its result and the end of its journal.

The failure of a very short `ExecStartPre=` command may lack its reason.
"""

import os
import re
import signal
from collections.abc import Sequence
from typing import Any, NamedTuple

from aggregator.client.build import describe_command
from aggregator.client.client import Client
from aggregator.client.journal import Entry, name_service
from aggregator.client.shown import as_counted, leave_out_shown
from aggregator.output.structured import remove_locals
from aggregator.reporters.ending import BY_SIGNAL, choose_stack_trace, describe, name_job, name_program
from aggregator.reporters.job import prepare_trace, read_outputs
from aggregator.reporters.units.once import OnceReporter

RECENT_SECONDS = 300.0  # before the last line; a service may have survived older errors
SAME_SECONDS = (
    10.0  # before the last line, in which the same error from an SDK or `follow` is this failure
)

_STEP = re.compile(r"^(?:\S{1,256} )?Failed at step EXEC spawning ")
# Results for which the output does not say why.
_RESULTS = {
    "timeout": ("timed out", "systemd stopped it"),
    "watchdog": ("hung", "it did not answer the watchdog of systemd"),
    "oom-kill": ("ran out of memory", "it was killed (SIGKILL)"),
    "resources": ("could not start", "systemd could not prepare its files or resources"),
    "protocol": ("could not start", "it did not tell systemd that it was ready"),
}


class Ending(NamedTuple):
    unit: str
    result: str  # as systemd calls it, such as `exit-code`
    status: int  # negative: the signal that ended it


def report_unit(
    client: Client | OnceReporter, ending: Ending, entries: Sequence[Entry], command: Sequence[str] = ()
) -> bool:
    """`entries`: the end of the journal of this run. `command` names the error, if the unit's name is generated.

    Returns False if the program has reported the failure itself.
    """
    status = ending.status
    if any(entry.reported == str(status) for entry in entries):
        return False
    last = entries[-1].time if entries else 0
    recent = [entry for entry in entries if entry.time >= last - RECENT_SECONDS and not entry.reported]
    failure = read_outputs(
        [_STEP.sub("cannot start ", line) for entry in recent for line in entry.lines]
    )
    shown = {name for entry in entries for name in entry.reported.split()}
    rest = failure if ending.result in _RESULTS else leave_out_shown(failure, shown, status)
    failure = rest or failure
    name = service = name_service(ending.unit)
    if command:
        name = name_program(command) or name_job(command) or os.path.basename(command[0])
        service = name.removesuffix(".py")
    was_killed = signal.SIGKILL in (-status, status - BY_SIGNAL)
    if ending.result in _RESULTS:
        how, message = _RESULTS[ending.result]
        kind, trace, is_critical = f"{name} {how}", (), ending.result == "oom-kill"
    elif status:
        kind, message = describe(name, status, failure.logs, reason=failure.reason)
        trace = () if was_killed else choose_stack_trace([name], failure)
        is_critical = status < 0 or was_killed or failure.is_abort
    else:  # for example, a command of ExecStartPre= failed
        kind, message = f"{name} failed", failure.reason or f"its result is {ending.result}"
        trace, is_critical = choose_stack_trace([name], failure), False
    settings = client.settings
    options: dict[str, Any] = (
        {"unless_since": last - SAME_SECONDS if trace else None} if rest else as_counted(last)
    )
    client.report(
        message,
        kind,
        service=service,
        severity="critical" if is_critical else None,
        context={
            **describe_command(command or ["systemctl", "start", ending.unit]),
            "unit": ending.unit,
            "result": ending.result,
            "exit_status": status,
        },
        stack_trace=prepare_trace(trace) if settings.stack_trace else (),
        logs=[*map(remove_locals, failure.logs[-settings.log_lines :])] if settings.log_lines else (),
        ended=True,
        **options,
    )
    return rest is not None
