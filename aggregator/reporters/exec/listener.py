"""Receives the announcements of a command's processes, and chooses the one that stands for the command.

The kernel may queue only ten datagrams, so the relay calls `receive` whenever the socket is readable.
"""

from __future__ import annotations

import _socket
import contextlib
import fcntl
import os

from aggregator.client.deployment.announcement import NAMES, name_socket

TYPE_CHECKING = False
if TYPE_CHECKING:
    from aggregator.reporters.exec.running_command import RunningCommand

MESSAGE_BYTES = 8_192
MAX_MESSAGES = 1_024  # One call reads at most this many messages.


class DeploymentListener:
    """Pass `token` to the command. If the listener cannot listen, it learns nothing."""

    def __init__(self, learns_service: bool) -> None:
        self._learns_service = learns_service
        self.token = os.urandom(16).hex()
        self._names: dict[str, str] = {}
        self._pid = ""  # This process has announced the names.
        self._command: RunningCommand | None = None
        self.socket: _socket.socket | None = None
        with contextlib.suppress(OSError):  # A sandbox may forbid the socket.
            self._listen()

    def _listen(self) -> None:
        with contextlib.closing(_socket.socket(_socket.AF_UNIX, _socket.SOCK_DGRAM)) as first:
            # The socket must not take the number of a standard stream that is closed.
            self.socket = _socket.socket(fileno=fcntl.fcntl(first, fcntl.F_DUPFD_CLOEXEC, 3))
        self.socket.setblocking(False)
        self.socket.bind(name_socket(self.token))

    def announce_command(self, service: str | None, pid: int) -> None:
        """Tell the node that the command runs, until `close`. Raises nothing."""
        if not os.environ.get("AGGREGATOR_RELEASE"):
            return
        with contextlib.suppress(Exception):  # A deployment may have deleted our files.
            from aggregator.reporters.exec.running_command import RunningCommand

            self._command = RunningCommand(service, pid)

    def read_names(self) -> dict[str, str]:
        """Return the service, release and environment, or an empty dictionary if no process has announced them."""
        self.receive()
        return {
            name: text for name, text in self._names.items() if name != "service" or self._learns_service
        }

    def close(self) -> None:
        """Stop listening. `read_names` keeps working."""
        self.receive()
        if self.socket:
            self.socket.close()
        if self._command:
            self._command.release()

    def receive(self) -> None:
        if self.socket is None:
            return
        with contextlib.suppress(OSError):  # The queue is empty, or the socket is closed.
            for _ in range(MAX_MESSAGES):
                self._accept(self.socket.recv(MESSAGE_BYTES))

    def _accept(self, message: bytes) -> None:
        """The latest announcement wins, but a program's child processes do not replace the program's names."""
        token, *fields = message.decode(errors="replace").split("\0")
        if token != self.token or len(fields) <= len(NAMES):
            return
        pid, *ancestors = fields[0].split(" ")
        if self._pid not in ancestors:
            self._pid, self._names = pid, dict(zip(NAMES, fields[1:], strict=False))
            if self._command:
                self._command.on_install(pid, self._names)
