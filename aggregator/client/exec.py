"""Run a command as it would run alone, and report how it ended if it failed.

The command inherits standard input and all open descriptors. Its outputs go through this process (see `relay`).
As the main process of a systemd unit, this process has further duties (see `main_process`).
Most commands succeed, so the code that reports is imported only when there is something to report.
"""

from __future__ import annotations

import contextlib
import errno
import os
import signal
import subprocess
import sys
import time

from aggregator.client.cgroup import count_memory_kills
from aggregator.client.deployment.announcement import EXEC_VARIABLE
from aggregator.client.deployment.listener import DeploymentListener
from aggregator.client.exit_status import BY_SIGNAL, REPORTED, as_exit_status, take_status
from aggregator.client.relay import ERRORS, OUTPUT, Relay, write_all
from aggregator.client.shown import SHOWN, leave_out_shown, take_names

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from types import FrameType

    from aggregator.client.main_process import MainProcess

NOT_FOUND, NOT_RUNNABLE = 127, 126  # exit statuses, as in shells
UNIT_VARIABLES = ("INVOCATION_ID", "SYSTEMD_EXEC_PID", "LISTEN_PID", "WATCHDOG_PID")

# Somebody stopped the command, or nobody read its output.
STOPS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGPIPE)
LEFT_TO_COMMAND = (signal.SIGINT, signal.SIGQUIT)
PASSED_ON = (signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2)


def run(
    arguments: Sequence[str],
    *,
    service: str | None = None,
    severity: str | None = None,
    schedule: Mapping[str, str] | None = None,
    silence: str | None = None,
) -> int:
    """Run a command and return its exit status, or 128 + the number of the signal that ended it. For the main thread.

    A failure is reported with the last lines of standard error. The node finds stack traces in them. An exception means
    that the command was not started, but can still be run in another way.

    The main process of a systemd unit does not return after a signal: it ends by the same one.

    `schedule` has the options of a scheduled job (see `check_in`). Then the node hears of each run, however it ends.
    `silence` is a duration. If the command prints nothing for that long, a hang is reported.
    """
    name = arguments[0]
    relay = Relay()
    unit = _find_unit()
    problem = ""  # a reason that the command cannot give itself
    started = time.monotonic()
    kills = count_memory_kills()
    terminations: list[float] = []  # when SIGTERM came, in Unix seconds
    # A program that reports its own failure creates this file. Nobody can guess the name.
    reported = f"{os.environ.get('TMPDIR') or '/tmp'}/aggregator-{os.urandom(16).hex()}"  # noqa: S108
    # The service identifies a scheduled job, and links the job to its errors (see `issues.due.rare_jobs`).
    relay.listener = listener = DeploymentListener(learns_service=not service and not schedule)
    variables = {REPORTED: reported, SHOWN: f"{reported}-shown", EXEC_VARIABLE: listener.token}
    # So Python prints its frames at a segfault. An empty value turns that off.
    variables["PYTHONFAULTHANDLER"] = os.environ.get("PYTHONFAULTHANDLER", "1")
    if silence is not None:
        from aggregator.client.silence import watch_silence

        watch_silence(silence, arguments, service, relay, _print, listener.read_names)
        variables["PYTHONUNBUFFERED"] = "1"  # Otherwise Python holds back what it prints to a pipe.
    try:
        status = _run(arguments, relay, variables, unit, terminations)
    except OSError as error:
        if error.filename is None:  # no descriptor, process or memory left
            raise
        _print(f"{name}: {error.strerror}")
        problem = f"{os.path.basename(name)}: {_explain_start(name, error)}"
        status = NOT_FOUND if isinstance(error, FileNotFoundError) else NOT_RUNNABLE
    finally:
        listener.close()
    if relay.write_error:  # the command may believe that all was written
        problem = f"cannot write standard output: {relay.write_error}"
        _print(problem)
        status = 1 if status in (0, -signal.SIGPIPE) else status
    seconds = time.monotonic() - started
    exit_status = as_exit_status(status)
    # systemd would take SIGPIPE for a clean stop, and not restart the service.
    own_status = status if unit and status != -signal.SIGPIPE else exit_status
    is_reported = take_status(reported) == exit_status
    shown = take_names(variables[SHOWN])
    if exit_status == BY_SIGNAL + signal.SIGTERM:
        terminations.append(time.time())
    is_stopped = _was_stopped(status, unit)
    if status and (not is_stopped or (terminations and _may_be_slurm(relay))):
        try:
            if is_reported:
                from aggregator.client.reported import mark_reported

                mark_reported(own_status)  # another `aggregator exec` may have started this one
            else:
                from aggregator.client.job import Job, read_outputs, report_job
                from aggregator.client.slurm_job import find_end
                from aggregator.output.slurm import KILLS

                errors, output = relay.tails[ERRORS].lines(), relay.tails[OUTPUT].lines()
                failure = read_outputs(errors, output, relay.is_mixed)
                if problem:
                    failure = failure._replace(reason=problem, trace=None, logs=[*failure.logs, problem])
                job = Job(arguments, status, seconds, count_memory_kills() > kills, [*output, *errors])
                job = job._replace(learned=listener.read_names())
                end = find_end(job, failure, min(terminations, default=None))
                if end in KILLS:
                    report_job(job._replace(kill=end), failure, service, severity, own_status)
                elif not end and not is_stopped:
                    rest = leave_out_shown(failure, shown, status)
                    report_job(job, rest or failure, service, severity, own_status, is_counted=not rest)
        except Exception as error:  # the exit status matters more
            _print(f"could not report how {name} ended: {type(error).__name__}: {error}")
    if schedule:
        try:
            from aggregator.client.check_in import check_in

            if line := check_in(arguments, service, schedule, status, seconds):
                _print(line)
        except Exception as error:  # the exit status matters more
            _print(f"could not report that {name} ran: {type(error).__name__}: {error}")
    if own_status < 0:
        from aggregator.client.main_process import end_by_signal

        if api := sys.modules.get("aggregator.client.api"):
            api.uninstall()  # A signal skips `atexit`, so the report must be handed over now.
        end_by_signal(-own_status)
    return exit_status


