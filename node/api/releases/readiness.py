"""Whether this node knows enough of the fleet to judge a release, and what may still make its verdict wrong."""

from collections.abc import Sequence

from aggregator.counts.catalog import Entry
from aggregator.counts.history import DAY
from node.api.services import Services

RELIABLE_DAYS = 7  # With fewer days of counts, many old bugs have not occurred yet.

CATCHING_UP = "this node has not caught up with its fleet yet: try again in a minute"
YOUNG = "The fleet has less than seven days of counts, so an old bug may look new."
ALONE = "No other full node is reachable, so the errors that they received last may be missing."


def why_not_ready(services: Services) -> str:
    """It is empty if this node can give a verdict."""
    cluster = services.cluster
    if cluster is None:
        is_joining = services.joiner and services.joiner.why_not_file("")
        return "this node has not joined its fleet yet: see `aggregator status`" if is_joining else ""
    if not cluster.is_running:  # The network is turned off.
        return ""
    if not cluster.election.is_synced():
        return CATCHING_UP
    if cluster.history.has_fetched:
        return ""
    if neighbours := cluster.neighbours():
        return CATCHING_UP if any(not cluster.lacks(each, "history") for each in neighbours) else ""
    # A node that has never heard another one lacks the fleet's counts, however long the others have been away.
    absences = cluster.attendance.absences().values()
    if any(each.is_expected for each in absences) or (
        absences and not any(each.since for each in absences)
    ):
        return "this node has not reached another full node since its start: see `aggregator machines`"
    return ""


def list_warnings(services: Services, entries: Sequence[Entry], environment: str) -> list[str]:
    warnings: list[str] = []
    ledger, cluster = services.known.ledger, services.cluster
    edge = services.context.clock.now() - RELIABLE_DAYS * DAY
    if not ledger.archive.has_months_before(edge) and all(
        each.first > edge for each in ledger.summaries.values()
    ):
        warnings.append(YOUNG)
    if cluster and cluster.is_running and not cluster.neighbours() and cluster.attendance.offline():
        warnings.append(ALONE)
    names = {entry.sources.environments for entry in entries} if environment else ()
    if environment and all(each is not None and environment not in each for each in names):
        known = sorted({name for each in names for name in each or () if name})
        hint = f" Errors have these: {', '.join(known[:10])}." if known else ""
        warnings.append(f"No error has the environment {environment}.{hint}")
    return warnings
