"""Whether the services that `aggregator units enable` has chosen are watched."""

import subprocess

from aggregator.client.unit_choice import WATCHER, find_unit_folder, is_any_enabled
from node.api.schemas.status import Finding
from node.ops.doctor.case import Case, ok, problem, unknown

SECONDS = 5.0


def check_units(case: Case) -> list[Finding]:
    scopes = (False,) if case.is_service else (False, True)
    return [
        check_watcher(user)
        for user in scopes
        if is_any_enabled(find_unit_folder(user, case.environment))
    ]


def check_watcher(user: bool) -> Finding:
    scope = " --user" if user else ""
    command = f"systemctl{scope} show --property=LoadState,ActiveState {WATCHER}".split()
    try:
        shown = subprocess.run(command, capture_output=True, timeout=SECONDS, check=True).stdout.split()  # noqa: S603
    except (OSError, subprocess.SubprocessError):
        return unknown("units", "systemd did not answer", f"systemctl{scope} status {WATCHER}", WATCHER)
    if b"ActiveState=active" in shown:
        return ok("units", "is running", WATCHER)
    if b"LoadState=not-found" in shown:
        remedy = f"aggregator units enable{scope}, with the same services as before"
    else:
        remedy = f"systemctl{scope} enable --now {WATCHER}"
    found = "is not running, so crashes of services that restart are not counted"
    return problem("units", found, remedy if user else f"as root: {remedy}", WATCHER)
