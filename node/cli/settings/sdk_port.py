"""Lets systemd hold the port for SDKs while the system's service or the user's service restarts."""

import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

from aggregator.reporters.units.choice import find_unit_folder
from node.cli.command import Cli
from node.config.load import standard_files

SERVICE, SOCKET = "error-aggregator.service", "error-aggregator-sentry.socket"


class PortUnit(NamedTuple):
    """The socket unit of the port. Its methods return whether they have succeeded."""

    link: Path  # It exists while the unit is enabled.
    options: tuple[str, ...] = ()  # These options of systemctl select the user's manager.

    def hold(self, address: str) -> bool:
        """Enable the unit, and restart the service so that it uses the unit."""
        if address not in (self._run("show", "--property=Listen", "--value", SOCKET) or "").split():
            return False
        return self.link.exists() or self._change("enable")

    def release(self) -> bool:
        """Disable the unit, and restart the service, which holds the socket too."""
        return not self.link.exists() or self._change("disable", "--now")

    def _change(self, *verb: str) -> bool:
        steps = ((*verb, SOCKET), ("try-restart", SERVICE))
        return all(self._run("--quiet", *step) is not None for step in steps)

    def _run(self, *arguments: str) -> str | None:
        systemctl = shutil.which("systemctl")
        if not systemctl:
            return None
        command = [systemctl, *self.options, *arguments]
        done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)  # noqa: S603  # fixed words
        return None if done.returncode else done.stdout


def find_port_unit(cli: Cli, settings_file: str) -> PortUnit | None:
    """The unit of the service that reads this file, or None if no service does."""
    users_file, systems_file = map(str, standard_files(cli.environment))
    folder = find_unit_folder(settings_file == users_file, cli.environment)
    link = folder / "sockets.target.wants" / SOCKET
    if settings_file == systems_file:
        return PortUnit(link)
    # The socket starts the service, which a user who runs the node by hand does not want.
    is_enabled = link.exists() or (folder / "default.target.wants" / SERVICE).exists()
    return PortUnit(link, ("--user",)) if settings_file == users_file and is_enabled else None
