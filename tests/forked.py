"""Starts `python -m MODULE` as a fork of a process that has imported the node, because imports take most of a start.

`start` and `run` take the place of `subprocess.Popen` and `subprocess.run`. They start a new interpreter where a fork
would differ: with a prefix such as `ip netns exec`, or with variables that Python reads at its start. They also do so
outside `serving()`, so benchmarks measure ordinary processes.
"""

import json
import os
import select
import signal
import socket
import subprocess
import sys
import threading
import time
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryFile

ROOT = Path(__file__).parents[1]
ENVIRONMENT = {"PYTHONPATH": str(ROOT), "LC_ALL": "C.UTF-8"}
READ_AT_START = ("PYTHON", "LC_", "LD_", "TZ")

_servers = []


@contextmanager
def serving():
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    command = [sys.executable, "-m", "tests.fork_server"]
    with (
        subprocess.Popen(
            command, stdin=theirs, stdout=subprocess.PIPE, env=ENVIRONMENT, cwd=ROOT
        ) as server,
        ours,
    ):
        theirs.close()
        _servers.append(ours)
        try:
            yield
        finally:
            _servers.remove(ours)
            server.kill()


class Fork:
    """The part of `subprocess.Popen` that the tests use."""

    def __init__(self, command, env, cwd, streams):
        self.args, self.returncode = [str(each) for each in command], None
        request = {
            "module": self.args[2],
            "arguments": self.args[3:],
            "environment": {name: str(value) for name, value in env.items()},
            "directory": str(cwd or Path.cwd()),
        }
        ours, theirs = socket.socketpair()
        with ours, theirs:
            socket.send_fds(_servers[-1], [b"."], [each.fileno() for each in (theirs, *streams)])
            ours.sendall(json.dumps(request).encode() + b"\n")
            self._answers = ours.makefile("rb", buffering=0)
        self.pid = int(self._answers.readline())
        self._lock = threading.Lock()

    def poll(self):
        with self._lock:
            if self.returncode is None and self._has_answer():
                with self._answers:
                    self.returncode = int(self._answers.readline())
        return self.returncode

    def wait(self, timeout):
        end = time.monotonic() + timeout
        while self.poll() is None:
            if time.monotonic() > end:
                raise subprocess.TimeoutExpired(self.args, timeout)
            time.sleep(0.005)
        return self.returncode

    def terminate(self):
        self._send(signal.SIGTERM)

    def kill(self):
        self._send(signal.SIGKILL)

    def _send(self, number):
        if self.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def _has_answer(self):
        poller = select.poll()
        poller.register(self._answers, select.POLLIN)
        return bool(poller.poll(0))


def start(command, *, env, stdout, stderr, stdin=None, cwd=None):
    """The streams are open files."""
    at_start = {name: value for name, value in env.items() if name.startswith(READ_AT_START)}
    with open(os.devnull) as nothing:
        stdin = stdin or nothing
        if _servers and list(command[:2]) == [sys.executable, "-m"] and at_start == ENVIRONMENT:
            return Fork(command, env, cwd, (stdin, stdout, stderr))
        return subprocess.Popen(command, env=env, cwd=cwd, stdin=stdin, stdout=stdout, stderr=stderr)


def run(command, *, env, cwd=None, given="", timeout=300):
    """`given`: standard input, as text or bytes. The result has both outputs as text."""
    with TemporaryFile() as stdin, TemporaryFile() as stdout, TemporaryFile() as stderr:
        stdin.write(given.encode() if isinstance(given, str) else given)
        stdin.seek(0)
        process = start(command, env=env, cwd=cwd, stdin=stdin, stdout=stdout, stderr=stderr)
        try:
            status = process.wait(timeout)
        finally:
            process.kill()
            process.wait(timeout)
        stdout.seek(0)
        stderr.seek(0)
        return subprocess.CompletedProcess(
            command, status, stdout.read().decode(), stderr.read().decode()
        )
