"""Find the problems of this machine, and say how to fix them. Nothing is changed.

A running node examines itself. Without one, `aggregator doctor` examines what a node would find at its start.
"""

import inspect
from collections.abc import Callable
from typing import Any

import structlog
import trio

from node.api.schemas.status import Finding
from node.ops.doctor import machine, sockets, units
from node.ops.doctor.case import Case, NodeFacts, make_case, unknown

__all__ = ["Case", "NodeFacts", "examine", "make_case"]


async def check_sandbox(case: Case) -> list[Finding]:
    pulls = case.config.pulls
    return await machine.check_sandbox(pulls.repositories, pulls.network)


# A check returns one finding, a list of them, or None if it does not apply.
Checks = dict[str, Callable[[Case], Any]]

COMMON_CHECKS: Checks = {
    "directory": machine.check_directory,
    "file": machine.check_files,
    "database": machine.check_database,
    "spool": machine.check_spools,
    "socket": sockets.check_sockets,
    "program": machine.check_programs,
    "sentry": sockets.check_sentry,
    "units": units.check_units,
}

log = structlog.get_logger("doctor")


async def examine(case: Case) -> list[Finding]:
    """Run the checks of a full node."""
    from node.ops.doctor.full import CHECKS  # a light node does without

    return await run_checks(CHECKS, case)


async def run_checks(checks: Checks, case: Case) -> list[Finding]:
    """If one check fails, the others still run."""
    found: list[Finding] = []
    for name, check in checks.items():
        try:
            if inspect.iscoroutinefunction(check):
                result = await check(case)
            else:
                result = await trio.to_thread.run_sync(check, case)
        except Exception as error:
            log.error("a check failed", check=name, reason=repr(error), exc_info=True)
            result = unknown(name, f"the check itself failed ({error!r})", "report this as a bug")
        if isinstance(result, Finding):
            found.append(result)
        elif result:
            found += result
    return found


def __getattr__(name: str) -> Checks:
    """Programs import the checks of a full node from here."""
    if name != "CHECKS":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from node.ops.doctor.full import CHECKS

    return CHECKS
