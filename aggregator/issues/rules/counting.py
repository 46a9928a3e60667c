"""Applies the rules of the fleet to the counts of a group."""

from collections import Counter

from aggregator.base.steps import Slowly
from aggregator.counts.facets import Excluding, Facet, count_facets, select_days, select_sums
from aggregator.counts.tally import ServiceFilter
from aggregator.knowledge.totals import Knowledge, Policy, find_members, signatures_of
from aggregator.state import SharedState
from aggregator.state.lookups import rules_of
from aggregator.state.outages import is_outage


def without_excluded(shared: SharedState, services: ServiceFilter = lambda _: True) -> ServiceFilter:
    """`services` without the occurrences that a rule gives no issue."""
    rules = rules_of(shared)
    return Excluding(services, rules.excludes) if rules.may_exclude else services


def counted_in(repository: str, shared: SharedState, policy: Policy) -> ServiceFilter:
    """Selects the occurrences that an issue in this repository is about."""
    return without_excluded(shared, policy.routed_to(repository))


def facets_of(
    group: str, known: Knowledge, counts: ServiceFilter | None = None, since: float = 0.0
) -> Slowly[Counter[Facet]]:
    """The occurrences of a canonical group within the lookback, else those of the history.

    `since`: only the sums that last until this moment, in Unix seconds.
    """
    ledger, history, _ = known
    if is_outage(group):
        members = yield from find_members(group, known, counts)
        periods = {
            signature: max(since, each.total.first)
            for each in members
            for signature in signatures_of(each.group, known)
        }
    else:
        periods = dict.fromkeys(signatures_of(group, known), since)
    facets = Counter[Facet]()
    for is_aged in (False, True):
        for signature, start in periods.items():
            yield
            sums = select_sums(ledger.sums(signature, ledger.windows_of(signature, is_aged)), counts)
            days = select_days(history.days(signature), counts) if is_aged else []
            for source, counted in (*zip(sums, sums, strict=True), *days):
                if counted.last >= start:
                    facets.update(count_facets(counted, source.service))
        if facets:
            break
    return facets
