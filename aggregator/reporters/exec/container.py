"""The duties of `exec` as the first process of a container."""

import contextlib
import os
import signal
import subprocess


def has_terminal() -> bool:
    """A terminal sends Ctrl-C to the command, too. Without one, the runtime signals only the first process."""
    try:
        os.close(os.open("/dev/tty", os.O_RDONLY))
    except OSError:
        return False
    return True


def reap_orphans(command: subprocess.Popen[bytes]) -> None:
    """Collect the processes that this one inherits, so that they do not pile up as zombies while the command runs."""

    def reap(*_: object) -> None:
        with contextlib.suppress(ChildProcessError):
            # Look first, because the exit status of the command must stay for `command.wait`.
            while child := os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT):
                if child.si_pid == command.pid:
                    return
                os.waitpid(child.si_pid, 0)

    signal.signal(signal.SIGCHLD, reap)
    reap()
