"""Starts `python -m MODULE` as a fork of a process that has imported the node, because imports take most of a start.

`start` and `run` take the place of `subprocess.Popen` and `subprocess.run`. They start a new interpreter where a fork
would differ: with a prefix such as `prlimit`, or with variables that Python reads at its start. They also do so
outside `serving()`, so benchmarks measure ordinary processes.
"""

import math
import os
import select
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryFile

from tests import fork_client
from tests.short_paths import make_short_directory

ROOT = Path(__file__).parents[1]
ENVIRONMENT = {"PYTHONPATH": str(ROOT), "LC_ALL": "C.UTF-8"}
READ_AT_START = ("PYTHON", "LC_", "LD_", "TZ")

_servers = []


@contextmanager
def serving(**variables):
    """`variables` are for the server itself. The file /proc/PID/environ of each fork shows them, too."""
    command = [sys.executable, "-m", "tests.fork_server"]
    with open_server(command, env=ENVIRONMENT | variables, cwd=ROOT) as address:
        _servers.append(address)
        try:
            yield
        finally:
            _servers.remove(address)


@contextmanager
def open_server(command, *, env, cwd):
    """Runs a program that calls `fork_server.serve`, and yields the path of its socket."""
    with ExitStack() as stack:
        directory = make_short_directory("forks-")
        stack.callback(shutil.rmtree, directory)
        address = str(directory / "server.sock")
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(address)
            listener.listen()
            server = subprocess.Popen(
                [*command, str(listener.fileno())],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                pass_fds=[listener.fileno()],
                env=env,
                cwd=cwd,
            )
        stack.enter_context(server)
        stack.callback(server.kill)
        yield address


def shell_command(module):
    """Returns the beginning of a line for a shell script that does the same as `python -m MODULE`."""
    if _servers:
        return shlex.join([sys.executable, "-IS", fork_client.__file__, _servers[-1], module])
    return shlex.join([sys.executable, "-m", module])


class Fork:
    """The part of `subprocess.Popen` that the tests use."""

    def __init__(self, server, command, env, cwd, streams, **options):
        self.args, self.returncode = [str(each) for each in command], None
        self._answers = fork_client.request_fork(
            server,
            self.args[2:],
            {name: str(value) for name, value in env.items()},
            str(cwd or Path.cwd()),
            [each.fileno() for each in streams],
            **options,
        )
        self.pid = int(self._answers.readline())
        self._descriptor = self._answers.fileno()
        self._lock = threading.Lock()

    def poll(self):
        with self._lock:
            if self.returncode is None and self._wait_answer(0):
                with self._answers:
                    self.returncode = int(self._answers.readline())
        return self.returncode

    def wait(self, timeout=math.inf):
        end = time.monotonic() + timeout
        while self.poll() is None:
            if time.monotonic() > end:
                raise subprocess.TimeoutExpired(self.args, timeout)
            self._wait_answer(0.1)  # Another thread may take the answer meanwhile.
        return self.returncode

    def terminate(self):
        self._send(signal.SIGTERM)

    def kill(self):
        self._send(signal.SIGKILL)

    def _send(self, number):
        if self.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def _wait_answer(self, seconds):
        poller = select.poll()
        poller.register(self._descriptor, select.POLLIN)
        return bool(poller.poll(1000 * seconds))


def _starts_like_server(env):
    at_start = {name: value for name, value in env.items() if name.startswith(READ_AT_START)}
    if env.get("LANG", "C.UTF-8") == "C.UTF-8":  # Without a locale, Python chooses this one.
        at_start.setdefault("LC_ALL", "C.UTF-8")
    return at_start == ENVIRONMENT


def start(command, *, env, stdout, stderr, stdin=None, cwd=None, server=None, new_session=False):
    """The streams are open files. `server` is the result of `open_server`, and replaces the usual server."""
    is_in_namespace = list(command[:3]) == ["ip", "netns", "exec"]
    namespace, inner = (command[3], command[4:]) if is_in_namespace else ("", command)
    if _servers and list(inner[:2]) == [sys.executable, "-m"] and _starts_like_server(env):
        server = server or _servers[-1]
    with open(os.devnull) as nothing:
        stdin = stdin or nothing
        if server:
            streams = stdin, stdout, stderr
            return Fork(server, inner, env, cwd, streams, namespace=namespace, new_session=new_session)
        return subprocess.Popen(
            command,
            env=env,
            cwd=cwd,
            stdin=stdin,
            stdout=stdout,
            stderr=stderr,
            start_new_session=new_session,
        )


def run(command, *, env, cwd=None, given="", timeout=300, server=None):
    """`given`: standard input, as text or bytes. The result has both outputs as text."""
    with TemporaryFile() as stdin, TemporaryFile() as stdout, TemporaryFile() as stderr:
        stdin.write(given.encode() if isinstance(given, str) else given)
        stdin.seek(0)
        process = start(
            command, env=env, cwd=cwd, stdin=stdin, stdout=stdout, stderr=stderr, server=server
        )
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
