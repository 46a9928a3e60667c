"""Where an error has occurred, and whether it was frequent.

Each run asks this about thousands of issues, so the summaries in memory answer where they can. They tell neither
services nor excluded occurrences apart, so the counts of such errors are read from the disk.
"""

from typing import NamedTuple

from aggregator.base.times import DAY
from aggregator.counts.facets import Excluding, count_facets
from aggregator.counts.summary import ErrorSummary
from aggregator.counts.tally import OTHER, Tally, Total
from aggregator.issues.life.filed import Filed
from aggregator.issues.rules.counting import without_excluded
from aggregator.knowledge.deploys.release_order import list_failed_releases
from aggregator.knowledge.deploys.releases import UNNAMED, find_spans
from aggregator.knowledge.totals import possible_facets, signatures_of

FREQUENT = 10  # occurrences in the day before the last one


class Places(NamedTuple):
    """Where one service had an error within 30 days. An empty name stands for occurrences without one."""

    releases: set[str]
    environments: set[str]


class Failures:
    """The occurrences of a canonical group that has counts, as far as its issue is about them."""

    def __init__(self, group: str, filed: Filed) -> None:
        self._group, self._filed, self._known = group, filed, filed.known
        self._signatures = signatures_of(group, filed.known)
        self._summaries = list(filter(None, map(filed.known.history.summary, self._signatures)))
        self._are_summaries_exact = all(map(_has_all_names, self._summaries)) and self._is_whole()

    def may_be_frequent(self) -> bool:
        """This cheap test avoids reading the counts of most rare errors."""
        start = 0.0
        if self._are_summaries_exact:
            start = max(each.last for each in self._summaries) - DAY - self._filed.window
        periods = (counts for each in self._summaries for _, counts in each.all_counts())
        return (
            sum(count for counts in periods for at, count in counts.items() if at >= start) >= FREQUENT
        )

    def is_frequent(self) -> bool:
        spans = self._filed.spans(self._group)
        start = max((span.counts.last for span in spans), default=0.0) - DAY
        return sum(_estimate_since(start, span.counts) for span in spans) >= FREQUENT

    def find_places(self, service: str) -> Places:
        if not self._are_summaries_exact:
            return self._read_places(service)
        releases = {name for each in self._summaries for name in each.releases or ()}
        environments = {name for each in self._summaries for name in each.environments or ()}
        return Places(releases, environments)

    def _read_places(self, service: str) -> Places:
        ledger, history, shared = self._known
        # An occurrence that a rule excludes still proves that its release has the error.
        places = Places(list_failed_releases(self._group, service, self._known) - {UNNAMED}, set())
        for span in find_spans(
            self._signatures, ledger, history, without_excluded(shared, service.__eq__)
        ):
            places.releases.update(span.releases)
            places.environments.update(each.environment for each in count_facets(span.counts, service))
        return places

    def _is_whole(self) -> bool:
        """Whether the error has only one service, and no rule excludes a part of it."""
        if len(self._known.ledger.all_services(self._signatures)) > 1:
            return False
        counts = without_excluded(self._known.shared)
        if not isinstance(counts, Excluding):
            return True
        facets = possible_facets(self._signatures, self._known, None)
        return facets is not None and not any(map(counts.excludes, facets))


def _has_all_names(summary: ErrorSummary) -> bool:
    return all(names and OTHER not in names for names in (summary.releases, summary.environments))


def _estimate_since(start: float, counts: Tally | Total) -> float:
    """A day of the history has only its first and last time, so its occurrences are taken to be evenly spread."""
    if counts.first >= start:
        return counts.count
    if counts.last <= start:
        return 0
    return counts.count * (counts.last - start) / (counts.last - counts.first)
