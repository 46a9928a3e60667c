"""Runs checks, and lists those that full and light nodes share."""

import inspect
from collections.abc import Callable
from typing import Any

import structlog
import trio

from node.api.schemas.status import Finding
from node.ops.doctor import machine, sockets, units
from node.ops.doctor.case import Case, unknown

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
    "fault": machine.check_faults,
    "kernel": units.check_kernel,
}

log = structlog.get_logger("doctor")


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
