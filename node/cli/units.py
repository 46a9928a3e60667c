"""`aggregator units`: report the systemd services that fail, through `OnFailure=`."""

import contextlib
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path

from aggregator.client import api, journal
from aggregator.client.failed_unit import Ending, report_unit
from node.cli.command import Answer, Cli, Problem, Usage

SYSTEM = Path("/etc/systemd/system")
TEMPLATE = "error-aggregator-failed@.service"
DROP_IN = "error-aggregator-failed.conf"
ON_FAILURE = "[Unit]\nOnFailure=error-aggregator-failed@%n.service\n"
EXEMPT = (TEMPLATE, "error-aggregator-sandbox@.service")  # the template would start itself without end
NO_REPORT = "# This file hides the one in service.d, so that failures of this unit are not reported.\n"
# For installations with pip. `make install` has a template with a sandbox.
OWN_TEMPLATE = """[Unit]
Description=Error aggregator: report the failure of %i
CollectMode=inactive-or-failed
StartLimitIntervalSec=0

[Service]
Type=oneshot
ExecStart="{python}" -P -m aggregator units report {scope}-- %i
"""
ENTRIES = 3_000  # from the end of the journal
SECONDS = 30.0  # for systemctl, journalctl and the node
SETTLE_SECONDS = 3.0  # until the journal has the last lines, and `follow` has reported them

_NAME = re.compile(r"\w[\w:.@\\\-]{0,240}", re.ASCII)
_OTHER_TYPES = (".timer", ".socket", ".path", ".mount", ".target", ".slice", ".scope")


def enable(cli: Cli, units: list[str], every: bool = False, user: bool = False) -> Answer:
    names, folder = _choose(units, every), find_folder(cli, user)
    for name in names:
        if not _exists(name, user):
            raise Problem(
                f"{name} does not exist. To list the services: systemctl list-unit-files -t service"
            )
    files: dict[str, str] = {}
    if not _exists(TEMPLATE, user):
        python = sys.executable.replace("%", "%%")
        files[TEMPLATE] = OWN_TEMPLATE.format(python=python, scope="--user " if user else "")
    if every:
        files |= {f"{name}.d/{DROP_IN}": NO_REPORT for name in EXEMPT}
    files |= {f"{name}.d/{DROP_IN}": ON_FAILURE for name in names or ["service"]}
    _write(folder, files, user)
    return Answer(
        {"units": names, "all": every},
        f"Failures of {', '.join(names) or 'all services'} are now reported.",
    )


def disable(cli: Cli, units: list[str], every: bool = False, user: bool = False) -> Answer:
    names, folder = _choose(units, every), find_folder(cli, user)
    if every:
        files = {str(path.relative_to(folder)): "" for path in folder.glob(f"*.d/{DROP_IN}")}
    else:
        is_on_for_all = (folder / "service.d" / DROP_IN).exists()
        files = {f"{name}.d/{DROP_IN}": NO_REPORT if is_on_for_all else "" for name in names}
    _write(folder, files, user)
    return Answer(
        {"units": names, "all": every},
        f"Failures of {', '.join(names) or 'services'} are no longer reported.",
    )


def report(cli: Cli, unit: str, user: bool = False) -> Answer:
    (unit,) = _choose([unit], every=False)
    ending, invocation = _read_ending(unit, user, cli.environment)
    if ending.result in ("", "success"):
        raise Problem(f"{unit} has not failed. To list the units that have: systemctl --failed")
    api.install(hooks=())
    client = api.installed()
    if client is None:
        return Answer({"reported": False}, "AGGREGATOR_DISABLED is set, so nothing is reported.")
    time.sleep(SETTLE_SECONDS)
    if not report_unit(client, ending, _read_journal(invocation)):
        return Answer({"reported": False}, f"{unit} has reported its failure itself.")
    if not api.flush(SECONDS):
        raise Problem(
            f"neither the node nor the spool took the failure of {unit}. Run: aggregator doctor"
        )
    return Answer({"reported": True}, f"Reported the failure of {unit} ({ending.result}).")


