"""Finds the errors of the same type and place, which an issue names."""

import heapq
from collections.abc import Iterable

from aggregator.base.steps import Slowly
from aggregator.counts.sums import Sum
from aggregator.counts.tally import ServiceFilter
from aggregator.counts.tally import total as add_up
from aggregator.issues.bundles import Related
from aggregator.knowledge.totals import Knowledge, filed_number, signatures_of
from aggregator.state import joined
from aggregator.state.outages import is_outage

COMPARED = 20  # signatures of a group that tell its place; a pattern may have a thousand
RELATED = 5  # other groups that an issue names at most


def related_to(
    group: str, repository: str, known: Knowledge, services: ServiceFilter | None = None
) -> Slowly[tuple[Related, ...]]:
    """Up to five other groups of the same type and place, the most frequent first."""
    ledger, _, shared = known

    def find_ends(signatures: Iterable[str]) -> list[Sum]:
        """The sums of the first and the last window. All would cost fifty times as much."""
        found: list[Sum] = []
        for signature in signatures:
            ends: set[int] = set()
            for times in ledger.summaries[signature].windows.values():
                if recent := [at for at in times if at >= ledger.since]:
                    ends.update((min(recent), max(recent)))
            found += ledger.sums(signature, ends)
        return [each for each in found if services is None or services(each.service)]

    def find_first(sums: list[Sum]) -> Sum:
        return min(sums, key=lambda each: (each.user, each.first, each.title))

    yield
    own = [] if is_outage(group) else find_ends(signatures_of(group, known)[:COMPARED])
    if not own or not (related_key := find_first(own).related_key):
        return ()
    others = ledger.groups_related(related_key) - joined(shared, group)
    occurrences = {other: sum(ledger.count(s) for s in ledger.signatures_of(other)) for other in others}
    related: list[Related] = []
    for other in heapq.nsmallest(RELATED, others, key=lambda other: (-occurrences[other], other)):
        yield
        if brief := ledger.brief(ledger.signatures_of(other), services):
            theirs = find_ends(ledger.signatures_of(other))
            count, number = brief.count, filed_number(other, repository, shared)
            example = add_up([("", max(theirs, key=lambda tally: tally.last))])
            related.append(
                Related(other, find_first(theirs).title, count, number, example, brief.at_least)
            )
    return tuple(related)
