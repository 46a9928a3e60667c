"""Run a command as it would run alone, and report how it ended if it failed.

The command inherits standard input and all open descriptors. Its outputs go through this process (see `relay`).
"""

from __future__ import annotations

import contextlib
import errno
import os
import signal
import subprocess
import time

from aggregator.client.client import REPORTED, mark_reported
from aggregator.client.relay import ERRORS, OUTPUT, Relay, write_all

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence
    from types import FrameType

NOT_FOUND, NOT_RUNNABLE, BY_SIGNAL = 127, 126, 128  # exit statuses, as in shells
CGROUP, CGROUPS = "/proc/self/cgroup", "/sys/fs/cgroup"

# Somebody stopped the command, or nobody read its output.
STOPS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGPIPE)
LEFT_TO_COMMAND = (signal.SIGINT, signal.SIGQUIT)
PASSED_ON = (signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2)


def run(arguments: Sequence[str], *, service: str | None = None, severity: str | None = None) -> int:
    """Run a command and return its exit status, or 128 + the number of the signal that ended it. For the main thread.

    A failure is reported with the last lines of standard error. The node finds stack traces in them. An exception means
    that the command was not started, but can still be run in another way.
    """
    name = arguments[0]
    relay = Relay()
    problem = ""  # a reason that the command cannot give itself
    started = time.monotonic()
    kills = count_memory_kills()
    # A program that reports its own failure creates this file. Nobody can guess the name.
    reported = f"{os.environ.get('TMPDIR') or '/tmp'}/aggregator-{os.urandom(16).hex()}"  # noqa: S108
    try:
        status = _run(arguments, relay, {**os.environ, REPORTED: reported})
    except OSError as error:
        if error.filename is None:  # no descriptor, process or memory left
            raise
        _print(f"{name}: {error.strerror}")
        problem = f"{os.path.basename(name)}: {_explain_start(name, error)}"
        status = NOT_FOUND if isinstance(error, FileNotFoundError) else NOT_RUNNABLE
    if relay.write_error:  # the command may believe that all was written
        problem = f"cannot write standard output: {relay.write_error}"
        _print(problem)
        status = 1 if status in (0, -signal.SIGPIPE) else status
    exit_status = status if status >= 0 else BY_SIGNAL - status
    is_reported = _take_status(reported) == exit_status
    was_interrupted = status == BY_SIGNAL + signal.SIGINT  # the command handled Ctrl-C
    if status and not was_interrupted and -status not in STOPS:
        try:
            if not is_reported:
                from aggregator.client.job import Job, read_outputs, report_job

                failure = read_outputs(
                    relay.tails[ERRORS].lines(), relay.tails[OUTPUT].lines(), relay.is_mixed
                )
                if problem:
                    failure = failure._replace(reason=problem, trace=None, logs=[*failure.logs, problem])
                job = Job(arguments, status, time.monotonic() - started, count_memory_kills() > kills)
                report_job(job, failure, service, severity)
            mark_reported(exit_status)  # another `aggregator exec` may have started this one
        except Exception as error:  # the exit status matters more
            _print(f"could not report how {name} ended: {type(error).__name__}: {error}")
    return exit_status


def _explain_start(name: str, error: OSError) -> str:
    """Why a command cannot be started."""
    if not isinstance(error, FileNotFoundError):
        return error.strerror or "cannot be started"
    return (
        "the interpreter in its first line is missing" if os.path.exists(name) else "command not found"
    )


def count_memory_kills() -> int:
    """How many processes of our control group the kernel has killed because no memory was left."""
    kills = 0
    with contextlib.suppress(OSError, ValueError), open(CGROUP) as groups:
        for group in groups:
            _, controllers, path = group.rstrip("\n").split(":", 2)
            # version 2 has one group, version 1 one for each controller
            if controllers not in ("", "memory"):
                continue
            file = f"/memory{path}/memory.oom_control" if controllers else f"{path}/memory.events"
            with contextlib.suppress(OSError), open(CGROUPS + file) as counters:
                kills += sum(int(line[9:]) for line in counters if line.startswith("oom_kill "))
    return kills


def _take_status(path: str) -> int:
    """Remove the file of a program that has reported its failure. Returns the exit status that it expected, or 0."""
    try:
        with open(path, "rb") as file:
            status = file.read(9)
        os.unlink(path)
    except OSError:
        return 0
    # The file is empty if the disk was full.
    return int(status) if status.isdigit() else 1


def _run(arguments: Sequence[str], relay: Relay, environment: dict[str, str]) -> int:
    running: list[subprocess.Popen[bytes]] = []
    early: list[int] = []

    def pass_on(number: int, _: FrameType | None) -> None:
        if number in PASSED_ON:
            running[0].send_signal(number) if running else early.append(number)

    # Before the command starts, because a supervisor may stop both at once.
    for number in (*LEFT_TO_COMMAND, *PASSED_ON):
        if signal.getsignal(number) is not signal.SIG_IGN:  # an ignored signal stays ignored for both
            signal.signal(number, pass_on)
    process = _start(arguments, relay, environment)
    running.append(process)
    for number in early:
        process.send_signal(number)
    try:
        relay.run(process)
    except Exception as error:  # the command runs on
        _print(f"lost the output of {arguments[0]}: {type(error).__name__}: {error}")
    return process.wait()


def _start(
    arguments: Sequence[str], relay: Relay, environment: dict[str, str]
) -> subprocess.Popen[bytes]:
    try:
        # This is the command that the user gave, and no shell reads it.
        return subprocess.Popen(  # noqa: S603
            arguments,
            stdout=relay.stdout,
            stderr=relay.stderr,
            bufsize=0,
            close_fds=False,
            env=environment,
        )
    except OSError as error:
        if error.errno != errno.ENOEXEC:
            raise
    import shutil

    # Like shells, run a script without `#!` as a shell script.
    script, *rest = arguments
    return _start(["/bin/sh", shutil.which(script) or script, *rest], relay, environment)


def _print(message: str) -> None:
    with contextlib.suppress(OSError):
        write_all(ERRORS, f"aggregator exec: {message}\n".encode(errors="replace"))
