"""Receives the announcements of a command's processes, and chooses the one that stands for the command.

The kernel may queue only ten datagrams, so a signal handler reads them as they arrive. Unlike the relay's loop, it also
runs while `exec` waits for a slow reader, or for a command that has closed its outputs.
"""

import _socket
import contextlib
import fcntl
import os
import signal

from aggregator.client.deployment.announcement import NAMES, name_socket

MESSAGE_BYTES = 8_192
MAX_MESSAGES = 1_024  # One call reads at most this many messages.


class DeploymentListener:
    """Create it in the main thread, and pass `token` to the command. If it cannot listen, it learns nothing."""

    def __init__(self, learns_service: bool) -> None:
        self._learns_service = learns_service
        self.token = os.urandom(16).hex()
        self._names: dict[str, str] = {}
        self._pid = ""  # This process has announced the names.
        self._is_reading = False
        self._socket: _socket.socket | None = None
        with contextlib.suppress(
            OSError, AttributeError
        ):  # Only Linux has these sockets and `F_SETSIG`.
            self._listen()

    def _listen(self) -> None:
        with contextlib.closing(_socket.socket(_socket.AF_UNIX, _socket.SOCK_DGRAM)) as first:
            # The socket must not take the number of a standard stream that is closed.
            self._socket = _socket.socket(fileno=fcntl.fcntl(first, fcntl.F_DUPFD_CLOEXEC, 3))
        self._socket.setblocking(False)
        self._socket.bind(name_socket(self.token))
        # Unlike SIGIO, SIGURG is harmless once Python has removed its handlers at exit.
        signal.signal(signal.SIGURG, self._receive)
        fcntl.fcntl(self._socket, fcntl.F_SETSIG, signal.SIGURG)
        fcntl.fcntl(self._socket, fcntl.F_SETOWN, os.getpid())
        fcntl.fcntl(self._socket, fcntl.F_SETFL, os.O_NONBLOCK | os.O_ASYNC)

    def read_names(self) -> dict[str, str]:
        """Return the service, release and environment, or an empty dictionary if no process has announced them."""
        self._receive()
        return {
            name: text for name, text in self._names.items() if name != "service" or self._learns_service
        }

    def close(self) -> None:
        """Stop listening. `read_names` keeps working."""
        self._receive()
        if self._socket:
            self._socket.close()

    def _receive(self, *_signal: object) -> None:
        if self._socket is None or self._is_reading:  # A signal can interrupt its own handler.
            return
        self._is_reading = True
        with contextlib.suppress(OSError):  # The queue is empty, or the socket is closed.
            for _ in range(MAX_MESSAGES):
                self._accept(self._socket.recv(MESSAGE_BYTES))
        self._is_reading = False

    def _accept(self, message: bytes) -> None:
        """The latest announcement wins, but a program's child processes do not replace the program's names."""
        token, *fields = message.decode(errors="replace").split("\0")
        if token != self.token or len(fields) <= len(NAMES):
            return
        pid, *ancestors = fields[0].split(" ")
        if self._pid not in ancestors:
            self._pid, self._names = pid, dict(zip(NAMES, fields[1:], strict=False))
