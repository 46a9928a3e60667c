"""`aggregator machines check` tells a scheduler whether this machine is broken, and `machines clear` ends a fault."""

import time
from collections.abc import Iterable

from aggregator.base.text import rfc3339
from aggregator.client.disks import is_out_of_space, measure_fullest_disk
from aggregator.machines.wordings import FULL_PERCENT, NODE_HAS_NO_SPACE, FaultKind
from node.api.client import Refused, Unreachable
from node.api.schemas.faults import MachineHealth, OwnFault
from node.api.words.answers import ago, safe
from node.cli.command import DONE, PROBLEM, UNREACHABLE, Answer, Cli, complain
from node.cli.tables import wrap
from node.config import SetupError

_HARDWARE = "The check passes again after a reboot, or after: aggregator machines clear"
_CLOSE = "Also close the machine's issue, so that later errors are not held."
_SPACE = f"The check passes again when every disk is less than {FULL_PERCENT} % full."


def check(cli: Cli, **_listing: bool) -> Answer | int:
    """Only a fault exits with 1, because schedulers drain the machine on that."""
    try:
        found = _read_health(cli)
    except (Refused, SetupError, OSError) as error:
        return complain(f"no verdict: {error}", UNREACHABLE)
    return Answer(found, _format_check, PROBLEM if found.faults else DONE)


def clear(cli: Cli, **_listing: bool) -> Answer:
    found = cli.node.clear_machine(_measure_disk())
    return Answer(found, _format_clear, PROBLEM if found.faults else DONE)


def _read_health(cli: Cli) -> MachineHealth:
    """A node cannot start on a full disk, so that one fault needs no answer from the node."""
    disk = _measure_disk()
    try:
        return cli.node.check_machine(disk)
    except Unreachable:
        if disk < FULL_PERCENT or not is_out_of_space(cli.places.directory):
            raise
    from aggregator.machines.faults import sign_fault  # The ordinary check starts faster without it.

    machine = cli.loaded.config.node.machine_name
    fault = OwnFault(
        error=sign_fault(machine, FaultKind.FULL_DISK),
        kind=FaultKind.FULL_DISK.value,
        since=rfc3339(time.time()),
        evidence=f"{NODE_HAS_NO_SPACE}, and does not answer",
    )
    return MachineHealth(machine=machine, faults=[fault])


def _measure_disk() -> int:
    return measure_fullest_disk() or 0


def _format_check(health: MachineHealth) -> str:
    """The first line stands alone, so that a script can pass it on as the reason for draining."""
    if not health.faults:
        return f"{safe(health.machine)} has no known fault."
    lines = [safe(f"{health.machine} has a {each.kind}: {each.evidence}") for each in health.faults]
    since = min(each.since for each in health.faults)
    return "\n".join([*lines, f"It was noticed {ago(since)}.", *_list_remedies(health.faults)])


def _list_remedies(faults: Iterable[OwnFault]) -> list[str]:
    return sorted({_SPACE if each.kind == FaultKind.FULL_DISK.value else _HARDWARE for each in faults})


def _format_clear(health: MachineHealth) -> str:
    parts: list[str] = []
    if health.cleared:
        kinds = " and the ".join(each.kind for each in health.cleared)
        parts += wrap(safe(f"Cleared the {kinds} of {health.machine}. {_CLOSE}"), 0)
    if health.faults or not health.cleared:
        parts.append(_format_check(health))
    return "\n".join(parts)
