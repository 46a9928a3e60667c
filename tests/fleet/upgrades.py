"""Machines that begin with an earlier release. They need the git history."""

import sys

from tests import forked
from tests.fleet.machines import Machine
from tests.releases import ROOT


class UpgradableMachine(Machine):
    """Its node and its commands are forks of the installed release, which saves seconds of imports at each start."""

    server = None

    def install(self, release=None):
        """`release` comes from `serve_release`, and applies from the next start on. The default is this commit."""
        source, self.server = release or (ROOT, None)
        self.environment["PYTHONPATH"] = str(source)
        return self

    def start(self):
        command = [sys.executable, *self.program, "--config", self.config]
        with self.output.open("ab") as output:
            self._process = forked.start(
                command,
                env=self.environment,
                cwd=self.directory,
                stdout=output,
                stderr=output,
                server=self.server,
            )
        self._wait(self.listens, "listen")

    def run(self, *arguments, given="", check=True):
        command = [sys.executable, "-m", "node.cli", "--config", self.config, *arguments]
        done = forked.run(
            command, env=self.environment, cwd=self.directory, given=given, server=self.server
        )
        assert not check or done.returncode == 0, done.stderr
        return done.stdout
