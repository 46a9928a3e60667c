"""When an error first occurred, and in which release.

Three sources know this, and each reaches further back: the counts of 30 days, the monthly counts, and the error's
issue. The issue matters for an error that is older than the monthly counts. It gives a time, but no release.
"""

from collections.abc import Collection
from typing import NamedTuple

from aggregator.counts.history import History
from aggregator.counts.ledger import Ledger
from aggregator.counts.tally import OTHER, ServiceFilter
from aggregator.knowledge.deploys.releases import earliest_release, find_spans
from aggregator.state import SharedState, canonical, joined, kinds

MARGIN = 3_600  # An issue must be this many seconds older than the counts, because its time is from another clock.

_Known = tuple[Ledger, History, SharedState]  # This is a `Knowledge`, whose module imports this one.


class FirstSeen(NamedTuple):
    at: float  # Unix seconds
    release: str  # It is empty if the occurrence had no release, or if its release is unknown.


def find_first_seen(
    group: str, known: _Known, services: ServiceFilter | None = None
) -> FirstSeen | None:
    """The first occurrence of a group and of those that are merged with it, in these services."""
    _, _, shared = known
    return date_groups(joined(shared, canonical(shared, group)), known, services)


def date_groups(
    groups: Collection[str], known: _Known, services: ServiceFilter | None = None
) -> FirstSeen | None:
    """Like `find_first_seen`, for exactly these groups."""
    ledger, _, shared = known
    signatures = {name for each in groups for name in ledger.all_signatures_of(each)}
    counted = _find_counted(signatures, groups, known, None)
    recorded = find_recorded(groups, shared)
    if recorded is not None and (counted is None or recorded < counted.at - MARGIN):
        return FirstSeen(recorded, "")
    return counted if services is None else _find_counted(signatures, groups, known, services)


def date_signature(signature: str, known: _Known) -> FirstSeen | None:
    """Like `find_first_seen`, for one signature that has counts within 30 days."""
    ledger, _, shared = known
    own = _find_counted([signature], (), known, None)
    if own is None:
        return None
    group = ledger.group_of(signature)
    recorded = find_recorded([group], shared)
    if recorded is None or recorded >= own.at - MARGIN:
        return own
    # The issue may be that old because of another error that shares it.
    whole = find_first_seen(group, known)
    return whole if whole and whole.at == recorded else own


def _find_counted(
    signatures: Collection[str], groups: Collection[str], known: _Known, services: ServiceFilter | None
) -> FirstSeen | None:
    ledger, history, _ = known
    if services is None or all(map(services, ledger.all_services(signatures))):
        summaries = filter(None, map(history.summary, signatures))
        found = [(each.first, each.first_release) for each in summaries]
    else:
        spans = list(find_spans(signatures, ledger, history, services))
        found = [(min(span.counts.first for span in spans), earliest_release(spans))] if spans else []
    stored = ledger.archive.earliest({*signatures, *groups})
    found += [(at, release) for service, at, release in stored if services is None or services(service)]
    if not found:
        return None
    at, release = min(found)
    return FirstSeen(at, "" if release == OTHER else release)


def find_recorded(groups: Collection[str], shared: SharedState) -> float | None:
    """The earliest time that the issues of these groups record: their first occurrence, or else their creation."""
    times = [fact.since for group in groups for _, fact in shared.facts_about(group)]
    times += filter(None, (shared.read(kinds.FIRST_SEEN, group) for group in groups))
    return min(times, default=None)
