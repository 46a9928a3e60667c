"""Run a command as it would run alone, and report how it ended if it failed.

The command inherits standard input, standard output and all open descriptors. Its standard error goes through this
process, unchanged and at once, so that the last lines can be kept.
"""

from __future__ import annotations

import contextlib
import errno
import os
import select
import signal
import subprocess
import time

from aggregator import limits
from aggregator.client import api
from aggregator.client.build import describe_command
from aggregator.client.capture import Answer
from aggregator.client.client import REPORTED, mark_reported

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence
    from types import FrameType

NOT_FOUND, NOT_RUNNABLE, BY_SIGNAL = 127, 126, 128  # exit statuses, as in shells
READ_BYTES = 64 * 1024
TAIL_BYTES = 256 * 1024  # of the command's standard error; more than the log lines of a record
CGROUP, CGROUPS = "/proc/self/cgroup", "/sys/fs/cgroup"

# Somebody stopped the command, or nobody read its output.
STOPS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGPIPE)
LEFT_TO_COMMAND = (signal.SIGINT, signal.SIGQUIT)
PASSED_ON = (signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2)


def run(arguments: Sequence[str], *, service: str | None = None) -> int:
    """Run a command and return its exit status, or 128 + the number of the signal that ended it. For the main thread.

    A failure is reported with the last lines of standard error. The node finds stack traces in them. An exception means
    that the command was not started, but can still be run in another way.
    """
    name = arguments[0]
    tail = bytearray()
    started = time.monotonic()
    kills = count_memory_kills()
    # A program that reports its own failure creates this file. Nobody can guess the name.
    reported = f"{os.environ.get('TMPDIR') or '/tmp'}/aggregator-{os.urandom(16).hex()}"  # noqa: S108
    try:
        status = _run(arguments, tail, {**os.environ, REPORTED: reported})
    except OSError as error:
        if error.filename is None:  # no descriptor, process or memory left
            raise
        _print(f"{name}: {error.strerror}")
        tail += f"{os.path.basename(name)}: {_explain_start(name, error)}".encode(errors="replace")
        status = NOT_FOUND if isinstance(error, FileNotFoundError) else NOT_RUNNABLE
    exit_status = status if status >= 0 else BY_SIGNAL - status
    is_reported = _take_status(reported) == exit_status
    was_interrupted = status == BY_SIGNAL + signal.SIGINT  # the command handled Ctrl-C
    if status and not was_interrupted and -status not in STOPS:
        try:
            if not is_reported:
                seconds = time.monotonic() - started
                _report(arguments, status, tail, seconds, service, count_memory_kills() > kills)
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


def _run(arguments: Sequence[str], tail: bytearray, environment: dict[str, str]) -> int:
    running: list[subprocess.Popen[bytes]] = []
    early: list[int] = []

    def pass_on(number: int, _: FrameType | None) -> None:
        if number in PASSED_ON:
            running[0].send_signal(number) if running else early.append(number)

    # Before the command starts, because a supervisor may stop both at once.
    for number in (*LEFT_TO_COMMAND, *PASSED_ON):
        if signal.getsignal(number) is not signal.SIG_IGN:  # an ignored signal stays ignored for both
            signal.signal(number, pass_on)
    process = _start(arguments, environment)
    running.append(process)
    for number in early:
        process.send_signal(number)
    try:
        _copy_errors(process, tail)
    except Exception as error:  # the command runs on
        _print(f"lost the standard error of {arguments[0]}: {type(error).__name__}: {error}")
    return process.wait()


def _start(arguments: Sequence[str], environment: dict[str, str]) -> subprocess.Popen[bytes]:
    try:
        # This is the command that the user gave, and no shell reads it.
        return subprocess.Popen(  # noqa: S603
            arguments, stderr=subprocess.PIPE, bufsize=0, close_fds=False, env=environment
        )
    except OSError as error:
        if error.errno != errno.ENOEXEC:
            raise
    import shutil

    # Like shells, run a script without `#!` as a shell script.
    script, *rest = arguments
    return _start(["/bin/sh", shutil.which(script) or script, *rest], environment)


