"""Passes on the outputs of a command, byte for byte and at once, and keeps their ends."""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import select
import stat
import subprocess
import time
from collections import deque

from aggregator.output.lines import Tail

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Protocol

    from aggregator.reporters.exec.listener import DeploymentListener

    class SilenceWatcher(Protocol):
        tick: float  # The relay calls `count_tick` after at most so many seconds without output.

        def note_output(self, output: int) -> None: ...
        def count_tick(self, seconds: float, pid: int, is_output_open: bool) -> None: ...


READ_BYTES = 64 * 1024
OUTPUT, ERRORS = 1, 2
# Without a descriptor that signals the end of the command, the relay checks the command at this interval.
CHECK_MILLISECONDS = 200
RANK_MARK = ", which the outer exec need not report"  # See `ranks`.
DATED_READS = 200  # The relay remembers the times of this many reads from each output.


class Relay:
    """A terminal stays the standard output of the command.

    If both outputs go to one file or pipe, they share one pipe here too. Two pipes would change their order.
    """

    def __init__(self) -> None:
        self.tails = {OUTPUT: Tail(), ERRORS: Tail()}
        self._reads = {target: deque[tuple[float, int]](maxlen=DATED_READS) for target in self.tails}
        self.silence: SilenceWatcher | None = None
        self.listener: DeploymentListener | None = None
        self.has_heard_rank = False
        self.last_target = ERRORS  # The command has written its latest bytes to this output.
        self.write_error = ""  # why standard output is incomplete
        self.stdout: int | None = None  # the argument for `Popen`
        self.stderr = subprocess.PIPE
        with contextlib.suppress(OSError):  # a closed output stays closed
            output = os.fstat(OUTPUT)
            self.stdout = None if os.isatty(OUTPUT) else subprocess.PIPE
            if not stat.S_ISCHR(output.st_mode) and os.path.samestat(output, os.fstat(ERRORS)):
                self.stderr = subprocess.STDOUT

    @property
    def is_mixed(self) -> bool:
        return self.stderr == subprocess.STDOUT

    def read_lines(self, target: int, since: float = 0.0) -> list[str]:
        """Return the last lines of an output, without those that came before `since`, in Unix seconds."""
        tail, reads = self.tails[target], list(self._reads[target])
        if not reads or reads[0][0] >= since:
            return tail.lines()
        return tail.keep_last(sum(size for read_at, size in reads if read_at >= since)).lines()

    def run(self, process: subprocess.Popen[bytes]) -> None:
        """Copy until the command has ended, even if it left a process that keeps a pipe open."""
        pairs = ((process.stdout, OUTPUT), (process.stderr, ERRORS))
        pipes = {pipe.fileno(): (pipe, target) for pipe, target in pairs if pipe}
        poll = select.poll()
        ended = None
        with contextlib.ExitStack() as stack:
            for pipe, _ in pipes.values():
                poll.register(stack.enter_context(pipe), select.POLLIN)
            # Old kernels lack `pidfd_open`, and so do the builds of Python from conda and uv.
            with contextlib.suppress(OSError, AttributeError):
                ended = os.pidfd_open(process.pid)
                stack.callback(os.close, ended)
                poll.register(ended, select.POLLIN)
            output = process.stdout.fileno() if process.stdout else None
            if output is not None:
                poll.register(OUTPUT, 0)  # tells only that its reader has left
            if self.listener and self.listener.socket:
                poll.register(self.listener.socket, select.POLLIN)

            def close(source: int) -> None:
                poll.unregister(source)
                pipes.pop(source)[0].close()
                if source == output:
                    poll.unregister(OUTPUT)

            def copy_ready(timeout: int | None) -> bool:
                """Returns whether the command still runs."""
                began = time.monotonic()
                ready = dict(poll.poll(timeout))
                self._take_announcements(ready)
                for source, (_, target) in list(pipes.items()):
                    # A silent command such as `tail -f` must learn too that nobody reads.
                    is_open = self._copy(source, target) if source in ready else target not in ready
                    if not is_open:
                        close(source)
                if self.silence and timeout and not ready and process.poll() is None:
                    # An announcement shortens the tick, but a suspension must not lengthen it.
                    seconds = min(time.monotonic() - began, timeout / 1000)
                    self.silence.count_tick(seconds, process.pid, is_output_open=output in pipes)
                return process.poll() is None if ended is None else ended not in ready

            timeout = CHECK_MILLISECONDS if ended is None else None
            if self.silence:
                tick = round(self.silence.tick * 1000)
                timeout = min(tick, timeout or tick)
            # A command that has closed its outputs may still call `install()`.
            while (pipes or self.silence or ended is not None) and copy_ready(timeout):
                pass
            # The command's last words fit into its pipes. More comes from a process that it left behind.
            size = max((fcntl.fcntl(source, fcntl.F_GETPIPE_SZ) for source in pipes), default=0)
            for _ in range(size // READ_BYTES + 2):
                copy_ready(0)
            # Without a reader, the next write would kill the process that was left behind.
            cat = "/bin/cat" if os.path.exists("/bin/cat") else "cat"
            for pipe, target in pipes.values():
                subprocess.Popen(  # noqa: S603
                    [cat],
                    stdin=pipe,
                    stdout=target,
                    stderr=subprocess.DEVNULL,
                    cwd="/",
                    start_new_session=True,
                )

    def _take_announcements(self, ready: dict[int, int]) -> None:
        """Also remove the listener's socket from `ready`, because an announcement does not end a silence."""
        if self.listener and self.listener.socket and ready.pop(self.listener.socket.fileno(), 0):
            self.listener.receive()

    def _copy(self, source: int, target: int) -> bool:
        """Returns False if the pipe must be closed."""
        data = os.read(source, READ_BYTES)
        self.tails[target].feed(data)
        if data:
            self.last_target = target
            self._reads[target].append((time.time(), len(data)))
            self.has_heard_rank = self.has_heard_rank or RANK_MARK.encode() in data
        if self.silence and data:
            self.silence.note_output(target)
        try:
            write_all(target, data)
        except OSError as error:
            if target == ERRORS:  # the command runs on
                return True
            if error.errno == errno.EPIPE:  # the command meets a closed pipe, as it would alone
                return False
            self.write_error = error.strerror or "write error"
            return self.is_mixed  # a job need not stop because its log is full
        return bool(data)


def write_all(target: int, data: bytes) -> None:
    while data:
        try:
            data = data[os.write(target, data) :]
        except BlockingIOError:  # the parent process made it non-blocking
            select.select((), (target,), ())


def print_line(message: str) -> None:
    """Print a message of `exec` itself. Standard error may be closed, or on a full disk."""
    with contextlib.suppress(OSError):
        write_all(ERRORS, f"aggregator exec: {message}\n".encode(errors="replace"))
