"""Counts the occurrences of one error in one release. It reads the disk."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from aggregator.base.steps import Slowly
from aggregator.counts.facets import count_facets
from aggregator.counts.tally import OTHER
from aggregator.counts.trend import Part, Scope, parts_of
from aggregator.knowledge.deploys.baseline import Baseline
from aggregator.knowledge.deploys.releases import UNNAMED
from aggregator.knowledge.first_seen import FirstSeen
from aggregator.knowledge.totals import Knowledge, signatures_of
from aggregator.state.lookups import rules_of

Selected = list[tuple[Part, int]]  # Each part has the number of its occurrences that were asked for.


class Counted(NamedTuple):
    selected: Selected
    is_exact: bool  # Otherwise the numbers are upper bounds.
    is_excluded: bool = False  # A rule gives none of these occurrences an issue.

    @property
    def total(self) -> int:
        return sum(count for _, count in self.selected)

    @property
    def at_least(self) -> bool:
        """Whether a sender has dropped repeats without counting them."""
        return any(part.counted.at_least for part, _ in self.selected)


class Origin(NamedTuple):
    """The releases in which one service had an error. `UNNAMED` stands for occurrences without a release."""

    first: FirstSeen
    releases: frozenset[str]

    def is_known(self, baseline: Baseline) -> bool:
        names = {self.first.release, *self.releases} - {OTHER}
        if self.first.at >= baseline.unnamed_before:
            names.discard(UNNAMED)
        return any(map(baseline.makes_known, names))


class ReleaseCounter:
    """An empty `environment` selects all environments."""

    def __init__(self, known: Knowledge, environment: str) -> None:
        self._known, self.environment = known, environment
        self._rules = rules_of(known.shared)

    @property
    def selects_all(self) -> bool:
        return not self.environment and not self._rules.may_exclude

    def read_parts(self, group: str, service: str | None = None) -> Slowly[list[Part]]:
        """The counts of a canonical group within 30 days, in one service or in all services."""
        return self.read_signatures(signatures_of(group, self._known), service)

    def read_signatures(
        self, signatures: Iterable[str], service: str | None = None
    ) -> Slowly[list[Part]]:
        parts: list[Part] = []
        for signature in signatures:
            yield
            parts += parts_of(signature, self._known.ledger, self._known.history, by_lateness=True)
        return [part for part in parts if service in (None, part.service)]

    def count(self, parts: Sequence[Part], release: str) -> Counted:
        """Occurrences that a rule excludes count only if their environment is selected."""
        if not release:
            return Counted([], is_exact=True)
        selected, is_exact = Scope(0.0, release=release, environment=self.environment).select(parts)
        if self.environment or not self._rules.may_exclude:
            return Counted(selected, is_exact)
        remaining: Selected = []
        for part, count in selected:
            facets = count_facets(part.counted, part.service)
            if left := sum(
                number for facet, number in facets.items() if not self._rules.excludes(facet)
            ):
                remaining.append((part, min(count, left)))
                is_exact &= part.counted.count in (count, left)
        return Counted(remaining or selected, is_exact, is_excluded=bool(selected) and not remaining)


def count_by_release(part: Part) -> dict[str, int]:
    """`UNNAMED` has the occurrences without a release. Releases that were counted together are left out."""
    counts = dict(part.counted.releases)
    if (unnamed := part.counted.count - sum(counts.values())) > 0:
        counts[UNNAMED] = unnamed
    counts.pop(OTHER, None)
    return counts


def list_releases(parts: Iterable[Part]) -> set[str]:
    return {name for part in parts for name in count_by_release(part)}