def _copy_errors(process: subprocess.Popen[bytes], tail: bytearray) -> None:
    """Copy the command's standard error to ours, and keep its end in `tail`."""
    stream = process.stderr
    assert stream is not None
    with stream:
        while _wait_readable(stream.fileno(), process.pid):
            data = os.read(stream.fileno(), READ_BYTES)
            if not data:
                return
            tail += data
            del tail[:-TAIL_BYTES]
            with contextlib.suppress(OSError):  # our own stderr is closed: the command runs on
                _write_all(data)
        # The command has left a process behind. Without a reader, its next write would kill it.
        cat = "/bin/cat" if os.path.exists("/bin/cat") else "cat"
        subprocess.Popen([cat], stdin=stream, stdout=2, cwd="/", start_new_session=True)  # noqa: S603


def _wait_readable(stream: int, pid: int) -> bool:
    """Returns False if the command has ended, even if it left a process that keeps the stream open."""
    try:
        ended = os.pidfd_open(pid)
    except (OSError, AttributeError):  # an old kernel: wait for the last writer
        return True
    try:
        poll = select.poll()
        poll.register(stream, select.POLLIN)
        poll.register(ended, select.POLLIN)
        return any(descriptor == stream for descriptor, _ in poll.poll())
    finally:
        os.close(ended)


def _write_all(data: bytes) -> None:
    while data:
        try:
            data = data[os.write(2, data) :]
        except BlockingIOError:  # the parent process made it non-blocking
            select.select((), (2,), ())


def _print(message: str) -> None:
    with contextlib.suppress(OSError):
        _write_all(f"aggregator exec: {message}\n".encode(errors="replace"))


def _report(
    arguments: Sequence[str],
    status: int,
    tail: bytearray,
    seconds: float,
    service: str | None,
    out_of_memory: bool,
) -> None:
    from aggregator.client.ending import describe, find_stack_trace, name_program
    from aggregator.client.python_names import complete_names
    from aggregator.redact import hide_multiline

    service = service or os.environ.get("AGGREGATOR_SERVICE")
    name = name_program(arguments) or service or os.path.basename(arguments[0])
    if api.installed() is None:
        api.install(service or name.removesuffix(".py"), hooks=())
    client = api.installed()
    if client is None:
        return
    lines = tail.decode(errors="replace").splitlines()
    is_other = service and service not in (name, name.partition(".")[0])
    speaker = f"{name} ({service})" if is_other else name
    hidden = hide_multiline(lines)  # only some lines are sent, and alone they may not look like a secret
    kind, message = describe(speaker, status, hidden, out_of_memory)
    was_killed = signal.SIGKILL in (-status, status - BY_SIGNAL)
    has_trace = client.settings.stack_trace and not was_killed
    trace = complete_names(find_stack_trace(arguments, hidden)) if has_trace else ()
    answer = Answer()
    id = client.report(
        message,
        kind,
        severity="critical" if status < 0 or was_killed else None,
        context={
            **describe_command(arguments),
            "exit_status": status,
            "seconds": round(seconds, 3),
        },
        stack_trace=_keep_end(trace),
        logs=hidden[-client.settings.log_lines :] if client.settings.log_lines else (),
        answer=answer,
        ended=True,
    )
    if id:
        client.print_notice(answer)


def _keep_end(lines: Sequence[str]) -> Sequence[str]:
    """The last lines that a stack trace may have in a record."""
    size = 0
    for number, line in enumerate(reversed(lines)):
        size += len(line.encode(errors="replace")) + 1  # the record must fit into a frame
        if size > limits.STACK_TRACE_CHARS:
            return lines[len(lines) - number :]
    return lines
