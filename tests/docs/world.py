"""A home directory in which the documented commands run unchanged, with a node that answers them."""

import os
import socket
import subprocess
import sys
from collections.abc import Generator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from node.config.load import standard_files
from tests import forked
from tests.docs.commands import ROOT, Command
from tests.fleet.founding import reserve
from tests.fleet.shop import eventually
from tests.isolation import find_real_path

# A minimal netcat for `nc -NU SOCKET`, because not every machine has one with Unix sockets.
NETCAT = """\
import socket, sys
with socket.socket(socket.AF_UNIX) as there:
    there.connect(sys.argv[2])
    there.sendall(sys.stdin.buffer.read())
    there.shutdown(socket.SHUT_WR)
    sys.stdout.write(there.makefile().read())
"""
SECONDS = 180.0


class World:
    """A separate machine, as far as the commands can tell. `reserved` keeps its port.

    Its commands use the fork server. With `forking=False`, each one starts an interpreter, as it does for a user.
    """

    def __init__(self, path: Path, reserved: ExitStack, forking: bool = True) -> None:
        self.path, self.programs, self.runtime = path, path / "bin", path / "run"
        # Replacements in the commands. All nodes are on one machine here, and an invitation permits that only with an
        # option.
        self.names = {"aggregator invite": "aggregator invite --allow-loopback"}
        for each in (self.programs, self.runtime):
            each.mkdir(parents=True)
        cli = forked.shell_command("node.cli") if forking else f'"{sys.executable}" -m node.cli'
        self._program("aggregator", f'#!/bin/sh\nexec {cli} "$@"\n')
        self._start = forked.start if forking else subprocess.Popen
        self._program("python3", f'#!/bin/sh\nexec "{sys.executable}" "$@"\n')
        self._program("nc", f"#!{sys.executable}\n{NETCAT}")
        self._program("backup.sh", "#!/bin/sh\necho no space left >&2\nexit 3\n", path)
        self._program("train.sh", "#!/bin/sh\necho step 1\n", path)
        self.environment = {
            "PATH": f"{self.programs}:{os.environ['PATH']}",
            "HOME": str(path),
            "XDG_RUNTIME_DIR": str(self.runtime),
            "AGGREGATOR_NODE_DIRECTORY": str(path / "state"),
            "AGGREGATOR_SOCKET": str(self.runtime / "error-aggregator" / "ingest.sock"),
            "AGGREGATOR_SPOOL": str(path / "spool"),
            "AGGREGATOR_NETWORK_LISTEN": f"/ip4/127.0.0.1/tcp/{reserve(reserved)}",
            "AGGREGATOR_SENTRY_LISTEN": f"127.0.0.1:{reserve(reserved)}",
            "PYTHONPATH": str(ROOT),
            "LC_ALL": "C.UTF-8",
        }
        own, system = standard_files(self.environment)
        # The commands must not read or change the settings of an installed service.
        if os.path.exists(find_real_path(system)):
            own.parent.mkdir(parents=True)
            own.touch(0o600)

    def run(self, command: Command | str, given: str = "", status: int | None = 0) -> str:
        """Return the output. Raises `AssertionError` unless the command exits with `status`; None accepts any."""
        line = command.line if isinstance(command, Command) else command
        for name, value in self.names.items():
            line = line.replace(name, value)
        done = subprocess.run(
            ["/bin/sh", "-c", line],
            input=given,
            capture_output=True,
            text=True,
            env=self.environment,
            cwd=self.path,
            timeout=SECONDS,
        )
        assert status in (None, done.returncode), (
            f"{command}\nstatus {done.returncode}\n{done.stdout}{done.stderr}"
        )
        return done.stdout

    @contextmanager
    def node(self, program=("node.cli", "node"), **variables: str) -> Generator[None]:
        """Run `aggregator node`, or another module that starts a node, within the block."""
        with (self.path / "node.log").open("ab") as log:
            process = self._start(
                [sys.executable, "-m", *program],
                env=self.environment | variables,
                cwd=self.path,
                stdout=log,
                stderr=log,
            )
        try:
            eventually(self._listens, "the node listens", shown=(self.path / "node.log").read_text)
            yield
        finally:
            process.terminate()
            process.wait(SECONDS)

    @contextmanager
    def background(self, command: str) -> Generator[None]:
        """Run a command within the block."""
        with subprocess.Popen(
            ["/bin/sh", "-c", f"exec {command}"], env=self.environment, cwd=self.path
        ) as process:
            try:
                yield
            finally:
                process.kill()

    def _listens(self) -> bool:
        with closing(socket.socket(socket.AF_UNIX)) as probe:
            return probe.connect_ex(self.environment["AGGREGATOR_SOCKET"]) == 0

    def _program(self, name: str, text: str, folder: Path | None = None) -> None:
        path = (folder or self.programs) / name
        path.write_text(text)
        path.chmod(0o755)
