"""The processes of the demo.

Each process has its own session, so Ctrl-C reaches only the demo, which then ends the others. Ctrl-C, SIGTERM and
SIGHUP
raise `KeyboardInterrupt`, but only after a process has started completely: otherwise it would be left behind.
"""

import os
import signal
import subprocess
import time
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryFile

from tests import forked

SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
# These timeouts only end a demo that hangs. Beside the other tests, a step can take five times as long as alone.
PATIENCE = 180.0  # seconds until the demo gives up waiting
CHECKING = 600.0  # seconds that the demo waits for a fix, whose check installs packages twice
LOOK_AGAIN = 0.05  # seconds between two checks, at first
LONGEST_PAUSE = 0.5  # seconds between two checks, after a long wait
LAST_LINES = 8  # of the output, shown with an error


class Broken(Exception):
    """The demo cannot continue. The message gives the reason."""


class Interrupts:
    """Signal handling for the main thread. `handle_signals` creates it."""

    def __init__(self) -> None:
        self._shields = 0
        self._came = False

    @contextmanager
    def shielded(self) -> Generator[None]:
        """Delay a signal until the end of the outermost `shielded` block."""
        self._shields += 1
        try:
            yield
        finally:
            self._shields -= 1
            if self._came and not self._shields:
                self.end()
                raise KeyboardInterrupt

    def end(self) -> None:
        """Ignore signals from now on, so that nothing interrupts the cleanup."""
        self._shields += 1

    def take(self, *_: object) -> None:
        """The signal handler. It raises only once, so that a second Ctrl-C does not interrupt the cleanup."""
        if self._shields:
            self._came = True
        else:
            self.end()
            raise KeyboardInterrupt


@contextmanager
def handle_signals() -> Generator[Interrupts]:
    """Handle SIGINT, SIGTERM and SIGHUP within the block."""
    interrupts = Interrupts()
    before = {number: signal.signal(number, interrupts.take) for number in SIGNALS}
    try:
        yield interrupts
    finally:
        for number, handler in before.items():
            signal.signal(number, handler or signal.SIG_DFL)


class Process:
    """A process that starts at once and prints to the file `output`. `given`: text for its standard input."""

    def __init__(
        self,
        arguments: Sequence[str],
        environment: Mapping[str, str],
        cwd: Path,
        output: Path,
        given: str = "",
    ) -> None:
        self.output = output
        with output.open("ab") as file, TemporaryFile() as stdin:
            stdin.write(given.encode())
            stdin.seek(0)
            streams = {"stdin": stdin, "stdout": file, "stderr": file}
            # Only a test has a fork server. Otherwise this starts an ordinary process.
            self._process = forked.start(
                arguments, env=dict(environment), cwd=cwd, new_session=True, **streams
            )

    @property
    def pid(self) -> int:
        return self._process.pid

    @property
    def ended(self) -> int | None:
        """The exit status, or None while the process runs."""
        return self._process.poll()

    def wait(self, seconds: float = PATIENCE) -> int:
        """Return the exit status. Raises `Broken` after `seconds`."""
        try:
            return self._process.wait(seconds)
        except subprocess.TimeoutExpired:
            raise Broken(f"{self.output.stem} does not end{self.last_words()}") from None

    def kill(self) -> None:
        """Send SIGKILL to the process and its children, and wait until it has ended."""
        if self.ended is None:  # otherwise another process may have this pid by now
            os.killpg(self.pid, signal.SIGKILL)
            self._process.wait()

    def taken(self) -> str:
        """Return the output and remove its file."""
        text = self.output.read_text(errors="replace")
        self.output.unlink()
        return text

    def last_words(self) -> str:
        lines = self.output.read_text(errors="replace").splitlines()[-LAST_LINES:]
        return "".join(f"\n  {line}" for line in lines)


class Processes:
    """All processes that the demo has started, so that none is left behind."""

    def __init__(self, interrupts: Interrupts) -> None:
        self._interrupts = interrupts
        self._started: list[Process] = []

    def start(
        self,
        arguments: Sequence[str],
        environment: Mapping[str, str],
        cwd: Path,
        output: Path,
        given: str = "",
    ) -> Process:
        with self._interrupts.shielded():
            self._started = [each for each in self._started if each.ended is None]
            self._started.append(Process(arguments, environment, cwd, output, given))
            return self._started[-1]

    def running(self) -> list[int]:
        """The pids of the running processes."""
        return [each.pid for each in self._started if each.ended is None]

    def kill(self) -> None:
        for each in self._started:
            each.kill()


def wait_until(true: Callable[[], bool], what: str, seconds: float = PATIENCE) -> None:
    """Wait until `true` returns True. Raises `Broken` with the text `what` after `seconds`.

    The pauses grow with the wait, because each check takes CPU time from the nodes that it waits for.
    """
    began = time.monotonic()
    while not true():
        waited = time.monotonic() - began
        if waited > seconds:
            raise Broken(f"waited {seconds:.0f} s, but this did not happen: {what}")
        time.sleep(min(max(LOOK_AGAIN, waited / 20), LONGEST_PAUSE))
