"""Starts the command of `exec`, passes signals on to it, and waits for its end."""

from __future__ import annotations

import contextlib
import errno
import os
import signal
import subprocess
import time

from aggregator.reporters.exec.relay import Relay, print_line

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from types import FrameType

    from aggregator.reporters.exec.main_process import MainProcess

LEFT_TO_COMMAND = (signal.SIGINT, signal.SIGQUIT)
PASSED_ON = (signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2)


def run_child(
    arguments: Sequence[str],
    relay: Relay,
    variables: dict[str, str],
    unit: MainProcess | None,
    terminations: list[float],
    on_start: Callable[[int], None],
) -> int:
    """Return the command's status. The time of each SIGTERM to this process is appended to `terminations`."""
    running: list[subprocess.Popen[bytes]] = []
    early: list[int] = []
    container = None
    if os.getpid() == 1:
        from aggregator.reporters.exec import container
    passes_all = unit or (container and not container.has_terminal())

    def note(number: int) -> None:
        if number == signal.SIGTERM:
            terminations.append(time.time())

    def pass_on(number: int, _: FrameType | None) -> None:
        note(number)
        if unit:
            unit.received.add(number)
        if passes_all or number in PASSED_ON:
            running[0].send_signal(number) if running else early.append(number)

    # Before the command starts, because a supervisor may stop both at once.
    for number in (*LEFT_TO_COMMAND, *PASSED_ON):
        if signal.getsignal(number) is not signal.SIG_IGN:  # an ignored signal stays ignored for both
            signal.signal(number, pass_on)
    process = _start(arguments, relay, variables, unit)
    running.append(process)
    if container:
        container.reap_orphans(process)
    for number in early:
        process.send_signal(number)
    with unit.represent(process) if unit else _avoid_double_signals(process, note):
        on_start(process.pid)
        try:
            relay.run(process)
        except Exception as error:  # the command runs on
            print_line(f"lost the output of {arguments[0]}: {type(error).__name__}: {error}")
        return process.wait()


def _avoid_double_signals(
    process: subprocess.Popen[bytes], on_signal: Callable[[int], None]
) -> contextlib.ExitStack:
    """Slurm sends most signals to every process, and a second signal could interrupt a checkpoint."""
    stack = contextlib.ExitStack()
    if "SLURM_JOB_ID" in os.environ:
        # Without a further process or thread, every signal is passed on.
        with contextlib.suppress(Exception):
            from aggregator.reporters.exec.main_process import passing_signals

            stack.enter_context(passing_signals(process, on_signal))
    return stack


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
