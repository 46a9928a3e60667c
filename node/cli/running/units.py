"""`aggregator units`: choose the systemd services whose failures are reported.

The watcher finds their failed runs in the journal. `OnFailure=` still works if `LogLevelMax=` hides the entry,
or if the user may not read the journal. Both call `report_run`, which counts a run once.
"""

import contextlib
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path

from aggregator.client import api
from aggregator.reporters.units.choice import DROP_IN, WATCHER, find_unit_folder, is_any_enabled
from aggregator.reporters.units.failed_unit import Ending
from aggregator.reporters.units.runs import SECONDS, SETTLE_SECONDS, Manager, report_run
from node.cli.command import Answer, Cli, Problem, Usage

UNITS = Path(__file__).parents[2] / "systemd"
TEMPLATE = "error-aggregator-failed@.service"
ON_FAILURE = "[Unit]\nOnFailure=error-aggregator-failed@%n.service\n"
EXEMPT = (TEMPLATE, "error-aggregator-sandbox@.service")  # the template would start itself without end
NO_REPORT = "# This file hides the one in service.d, so that failures of this unit are not reported.\n"

_NAME = re.compile(r"\w[\w:.@\\\-]{0,240}", re.ASCII)
_OTHER_TYPES = (".timer", ".socket", ".path", ".mount", ".target", ".slice", ".scope")


def enable(cli: Cli, units: list[str], every: bool = False, user: bool = False) -> Answer:
    names, folder = _choose(units, every), find_folder(cli, user)
    for name in names:
        if not _exists(name, user):
            raise Problem(
                f"{name} does not exist. To list the services: systemctl list-unit-files -t service"
            )
    files = {name: _make_unit(name, user) for name in (TEMPLATE, WATCHER) if not _exists(name, user)}
    if every:
        files |= {f"{name}.d/{DROP_IN}": NO_REPORT for name in EXEMPT}
    files |= {f"{name}.d/{DROP_IN}": ON_FAILURE for name in names or ["service"]}
    _write(folder, files, user)
    systemctl(user, "enable", "--now", WATCHER)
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
    if not is_any_enabled(folder) and _exists(WATCHER, user):
        systemctl(user, "stop", WATCHER)
    return Answer(
        {"units": names, "all": every},
        f"Failures of {', '.join(names) or 'services'} are no longer reported.",
    )


def report(cli: Cli, unit: str, user: bool = False) -> Answer:
    (unit,) = _choose([unit], every=False)
    ending, invocation = _read_ending(unit, user, cli.environment)
    if ending.result in ("", "success"):
        raise Problem(f"{unit} has not failed. To list the units that have: systemctl --failed")
    if api.disabled():
        return Answer({"reported": False}, "AGGREGATOR_DISABLED is set, so nothing is reported.")
    time.sleep(SETTLE_SECONDS)
    try:
        if not report_run(Manager(user), ending, invocation):
            return Answer({"reported": False}, f"{unit} has reported its failure itself.")
    except ConnectionError:
        raise Problem(
            f"neither the node nor the spool took the failure of {unit}. Run: aggregator doctor"
        ) from None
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


def _make_unit(name: str, user: bool) -> str:
    """For an installation with pip alone. The sandbox is left out, because it may hide that node's socket."""
    text = ((UNITS / "user" if user else UNITS) / name).read_text()
    return fill_unit(text.partition("\n# The sandbox")[0], sys.executable)


def fill_unit(text: str, python: str) -> str:
    """The units name the paths of the Debian package. A wheel has other paths, and no docs."""
    program = '"{}"'.format(python.replace("%", "%%"))
    text = text.replace("=/usr/lib/error-aggregator/bin/python", f"={program}")
    text = text.replace("=/usr/bin/aggregator", f"={program} -P -m aggregator")
    return re.sub(r"(?m)^Documentation=.*\n", "", text)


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
    return find_unit_folder(user, cli.environment)


def _write(folder: Path, files: Mapping[str, str], user: bool) -> None:
    """An empty text removes the file."""
    try:
        for name, text in files.items():
            path = folder / name
            if path.is_file() and text and path.read_bytes() == text.encode():
                continue  # its time tells the watcher since when failures count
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
