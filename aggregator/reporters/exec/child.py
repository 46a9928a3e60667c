"""Starts the command of `exec`, passes signals on to it, and waits for its end.

`exec` reads the command's script before that, because a deploy may replace the file later. An issue can then keep the
words of the script's own messages.
"""

from __future__ import annotations

import contextlib
import errno
import os
import re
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
SCRIPT_BYTES = 1_000_000  # The rest of a longer script counts as no code.
INTERPRETERS = re.compile(
    r"^(?:(?:ba|da|z|k|a)?sh|(?:python|pypy|perl|ruby|php|lua)[\d.]*|node(?:js)?|deno|bun|java|Rscript|julia|tclsh)$"
)
# These commands run another one.
STARTERS = re.compile(
    r"^(?:env|nice|ionice|timeout|sudo|doas|flock|nohup|setsid|stdbuf|time|chrt|taskset|systemd-run|systemd-inhibit|xvfb-run)$"
)
_STARTERS_IN_A_ROW = 8
# These options of a shell or of Python take no value. After any other option, the next argument may be data.
_FLAG = re.compile(r"^(?:[a-z]{0,2}sh -[euvx]{1,4}|python[\d.]* -[BOu]{1,3})$")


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


def read_script(arguments: Sequence[str]) -> tuple[str, str]:
    """Return the text of the command's script and its interpreter. The text is empty if there is no readable script."""
    command, *rest = leave_out_starters(arguments)
    name = os.path.basename(command)
    if INTERPRETERS.match(name):  # It may itself begin with `#!`, as the shims of pyenv do.
        script = next((each for each in rest if not _FLAG.match(f"{name} {each}")), "-")
        return "" if script.startswith("-") else _read_file(script), name
    text = _read_file(_find_command(command), b"#!")
    return text, text.partition("\n")[0]


def leave_out_starters(arguments: Sequence[str]) -> Sequence[str]:
    """Return `bash x.sh` for `timeout 60 nice bash x.sh`."""
    for _ in range(_STARTERS_IN_A_ROW):
        if not STARTERS.match(os.path.basename(arguments[0])):
            break
        inner = range(1, len(arguments))
        start = next((index for index in inner if is_command(arguments[index])), 0)
        arguments = arguments[start:]
    return arguments


def is_command(argument: str) -> bool:
    return not argument.startswith("-") and "=" not in argument and bool(_find_command(argument))


def _find_command(command: str) -> str:
    """Return the path of a command, or an empty text. `shutil.which` would take longer to import."""
    paths = [command] if "/" in command else (os.path.join(each, command) for each in os.get_exec_path())
    return next((each for each in paths if os.path.isfile(each) and os.access(each, os.X_OK)), "")


def _read_file(path: str, start: bytes = b"") -> str:
    """Return the text of a regular file that begins with `start`. A pipe would lose what the command must read."""
    with contextlib.suppress(OSError):
        if os.path.isfile(path):
            with open(path, "rb") as file:
                if file.peek().startswith(start):
                    return file.read(SCRIPT_BYTES).decode(errors="replace")
    return ""
