"""Finds out whether systemd or Slurm has sent a signal to all processes of a unit or job, or only to the main one.

Many workers drop their job at a second SIGTERM, so `exec` must not pass on a signal that the command already has.
`KillMode=` does not settle this: `systemctl kill` ignores it, and a sandbox or a shutdown keeps us from asking for it.
So an idle process waits in the unit. If it got the signal too, then so did the command.
"""

import contextlib
import os
import signal
import socket

WAIT_SECONDS = 0.5  # systemd signals the main process first


class Witness:
    """Make it after the command has started, before any thread, and with the signals blocked. Raises `OSError`."""

    def __init__(self) -> None:
        self._socket, other = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with other:
            self._pid = os.fork()
            if not self._pid:
                try:
                    _answer(other)
                finally:
                    os._exit(0)

    def has_received(self, number: int, sender: int) -> bool:
        try:
            self._socket.send(bytes([number]))
            return self._socket.recv(16) == b"%d" % sender
        except OSError:  # it was killed
            return False

    def close(self) -> None:
        self._socket.close()
        with contextlib.suppress(ChildProcessError):
            os.waitpid(self._pid, 0)


def _answer(parent: socket.socket) -> None:
    """Name the sender of each signal that the parent asks for, until the parent ends."""
    os.closerange(0, parent.fileno())
    os.closerange(parent.fileno() + 1, os.sysconf("SC_OPEN_MAX"))
    while numbers := parent.recv(1):
        sent = signal.sigtimedwait(numbers, WAIT_SECONDS)
        parent.send(b"%d" % sent.si_pid if sent else b"nobody")
