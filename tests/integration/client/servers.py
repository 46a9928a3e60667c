"""Runs a real web server on a Unix socket, and sends requests to it."""

import contextlib
import os
import signal
import socket
import subprocess
import time

from tests.integration.programs import PATIENT, ROOT, SECONDS, environment


class Server:
    """A context manager. The command runs in `folder`, and must listen on `web.sock`."""

    def __init__(self, folder, *command):
        self._folder = folder
        with (folder / "server.log").open("w") as log:
            self.process = subprocess.Popen(
                command,
                cwd=folder,
                env=environment(folder, PYTHONPATH=f"{PATIENT}:{ROOT}"),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def read_log(self):
        return (self._folder / "server.log").read_text()

    def wait(self, condition):
        deadline = time.monotonic() + SECONDS
        while not condition():
            assert time.monotonic() < deadline, self.read_log()
            time.sleep(0.02)

    def connect(self):
        link = socket.socket(socket.AF_UNIX)
        link.settimeout(SECONDS)
        self.wait(lambda: link.connect_ex(str(self._folder / "web.sock")) == 0)
        return link

    def get(self, path):
        """Return the body of the response, which is empty if the worker has died."""
        with self.connect() as link, link.makefile("rb") as answer, contextlib.suppress(ConnectionError):
            link.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
            return answer.read().partition(b"\r\n\r\n")[2].decode()
        return ""

    def stop(self, number=signal.SIGTERM):
        self.process.send_signal(number)
        self.process.wait(SECONDS)
