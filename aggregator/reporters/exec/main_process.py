"""`exec` as the main process of a systemd unit. systemd sees only `exec`, so `exec` stands in for the command.

Handing that role over with `MAINPID=` would hide the exit status from systemd, because the command is our child.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import threading
from collections.abc import Callable, Container, Generator, Mapping

from aggregator.client.cgroup import is_in_our_group
from aggregator.reporters.exec.notify_relay import NotifyRelay
from aggregator.reporters.exec.witness import Witness

PID_VARIABLES = ("SYSTEMD_EXEC_PID", "LISTEN_PID", "WATCHDOG_PID")
FIRST_PASSED = 3  # descriptor
PR_SET_DUMPABLE = 4
# A unit chooses its signals with KillSignal=, ReloadSignal= and WatchdogSignal=.
SIGNALS = (
    signal.SIGTERM, signal.SIGINT, signal.SIGQUIT, signal.SIGHUP, signal.SIGABRT, signal.SIGUSR1, signal.SIGUSR2,
    signal.SIGWINCH, signal.SIGALRM, signal.SIGPWR, *range(signal.SIGRTMIN, signal.SIGRTMAX + 1),
)  # fmt: skip


def is_main_process() -> bool:
    """Whether systemd has started this very process. All its descendants inherit the variables."""
    if _find_own_variables():
        return True
    if "SYSTEMD_EXEC_PID" in os.environ:  # from version 248 on
        return False
    with contextlib.suppress(OSError), open(f"/proc/{os.getppid()}/comm", "rb") as name:
        return name.read() == b"systemd\n"
    return False


def _find_own_variables() -> list[str]:
    return [name for name in PID_VARIABLES if os.environ.get(name) == str(os.getpid())]


class MainProcess:
    """Start the command with `prepare_command`, and wait for it within `represent`."""

    def __init__(self) -> None:
        self.received = set[int]()  # signals
        self._variables = _find_own_variables()
        self._notify: NotifyRelay | None = None
        if (address := os.environ.get("NOTIFY_SOCKET", "")).startswith(("/", "@")):
            with contextlib.suppress(OSError):  # the unit forbids Unix sockets, also to the command
                self._notify = NotifyRelay(address)

    def prepare_command(self, variables: Mapping[str, str]) -> None:
        """Set the environment between fork and exec, because only then is the command's id known."""
        os.environ.update(variables)
        os.environ.update(dict.fromkeys(self._variables, str(os.getpid())))
        os.environ.pop("LISTEN_PIDFDID", None)  # it names `exec` too, and is optional
        if self._notify:
            os.environ["NOTIFY_SOCKET"] = self._notify.address

    @contextlib.contextmanager
    def represent(self, command: subprocess.Popen[bytes]) -> Generator[None]:
        """Pass signals to the command and its notifications to systemd. Threads do it, because output may block."""
        passed = os.environ.get("LISTEN_FDS", "")
        if "LISTEN_PID" in self._variables and passed.isdecimal():
            _close_passed(int(passed))
        with contextlib.ExitStack() as stack:
            # If TasksMax= allows no more processes or threads, the handlers of `exec` pass each signal on.
            with contextlib.suppress(OSError, RuntimeError):
                managers = (
                    0,
                    1,
                    os.getppid(),
                )  # 0 is a terminal, or a systemd outside of our namespace.
                stack.enter_context(passing_signals(command, self.received.add, managers))
            if self._notify:
                with contextlib.suppress(RuntimeError):
                    stack.enter_context(self._notify.running(command.pid))
            yield


@contextlib.contextmanager
def passing_signals(
    command: subprocess.Popen[bytes],
    on_signal: Callable[[int], None],
    managers: Container[int] | None = None,
) -> Generator[None]:
    """Pass on the signals that the command has not received too. Raises `OSError` or `RuntimeError` at the start.

    `managers` are the only senders that may signal all processes at once. By default, any sender may do so.
    """

    def pass_signals(witness: Witness) -> None:
        while (sent := signal.sigwaitinfo(SIGNALS)).si_pid != os.getpid():
            on_signal(sent.si_signo)
            is_manager = managers is None or sent.si_pid in managers
            went_to_all = is_manager and witness.has_received(sent.si_signo, sent.si_pid)
            if not (went_to_all and is_in_our_group(command.pid)):
                with contextlib.suppress(PermissionError):  # it has become another user
                    command.send_signal(sent.si_signo)

    # Only `sigwaitinfo` names the sender, and it needs the signals blocked in all threads.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
    try:
        with contextlib.closing(Witness()) as witness:
            thread = threading.Thread(target=pass_signals, args=(witness,), daemon=True)
            thread.start()
            yield
            signal.pthread_kill(thread.ident or 0, signal.SIGTERM)
            thread.join()
            for number in signal.sigpending():
                on_signal(number)
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def _close_passed(count: int) -> None:
    """A passed connection must end when the command closes it."""
    with contextlib.suppress(OSError):
        for descriptor in range(FIRST_PASSED, FIRST_PASSED + count):
            if os.get_inheritable(descriptor):  # our own are not
                os.close(descriptor)


def end_by_signal(number: int) -> None:
    """End as the command did, but leave no second core dump. Returns only in process 1, which cannot kill itself."""
    with contextlib.suppress(Exception):  # a sandbox or a small Python may lack ctypes
        import ctypes

        ctypes.CDLL(None).prctl(PR_SET_DUMPABLE, 0, 0, 0, 0)
    with contextlib.suppress(OSError):  # SIGKILL has no handler
        signal.signal(number, signal.SIG_DFL)
    os.kill(os.getpid(), number)
