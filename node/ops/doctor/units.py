"""Whether the services that `aggregator units enable` has chosen are watched, and the kernel's messages are read."""

import subprocess
from contextlib import suppress
from pathlib import Path

from aggregator.reporters.units.choice import WATCHER, find_unit_folder, is_any_enabled
from node.api.schemas.status import Finding
from node.ops.doctor.case import Case, advice, ok, problem, unknown

SECONDS = 5.0
KERNEL = "error-aggregator-kernel.service"
PCI_DEVICES = Path("/sys/bus/pci/devices")  # The node's unit hides the GPUs in /dev.
# Only NVIDIA and AMD count, because most servers have another vendor's chip for their console.
GPU_VENDORS = ("0x10de", "0x1002")
GPU_CLASSES = ("0x03", "0x12")  # display controllers and accelerators


def check_units(case: Case) -> list[Finding]:
    scopes = (False,) if case.is_service else (False, True)
    return [
        check_watcher(user)
        for user in scopes
        if is_any_enabled(find_unit_folder(user, case.environment))
    ]


def check_watcher(user: bool) -> Finding:
    scope = " --user" if user else ""
    shown = _show_unit(WATCHER, scope)
    if shown is None:
        return unknown("units", "systemd did not answer", f"systemctl{scope} status {WATCHER}", WATCHER)
    if b"ActiveState=active" in shown:
        return ok("units", "is running", WATCHER)
    if b"LoadState=not-found" in shown:
        remedy = f"aggregator units enable{scope}, with the same services as before"
    else:
        remedy = f"systemctl{scope} enable --now {WATCHER}"
    found = "is not running, so crashes of services that restart are not counted"
    return problem("units", found, remedy if user else f"as root: {remedy}", WATCHER)


def check_kernel(case: Case) -> Finding | None:
    """This is only advice. A container gets none, because the unit belongs on its host."""
    shown = _show_unit(KERNEL) if _has_gpu() else None
    if shown is None:
        return None
    if b"ActiveState=active" in shown:
        return ok("kernel", "is running", KERNEL)
    if not case.is_service:  # The unit reports only to the node of the system.
        suggestion = "keep `aggregator follow --kernel` running"
    elif b"LoadState=not-found" in shown:
        suggestion = f"as root: aggregator units install, and then systemctl enable --now {KERNEL}"
    else:
        suggestion = f"as root: systemctl enable --now {KERNEL}"
    found = f"this machine has a GPU, but {KERNEL} does not run, so GPU faults may go unnoticed"
    return advice("kernel", found, suggestion)


def _has_gpu() -> bool:
    for device in PCI_DEVICES.glob("*"):
        with suppress(OSError):
            vendor, kind = (device / "vendor").read_text(), (device / "class").read_text()
            if vendor.startswith(GPU_VENDORS) and kind.startswith(GPU_CLASSES):
                return True
    return False


def _show_unit(name: str, scope: str = "") -> list[bytes] | None:
    """Its states, such as `ActiveState=active`. None: systemd did not answer."""
    command = f"systemctl{scope} show --property=LoadState,ActiveState {name}".split()
    try:
        return subprocess.run(command, capture_output=True, timeout=SECONDS, check=True).stdout.split()  # noqa: S603
    except OSError, subprocess.SubprocessError:
        return None