def _find_unit() -> MainProcess | None:
    if not any(name in os.environ for name in UNIT_VARIABLES):
        return None
    from aggregator.client.main_process import MainProcess, is_main_process

    return MainProcess() if is_main_process() else None


def _was_stopped(status: int, unit: MainProcess | None) -> bool:
    """A command that handles a signal may exit with 128 + its number. Only systemd knows why it sent one."""
    number = as_exit_status(status) - BY_SIGNAL
    return -status in STOPS or number == signal.SIGINT or (unit is not None and number in unit.received)


def _may_be_slurm(relay: Relay) -> bool:
    """Slurm sends SIGTERM for a failure, too. This test spares other stops the time to load the parser."""
    lines = (line for tail in relay.tails.values() for line in tail.lines())
    marks = ("srun: ", "slurm", " CANCELLED AT ")
    return "SLURM_JOB_END_TIME" in os.environ or any(mark in line for line in lines for mark in marks)


def _explain_start(name: str, error: OSError) -> str:
    """Why a command cannot be started."""
    if not isinstance(error, FileNotFoundError):
        return error.strerror or "cannot be started"
    return (
        "the interpreter in its first line is missing" if os.path.exists(name) else "command not found"
    )


def _run(
    arguments: Sequence[str],
    relay: Relay,
    variables: dict[str, str],
    unit: MainProcess | None,
    terminations: list[float],
) -> int:
    running: list[subprocess.Popen[bytes]] = []
    early: list[int] = []

    def pass_on(number: int, _: FrameType | None) -> None:
        if number == signal.SIGTERM:
            terminations.append(time.time())
        if unit:
            unit.received.add(number)
        if unit or number in PASSED_ON:
            running[0].send_signal(number) if running else early.append(number)

    # Before the command starts, because a supervisor may stop both at once.
    for number in (*LEFT_TO_COMMAND, *PASSED_ON):
        if signal.getsignal(number) is not signal.SIG_IGN:  # an ignored signal stays ignored for both
            signal.signal(number, pass_on)
    process = _start(arguments, relay, variables, unit)
    running.append(process)
    for number in early:
        process.send_signal(number)
    with unit.represent(process) if unit else contextlib.nullcontext():
        try:
            relay.run(process)
        except Exception as error:  # the command runs on
            _print(f"lost the output of {arguments[0]}: {type(error).__name__}: {error}")
        return process.wait()


def _start(
    arguments: Sequence[str], relay: Relay, variables: dict[str, str], unit: MainProcess | None
) -> subprocess.Popen[bytes]:
    try:
        # This is the command that the user gave, and no shell reads it.
        return subprocess.Popen(  # noqa: S603
            arguments,
            stdout=relay.stdout,
            stderr=relay.stderr,
            bufsize=0,
            close_fds=False,
            env=None if unit else {**os.environ, **variables},
            preexec_fn=(lambda: unit.prepare_command(variables)) if unit else None,
        )
    except OSError as error:
        if error.errno != errno.ENOEXEC:
            raise
    import shutil

    # Like shells, run a script without `#!` as a shell script.
    script, *rest = arguments
    return _start(["/bin/sh", shutil.which(script) or script, *rest], relay, variables, unit)


def _print(message: str) -> None:
    with contextlib.suppress(OSError):
        write_all(ERRORS, f"aggregator exec: {message}\n".encode(errors="replace"))
