"""The command line as a real process with its own home directory."""

import argparse
import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple, cast

import msgspec
import trio

from tests import forked

ROOT = Path(__file__).parents[2]
Wrap = Callable[[list[str]], list[str]]


def verbs(parser: argparse.ArgumentParser, before: str = "") -> dict[str, tuple[str, set[str]]]:
    """The function and the options of each command, by name. argparse has no public way to list them."""
    found: dict[str, tuple[str, set[str]]] = {}
    for action in parser._actions:  # pyright: ignore[reportPrivateUsage]
        choices: Any = action.choices
        if isinstance(choices, dict):
            for name, each in cast("dict[str, argparse.ArgumentParser]", choices).items():
                found |= verbs(each, f"{before}{name} ")
    options = {action.dest for action in parser._actions}  # pyright: ignore[reportPrivateUsage]
    if parser.get_default("action"):  # several commands share a function
        options.add("action")
    return found or {before.strip(): (parser.get_default("run"), options)}


class Ran(NamedTuple):
    code: int
    out: str
    err: str

    @property
    def json(self) -> Any:
        return msgspec.json.decode(self.out)


class Home:
    """State, configuration and sockets in one directory, without the user's own files."""

    def __init__(self, path: Path, **variables: str) -> None:
        self.path = path
        self.config = path / "config.toml"
        self.socket = path / "control.sock"
        self.ingest = path / "ingest.sock"
        self.state = path / "state"
        self.variables = variables

    def environment(self) -> dict[str, str]:
        return forked.ENVIRONMENT | {
            "PATH": os.environ.get("PATH", ""),
            "HOME": str(self.path),
            "AGGREGATOR_NODE_DIRECTORY": str(self.state),
            "AGGREGATOR_SOCKET": str(self.ingest),
            "AGGREGATOR_SPOOL": str(self.path / "spool"),
            **self.variables,
        }

    async def run(self, *arguments: str, given: bytes = b"", wrap: Wrap = list) -> Ran:
        """Run `aggregator ARGUMENTS` with `given` as standard input. `wrap`: changes the command."""
        return await self.bare("--config", str(self.config), *arguments, given=given, wrap=wrap)

    async def bare(self, *arguments: str, given: bytes = b"", wrap: Wrap = list) -> Ran:
        """Run it without naming a configuration file."""
        command = wrap([sys.executable, "-m", "node.cli", *arguments])
        done = await trio.to_thread.run_sync(
            lambda: forked.run(command, env=self.environment(), given=given)
        )
        return Ran(done.returncode, done.stdout, done.stderr)
