"""The command line in this process: commands run as typed, on real files, without a process for each."""

import contextlib
import io
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any, TextIO
from unittest.mock import patch

from node.cli.command import Cli, execute
from node.cluster import fleet_file
from node.cluster.fleet_file import FleetFile
from tests.integration.run_cli import Home, Ran


class _Output(io.StringIO):
    """Collects what a command writes. Threads that ran before the command keep writing to `original`.

    All threads share `sys.stdout`, so a node in the test's event loop would otherwise log into the command's output.
    """

    def __init__(self, original: TextIO) -> None:
        super().__init__()
        self._original = original
        self._other_threads = set(threading.enumerate()) - {threading.current_thread()}

    def write(self, text: str, /) -> int:
        if threading.current_thread() in self._other_threads:
            return self._original.write(text)
        return super().write(text)


def run_verb(
    verb: Callable[..., Any], cli: Cli, options: dict[str, Any], *, as_json: bool, stdin: str
) -> Ran:
    out, err = _Output(sys.stdout), _Output(sys.stderr)
    with (
        contextlib.redirect_stdout(out),
        contextlib.redirect_stderr(err),
        patch("sys.stdin", io.StringIO(stdin)),
    ):
        code = execute(verb, cli, options, as_json)
    return Ran(code, out.getvalue(), err.getvalue())


class CommandLine(Home):
    """A separate machine, with state, configuration and sockets in one directory."""

    def __init__(self, path: Path, **variables: str) -> None:
        path.mkdir(exist_ok=True)
        super().__init__(path, **variables)

    def do(
        self, verb: Callable[..., Any], *, as_json: bool = False, stdin: str = "", **given: Any
    ) -> Ran:
        """Run a command with these options, under the names of its parameters, and `stdin` as standard input."""
        cli = Cli(self.config, environment=self.environment())
        return run_verb(verb, cli, given, as_json=as_json, stdin=stdin)

    @property
    def fleet(self) -> FleetFile:
        found = fleet_file.read(self.state / fleet_file.NAME)
        assert found is not None
        return found
