"""Machines on loopback that a test sets up with the command line, as an operator does. GitHub stays off."""

import json
import shutil
import sqlite3
import subprocess
import sys
from contextlib import closing

from node.api.releases.readiness import CATCHING_UP
from node.api.schemas.releases import ReleaseFilter
from tests import forked, polling
from tests.fleet.fleet import PATIENCE, FleetNode
from tests.fleet.founding import listening, reserve
from tests.fleet.harness import NO_TICKS


def wait_for(condition):
    return polling.eventually(condition, "the condition", PATIENCE)


def decisions(machine):
    with closing(sqlite3.connect(f"file:{machine.database}?mode=ro", uri=True)) as db:
        return dict(db.execute("SELECT name, value FROM shared_state WHERE kind = 'decision'"))


def let_file(machine, shop):
    asked = {"login": machine.name, "repository": shop.name, "permission": "push"}
    machine.environment |= {
        "GITHUB_TOKEN": shop.hub.steer("/tokens", asked)["token"],
        "AGGREGATOR_GITHUB_API_URL": shop.hub.url,
        "AGGREGATOR_GITHUB_REPOSITORY": shop.name,
        "AGGREGATOR_GITHUB_WRITE_INTERVAL": "1ms",
        "AGGREGATOR_BUNDLE_INTERVAL": NO_TICKS,
        "AGGREGATOR_FILING_ISSUES": "true",
        "AGGREGATOR_FILING_ISSUES_PER_HOUR": "100",
        "AGGREGATOR_FILING_ISSUES_PER_DAY": "100",
    }


class Machine(FleetNode):
    """`stack` kills its node. It reads its spool once an hour, so that tests see what a start or a stop delivers."""

    def __init__(self, directory, stack):
        variables = {"AGGREGATOR_INGEST_SPOOL_INTERVAL": "1h"}
        super().__init__(directory.name, "", directory, listening(reserve(stack)), variables)
        self.state = directory / "state"
        stack.callback(self.kill)

    def run(self, *arguments, given="", check=True):
        command = [sys.executable, "-m", "node.cli", "--config", str(self.config), *arguments]
        done = forked.run(command, env=self.environment, cwd=self.directory, given=given)
        assert not check or done.returncode == 0, done.stderr
        return done.stdout

    def named(self):
        """Its node takes the name of its directory as the host name."""
        self.program = ("-m", "tests.fleet.named_node")
        return self

    def with_programs(self):
        """Programs that run in its environment report to its node, and the node reads its spool every second.

        A program that exits waits only briefly for the node. On a busy machine, its errors go to the spool instead.
        """
        self.environment |= {
            "AGGREGATOR_SOCKET": str(self.socket),
            "AGGREGATOR_SPOOL": str(self.spool),
            "AGGREGATOR_INGEST_SPOOL_INTERVAL": "1s",
        }
        return self

    def found(self):
        self.peer = json.loads(self.run("init", "--json"))["node"]
        self.start()
        return self

    def invite(self, *options):
        return self.run("invite", "--allow-loopback", *options)

    def join(self, invitation, *options):
        self.peer = json.loads(self.run("join", "--json", *options, given=invitation))["node"]
        return self

    def copy_disk(self, original):
        shutil.copytree(original.state, self.state)
        self.peer = original.peer
        return self

    def crash(self, word):
        """A program fails, and reports through the spool. Only its stack trace has `before_WORD`."""
        program = self.directory / "job.py"
        program.write_text(
            "import aggregator\naggregator.install(service='job')\n"
            f"def fail():\n    raise LookupError('no {word} today')\n"
            f"def before_{word}():\n    fail()\nbefore_{word}()\n"
        )
        variables = {
            "AGGREGATOR_SOCKET": str(self.directory / "none"),
            "AGGREGATOR_SPOOL": str(self.spool),
        }
        subprocess.run([sys.executable, program], env=self.environment | variables, capture_output=True)

    def has_stack_trace(self, word):
        rows = [row for row in self.control.errors() if f"no {word} " in row.title]
        return [row.count for row in rows] == [1] and f"before_{word}" in self.run(
            "show", rows[0].signature
        )

    def sees(self, other, state="here"):
        return any((row.peer, row.state) == (other.peer, state) for row in self.control.peers())

    def has_synced_with(self, other):
        return any(row.peer == other.peer and row.lag is not None for row in self.control.peers())

    def wait_linked(self, other):
        """Waits until two full nodes are linked, have synced with each other, and have settled.

        Before a node has settled, it creates no issue, sends no notification of a new error, and admits nobody. It
        settles when it has synced with all its neighbours, so do not call this while one of them is frozen.
        """
        wait_for(lambda: self.sees(other) and other.sees(self))
        wait_for(lambda: self.has_synced_with(other) and other.has_synced_with(self))
        # A lone founder counts as settled until its first neighbour arrives, so this condition comes last.
        wait_for(lambda: self._has_settled_with(other) and other._has_settled_with(self))

    def _has_settled_with(self, other):
        status = self.control.status()
        return status.settled and other.peer in status.peers

    def wait_caught_up(self):
        """Waits until a linked node can judge a release and make a complete digest.

        Both need the fleet's history, which the node may fetch a few seconds after it has settled.
        """
        wait_for(lambda: self.control.release("any", ReleaseFilter()).reason != CATCHING_UP)

    def warnings(self):
        return " ".join(self.control.status().warnings)

    def problems(self):
        """The findings of `doctor` about the fleet."""
        found = json.loads(self.run("doctor", "--offline", "--json", check=False))
        return " ".join(
            each["found"]
            for each in found
            if each["check"] in ("machines", "key") and each["state"] != "ok"
        )
