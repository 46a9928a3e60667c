"""The stage of the demo: one directory, and all processes that were started in it.

Leaving the stage ends the processes and removes the directory, even after Ctrl-C or an error. With `keep` all processes
continue to run, and a script in the directory cleans up later.
"""

import os
import shlex
import shutil
import sys
from collections.abc import Generator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from importlib.metadata import version
from pathlib import Path

import node
from tests.demo.actor import Actor, free_ports
from tests.demo.cast import NODES, Program
from tests.demo.hub import Hub
from tests.demo.planted import Secrets
from tests.demo.process import Broken, Process, Processes, handle_signals
from tests.fleet.package_index import package_index
from tests.short_paths import make_short_directory

INDEX = {
    "Flask": ("3.1.0", "flask"),
    "PyYAML": ("6.0.3", "yaml"),
}
with suppress(ModuleNotFoundError):  # Only the full demo needs ruff, so `make demo` does not install it.
    from ruff import find_ruff_bin

    INDEX["ruff"] = (version("ruff"), Path(find_ruff_bin()))
PACKAGES = Path(node.__file__).resolve().parents[1]
SHOP = Path(__file__).parent / "shop"
AT_ONCE = 6  # programs that run at the same time
WELL_ENOUGH = frozenset({0, 1, 3})  # exit statuses of the shop's programs


class Stage:
    """The stage. `open_stage` creates it and cleans up."""

    def __init__(self, directory: Path, processes: Processes, held: ExitStack) -> None:
        self.directory = directory
        self.secrets = Secrets()
        self.actors: dict[str, Actor] = {}
        self.order: list[str] = []  # names by rank, the filer first; empty: no election yet
        self.kills = 0  # number of killed nodes
        self.lost = 0  # requests for an issue that never reached GitHub
        self.no_sandbox = ""  # why this machine cannot check fixes
        self._index = held.enter_context(package_index(INDEX))
        self._processes = processes
        self._ports = free_ports(held)
        self._did = directory / "did"  # one file per node: what really happened on its machine
        self._said = directory / "said"
        self._shop = Path(
            shutil.copytree(SHOP, directory / "shop", ignore=shutil.ignore_patterns("__pycache__"))
        )
        self._hub: Hub | None = None
        for each in (self._did, self._said, directory / "tmp"):
            each.mkdir()

    @property
    def hub(self) -> Hub:
        """The GitHub stand-in. The first access starts it."""
        if self._hub is None:
            self._hub = Hub(self.directory / "github", self.environment(), self._processes)
            self.secrets.add("GITHUB_TOKEN", self._hub.token)
        return self._hub

    def environment(self) -> dict[str, str]:
        """The environment of all processes. It contains nothing of the user's own environment except PATH."""
        path = os.pathsep.join((str(Path(sys.executable).parent), os.environ.get("PATH", os.defpath)))
        places = {"HOME": str(self.directory / "home"), "TMPDIR": str(self.directory / "tmp")}
        return {
            "PATH": path,
            "PYTHONPATH": str(PACKAGES),
            "LC_ALL": "C.UTF-8",
            "PIP_INDEX_URL": self._index,
            **places,
        }

    def actor(self, name: str) -> Actor:
        """The node with this name. The first call creates it, but does not start it."""
        if name not in self.actors:
            where, hub = self.directory / name, self.hub
            self.actors[name] = Actor(
                name, where, self.environment(), self._processes, next(self._ports), hub
            )
        return self.actors[name]

    @property
    def running(self) -> list[Actor]:
        """The running nodes."""
        return [actor for actor in self.actors.values() if actor.pid]

    def start(self, *names: str) -> None:
        """Start nodes in parallel and wait until all are ready."""
        for name in names:
            self.actor(name).launch()
        for name in names:
            self.actor(name).wait_ready()

    def kill(self, name: str) -> None:
        self.actors[name].kill()
        self.kills += 1

    def run(self, programs: Sequence[Program]) -> None:
        """Run programs of the shop until they end, a few at a time."""
        for some in (programs[i : i + AT_ONCE] for i in range(0, len(programs), AT_ONCE)):
            for each in [self._start(program) for program in some]:
                status = each.wait()
                if status not in WELL_ENOUGH:
                    raise Broken(
                        f"{each.output.stem} ended with the unexpected status {status}{each.last_words()}"
                    )

    def command(self, names: Sequence[str], *arguments: str, given: str = "") -> list[str]:
        """Run `aggregator` for each of these nodes in parallel, and return the outputs.

        Raises `Broken` if a command fails. The output is deleted, because it may contain an invitation.
        """
        running = [self._operate(self.actor(name), arguments, given) for name in names]
        for process in running:
            if process.wait():
                raise Broken(f"aggregator {' '.join(arguments)} failed{process.last_words()}")
        return [process.taken() for process in running]

    def did(self) -> dict[str, dict[str, int]]:
        """How often each bug really happened, by node, as the programs wrote it down."""
        counts: dict[str, dict[str, int]] = {}
        for name in NODES:
            file = self._did / name
            for line in file.read_text().splitlines() if file.exists() else []:
                bug, times = line.split()
                own = counts.setdefault(bug, {})
                own[name] = own.get(name, 0) + int(times)
        return counts

    def write_end(self) -> Path:
        """Write the script that stops the fleet later and removes the directory."""
        script = self.directory / "end"
        kills = "\n".join(f"kill -s KILL -- -{group}" for group in self._processes.running())
        script.write_text(f"#!/bin/sh\n{kills}\nrm -rf {shlex.quote(str(self.directory))}\n")
        script.chmod(0o700)
        return script

    def write_shortcut(self) -> Path:
        """Write a script that runs `aggregator` for the first node, so that the commands for the user stay short."""
        script = self.directory / "aggregator"
        command = (
            str(Path(sys.executable).parent / "aggregator"),
            "--config",
            str(self.actor(NODES[0]).config),
        )
        script.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
        script.chmod(0o700)
        return script

    def _operate(self, actor: Actor, arguments: Sequence[str], given: str) -> Process:
        command = (sys.executable, "-m", "node.cli", "--config", str(actor.config), *arguments)
        output = self._said / f"{actor.name}.{arguments[0]}"
        return self._processes.start(command, self.environment(), self.directory, output, given)

    def _start(self, program: Program) -> Process:
        actor = self.actor(program.node)
        paths = {
            "AGGREGATOR_SOCKET": actor.ingest,
            "AGGREGATOR_SPOOL": actor.spool,
            "DEMO_DID": self._did / actor.name,
        }
        own = {name: str(path) for name, path in paths.items()} | {"PATH": os.defpath}
        environment = self.environment() | self.secrets.environment() | own
        return self._processes.start(
            program.arguments, environment, self._shop, self._said / f"{program.name}.log"
        )


@contextmanager
def open_stage(keep: bool = False) -> Generator[Stage]:
    """Open a stage in a new directory. `keep`: leave the processes running, unless the demo is interrupted."""
    with handle_signals() as interrupts:
        processes, left = Processes(interrupts), False
        directory = make_short_directory("aggregator-demo-")
        try:
            with ExitStack() as held:
                yield Stage(directory, processes, held)
            left = keep
        finally:
            interrupts.end()
            if not left:
                processes.kill()
                shutil.rmtree(directory, ignore_errors=True)
