"""Records the first release in which a fixed error came back. Every full node does this, and all find the same one."""

import structlog
import trio

from aggregator.base.steps import Slowly
from aggregator.knowledge.totals import Knowledge, services_of, signatures_of
from aggregator.releases.returns import add_returns
from aggregator.state import canonical, kinds
from aggregator.state.outages import is_outage
from aggregator.state.returns import ReleaseReturn
from node.api.releases.readiness import why_not_ready
from node.api.services import Services
from node.clock import run_in_slices
from node.store import StoreError

EVERY = 300.0  # seconds

log = structlog.get_logger("releases")


async def keep_recording(services: Services) -> None:
    """Until cancelled. A return must be recorded even if nobody asks before its counts expire."""
    while True:
        await trio.sleep(EVERY)
        try:
            await record_returns(services)
        except StoreError as error:
            log.error("could not record the release in which an error returned", reason=str(error))


async def record_returns(services: Services) -> None:
    """Raises `StoreError`."""
    if why_not_ready(services):
        return
    shared = services.known.shared
    endings = (kinds.CLOSING.name, kinds.RESOLVE.name, kinds.ISSUE_LOG.name)
    names = {each.names[0] for kind in endings for each in shared.decisions(kind) if each.value}
    found = await run_in_slices(_find_returns(names, services))
    for group, returns in found.items():
        await services.state.decide(*kinds.RETURNS.change(group, value=returns))


def _find_returns(names: set[str], services: Services) -> Slowly[dict[str, list[ReleaseReturn]]]:
    known, found = services.known, dict[str, list[ReleaseReturn]]()
    for group in {canonical(known.shared, name) for name in names if not is_outage(name)}:
        yield
        if not _has_release(group, known):
            continue
        overall = yield from services.progress.find(group)
        policy, grace = services.filers.policy, services.filers.config.filing.closing_grace
        for repository, progress in overall.by_repository.items():
            routed = services_of(group, known, policy.routed_to(repository))
            if returns := add_returns(group, repository, progress, known, routed, grace):
                # A return in a further repository is recorded the next time.
                found[group] = returns
    return found


def _has_release(group: str, known: Knowledge) -> bool:
    """Whether the error has occurred in a named release within 30 days. It needs no disk."""
    summaries = map(known.ledger.summaries.__getitem__, signatures_of(group, known))
    return any(each.releases is None or any(each.releases) for each in summaries)
