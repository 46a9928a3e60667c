"""Runs the one or two turns of an engine. Each turn has a new sandbox, and both share the limits of one check."""

from collections.abc import Awaitable, Callable, Mapping

import structlog
import trio
from msgspec.structs import replace

from aggregator.pulls.agent.turns import choose_turn, needs_second_turn, plan_second_turn
from aggregator.pulls.fix import Checked, Checkout, Fix
from node.sandbox.start import Limits, SandboxError

_LEAST_TIME = 1 / 10  # A second turn starts only if this share of the time is left.

_RunTurn = Callable[[Fix, Mapping[str, str], Limits], Awaitable[Checked]]

log = structlog.get_logger("pulls")


async def take_turns(
    fix: Fix,
    environment: Mapping[str, str],
    limits: Limits,
    run_turn: _RunTurn,
    read_checkout: Callable[[], Checkout],
) -> Checked:
    """Raises `SandboxError` only for the first turn, because a failed second turn still leaves a result."""
    deadline = trio.current_time() + limits.seconds
    first = await run_turn(fix, environment, limits)
    has_time = deadline - trio.current_time() >= _LEAST_TIME * limits.seconds
    is_our_agent = "AGENT_MODEL_NAME" in environment
    has_budget = bool(first.usage) or not is_our_agent
    if has_time and has_budget and needs_second_turn(fix, first):
        checkout = await trio.to_thread.run_sync(read_checkout)
        revision = await trio.to_thread.run_sync(plan_second_turn, fix, first, checkout)
        left = limits._replace(seconds=max(0, deadline - trio.current_time()))
        try:
            second = await run_turn(revision, {**environment, "AGENT_USAGE": first.usage}, left)
        except SandboxError as error:
            log.warning("the coding agent's second turn failed", reason=str(error))
            second = Checked(failed_before=True, passed_after=False, changes=(), output="")
        result = choose_turn(first, second)
    else:
        result = first
    # The messages and the usage serve only the second turn, so they are neither stored nor published.
    return replace(result, failures=tuple((name, "") for name, _ in result.failures), usage="")
