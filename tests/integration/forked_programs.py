"""Like `programs`, but each program is a fork of a process that has loaded the library, which saves most of its time.

Use `programs` for a test of imports, of the library's start, of memory or of descriptors. A command gets a new
interpreter here, too, if it has an option or a variable that Python reads at its start.
"""

import atexit
import functools
import os
import select
import shlex
import subprocess
import sys
import tempfile
import threading
from contextlib import ExitStack
from pathlib import Path

from tests import fork_client, forked
from tests.integration import programs
from tests.integration.programs import PATIENT, ROOT
from tests.short_paths import find_short_parent

FORKING = Path(__file__).parent / "forking"
SEARCH_PATHS = (str(ROOT), f"{PATIENT}:{ROOT}")
READ_AT_START = ("PYTHON", "LANG", "LC_", "LD_", "TZ")
LANGUAGE = {"LANG": os.environ["LANG"]} if "LANG" in os.environ else {}


@functools.cache
def _start_server():
    stack = ExitStack()
    atexit.register(stack.close)
    scratch = stack.enter_context(tempfile.TemporaryDirectory(dir=find_short_parent()))
    command, variables = [sys.executable, "-P", "/dev/fd/255"], {"PYTHONPATH": f"{FORKING}:{ROOT}"}
    return stack.enter_context(forked.open_server(command, env=LANGUAGE | variables, cwd=scratch))


class _Fork(subprocess.Popen):
    """`Popen` provides the pipes, and the fork server provides the process and its exit status."""

    def __init__(self, command, *, env, cwd=".", start_new_session=False, **streams):
        self._is_new_session = start_new_session
        self._request = (
            command[1:],
            {name: str(value) for name, value in env.items()},
            os.path.abspath(cwd),
        )
        self._lock = threading.Lock()
        super().__init__(command, **streams)

    def _execute_child(self, *arguments):
        pipes = arguments[10:16]
        stdin, _, _, stdout, _, stderr = pipes
        streams = [own if given == -1 else given for own, given in enumerate((stdin, stdout, stderr))]
        self._answers = fork_client.request_fork(
            _start_server(), *self._request, streams, new_session=self._is_new_session
        )
        self.pid = int(self._answers.readline())
        self._close_pipe_fds(*pipes)

    def poll(self):
        if self._lock.acquire(blocking=False):
            try:
                self._read_status(0)
            finally:
                self._lock.release()
        return self.returncode

    def wait(self, timeout=None):
        with self._lock:
            self._read_status(timeout)
        if self.returncode is None:
            raise subprocess.TimeoutExpired(self.args, timeout)
        return self.returncode

    def _read_status(self, seconds):
        if self.returncode is not None:
            return
        poller = select.poll()
        poller.register(self._answers, select.POLLIN)
        if poller.poll(None if seconds is None else max(seconds, 0) * 1000):
            with self._answers:
                self.returncode = int(self._answers.readline())


def start_command(command, *, env, **options):
    """Takes the place of `subprocess.Popen` for `python SCRIPT`, `python -m MODULE` and `python -c CODE`."""
    command = [str(each) for each in command]
    at_start = {name: value for name, value in env.items() if name.startswith(READ_AT_START)}
    is_plain = command[0] == sys.executable and (command[1] in ("-m", "-c") or command[1][0] != "-")
    can_fork = is_plain and at_start.pop("PYTHONPATH", "") in SEARCH_PATHS and at_start == LANGUAGE
    return (_Fork if can_fork else subprocess.Popen)(command, env=env, **options)


def run_command(command, *, given="", **options):
    """Runs the command until its end. `given` is its standard input, and the result has both outputs as text."""
    with start_command(command, **programs.PIPES, **options) as process:
        return programs.finish(process, given)


def shell_python():
    """Returns what a shell script writes in the place of `python`. The program gets no signals from that script."""
    return shlex.join([sys.executable, "-IS", fork_client.__file__, _start_server()])


start = functools.partial(programs.start, launch=start_command)
run = functools.partial(programs.run, launch=start_command)
