"""Passes on the `sd_notify` messages of a command. By default, systemd takes them only from the main process."""

import atexit
import contextlib
import os
import socket
import struct
import threading
from array import array
from collections.abc import Generator

from aggregator.client.cgroup import is_in_our_group

MESSAGE_BYTES = 64 * 1024  # more than systemd takes
DESCRIPTORS = 253  # the most that Linux passes with a message
SEND_SECONDS = 5.0  # for the last messages
FOLDERS = ("/tmp", "/dev/shm")  # noqa: S108 - nobody can guess the name of the socket
CREDENTIALS = struct.Struct("iII")  # process, user, group
EXTRA_BYTES = socket.CMSG_SPACE(CREDENTIALS.size) + socket.CMSG_SPACE(4 * DESCRIPTORS)


class NotifyRelay:
    """`target` and `address` are values of `NOTIFY_SOCKET`: that of systemd, and that for the command."""

    def __init__(self, target: str) -> None:
        self._target = "\0" + target[1:] if target.startswith("@") else target
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        self.address = self._bind()
        atexit.register(self.close)  # the command may fail to start

    def _bind(self) -> str:
        """Many programs understand only a path. An abstract name serves a unit that can write nowhere."""
        for folder in filter(os.path.isabs, (os.environ.get("TMPDIR", ""), *FOLDERS)):
            path = f"{folder}/aggregator-{os.urandom(8).hex()}"
            with contextlib.suppress(OSError):
                self._socket.bind(path)
                os.chmod(path, 0o666)  # noqa: S103 - the command may change its user
                return path
        self._socket.bind("")
        return "@" + self._socket.getsockname()[1:].decode()

    def close(self) -> None:
        self._socket.close()
        if self.address.startswith("/"):
            with contextlib.suppress(OSError):
                os.unlink(self.address)

    @contextlib.contextmanager
    def running(self, command: int) -> Generator[None]:
        """Relay in a thread. At the end, the messages that still wait are passed on too."""
        with contextlib.closing(self):
            thread = threading.Thread(target=self._run, args=(command,), daemon=True)
            thread.start()
            yield
            self._socket.shutdown(socket.SHUT_RD)
            thread.join(SEND_SECONDS)

    def _run(self, command: int) -> None:
        with contextlib.suppress(OSError):  # the socket was closed
            while self._relay_one(command):
                pass

    def _relay_one(self, command: int) -> bool:
        """Returns False after the last message."""
        message, extras, _, _ = self._socket.recvmsg(MESSAGE_BYTES, EXTRA_BYTES, socket.MSG_CMSG_CLOEXEC)
        extra = {kind: data for _, kind, data in extras}
        if socket.SCM_CREDENTIALS not in extra:
            return False
        process, user, _ = CREDENTIALS.unpack(extra[socket.SCM_CREDENTIALS])
        descriptors = extra.get(socket.SCM_RIGHTS, b"")
        # Any local user can write to the socket.
        if process == command or user in (0, os.getuid()) or is_in_our_group(process):
            self._send(_keep_main_process(message, command), descriptors)
        for descriptor in array("i", descriptors):
            os.close(descriptor)
        return True

    def _send(self, message: bytes, descriptors: bytes) -> None:
        extras = [(socket.SOL_SOCKET, socket.SCM_RIGHTS, descriptors)] if descriptors else []
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
            systemd.sendmsg([message], extras, 0, self._target)


def _keep_main_process(message: bytes, command: int) -> bytes:
    """Many servers name themselves as the main process. systemd would then stop listening to `exec`."""
    lines = message.split(b"\n")
    if b"MAINPID=%d" % command not in lines:
        return message
    others = [line for line in lines if not line.startswith(b"MAINPID")]
    return b"\n".join([b"MAINPID=%d" % os.getpid(), *others])