def _read_ending(unit: str, user: bool, environment: Mapping[str, str]) -> tuple[Ending, str]:
    """How the unit ended, and the id of that run."""
    # From version 251 on, systemd passes these. They stay right if the unit has restarted meanwhile.
    if result := environment.get("MONITOR_SERVICE_RESULT"):
        text = environment.get("MONITOR_EXIT_STATUS", "")
        status = int(text) if text.isdecimal() else -getattr(signal, f"SIG{text}", 0)
        return Ending(unit, result, status), environment.get("MONITOR_INVOCATION_ID", "")
    shown = _show(unit, "Result,ExecMainCode,ExecMainStatus,InvocationID", user)
    status = int(shown.get("ExecMainStatus") or 0)
    is_signal = int(shown.get("ExecMainCode") or 0) in (os.CLD_KILLED, os.CLD_DUMPED)
    return Ending(unit, shown.get("Result", ""), -status if is_signal else status), shown.get(
        "InvocationID", ""
    )


def _read_journal(invocation: str) -> list[journal.Entry]:
    """The last entries of one run. Without them, the failure is still reported."""
    fields = ("_SYSTEMD_INVOCATION_ID", "INVOCATION_ID", "USER_INVOCATION_ID", "AGGREGATOR_INVOCATION")
    matches = " + ".join(f"{field}={invocation}" for field in fields).split()
    try:
        text = run_program(*journal.COMMAND, f"--lines={ENTRIES}", *matches) if invocation else ""
    except Problem as problem:
        print(f"aggregator: {problem}", file=sys.stderr)
        return []
    return list(filter(None, map(journal.read_entry, text.split("\n"))))


def _choose(units: list[str], every: bool) -> list[str]:
    if bool(units) == every:
        raise Usage("give the names of services, or --all")
    for unit in units:
        if not _NAME.fullmatch(unit) or unit.endswith(_OTHER_TYPES):
            raise Usage(f"{unit}: expected the name of a service, such as backup or backup.service")
        if unit.startswith("error-aggregator-failed@"):
            raise Usage(f"{unit} cannot report its own failure")
    return [f"{unit.removesuffix('.service')}.service" for unit in units]


def find_folder(cli: Cli, user: bool) -> Path:
    if user:
        return Path(cli.environment.get("XDG_CONFIG_HOME") or Path.home() / ".config") / "systemd/user"
    return SYSTEM


def _write(folder: Path, files: Mapping[str, str], user: bool) -> None:
    """An empty text removes the file."""
    try:
        for name, text in files.items():
            path = folder / name
            if text:
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(text)
            else:
                path.unlink(missing_ok=True)
                with contextlib.suppress(OSError):  # it has other files
                    path.parent.rmdir()
    except PermissionError:
        raise Problem(
            f"cannot write to {folder}: use sudo, or add --user for your own services"
        ) from None
    systemctl(user, "daemon-reload")


def _exists(unit: str, user: bool) -> bool:
    return _show(unit.replace("@.", "@any."), "LoadState", user).get("LoadState") != "not-found"


def _show(unit: str, properties: str, user: bool) -> dict[str, str]:
    lines = systemctl(user, "show", f"--property={properties}", unit).splitlines()
    return {name: value for name, _, value in (line.partition("=") for line in lines)}


def systemctl(user: bool, *arguments: str) -> str:
    return run_program("systemctl", *(["--user"] if user else []), *arguments)


def run_program(*command: str) -> str:
    try:
        done = subprocess.run(  # noqa: S603
            command, capture_output=True, encoding="utf-8", errors="replace", timeout=SECONDS
        )
    except FileNotFoundError:
        raise Problem(f"{command[0]} is not installed. Without systemd, use `aggregator exec`") from None
    except subprocess.TimeoutExpired:
        raise Problem(f"{command[0]} did not answer within {SECONDS:.0f} s") from None
    if done.returncode:
        raise Problem(f"{command[0]} failed: {' '.join(done.stderr.split())}")
    return done.stdout
