"""Find the problems of this machine, and say how to fix them. Nothing is changed.

A running node examines itself. Without one, `aggregator doctor` examines what a node would find at its start.
"""

import inspect
from collections.abc import Callable
from typing import Any

import structlog
import trio

from node.api.schemas import Finding
from node.ops.doctor import fleet, github, machine, sockets
from node.ops.doctor.case import Case, NodeFacts, make_case, unknown

__all__ = ["Case", "NodeFacts", "examine", "make_case"]


async def check_sandbox(case: Case) -> list[Finding]:
    pulls = case.config.pulls
    return await machine.check_sandbox(pulls.repositories, pulls.network)


# A check returns one finding, a list of them, or None if it does not apply.
CHECKS: dict[str, Callable[[Case], Any]] = {
    "directory": machine.check_directory,
    "file": machine.check_files,
    "database": machine.check_database,
    "spool": machine.check_spools,
    "socket": sockets.check_sockets,
    "program": machine.check_programs,
    "sentry": sockets.check_sentry,
    "token": github.check_token,
    "repository": github.check_repositories,
    "route": github.check_routes,
    "clock": fleet.check_clock,
    "key": fleet.check_key,
    "machines": fleet.check_machines,
    "notify": fleet.check_notify,
    "pulls": github.check_pulls,
    "sandbox": check_sandbox,
}

log = structlog.get_logger("doctor")


async def examine(case: Case) -> list[Finding]:
    """Run all checks. If one fails, the others still run."""
    found: list[Finding] = []
    for name, check in CHECKS.items():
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
