"""The checks of a full node."""

from node.ops.doctor import COMMON_CHECKS, Checks, check_sandbox, fleet, github

CHECKS: Checks = {
    **COMMON_CHECKS,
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
