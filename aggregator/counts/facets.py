"""Splits counts by the four properties that rules ask for, and leaves out the parts that rules exclude.

A tally counts each environment, but it has only one severity, one last moment and one set of releases. So only its
count can be subtracted. Its other fields apply if any occurrence remains.
"""

from collections.abc import Callable, Iterable
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.counts.day import DayKey
from aggregator.counts.summary import TITLES, ErrorSummary, Kind
from aggregator.counts.sums import Sum
from aggregator.counts.tally import OTHER, ServiceFilter, Tally, Total


class Facet(NamedTuple):
    """Occurrences that every rule treats alike."""

    service: str
    environment: str  # empty: they named none, or their tally had no room for it
    severity: int
    title: str


class Excluding(NamedTuple):
    """A `ServiceFilter` that also leaves out some occurrences of the services that it accepts.

    Summaries have no counts by environment, so `Ledger.brief` and `by_window` select only its services.
    """

    services: ServiceFilter | None
    excludes: Callable[[Facet], bool]

    def __call__(self, service: str) -> bool:
        return self.services is None or self.services(service)


def count_facets(counted: Tally | Total, service: str) -> dict[Facet, int]:
    counts = {name: count for name, count in counted.environments.items() if name not in ("", OTHER)}
    counts[""] = counted.count - sum(counts.values())
    return {
        Facet(service, name, counted.severity, counted.title): count
        for name, count in counts.items()
        if count > 0
    }


def guess_facets(error: ErrorSummary, kind: Kind) -> list[Facet] | None:
    """All facets that this kind may have, without reading its sums. None: the summary lacks some names."""
    if error.environments is None or len(error.titles) >= TITLES:
        return None
    return [
        Facet(kind.service, "" if name == OTHER else name, kind.severity, title)
        for name in error.environments
        for title in error.titles
    ]


def select_sums(sums: Iterable[Sum], counts: ServiceFilter | None) -> list[Sum]:
    """The parts of these sums that `counts` accepts."""
    accepted = [each for each in sums if counts is None or counts(each.service)]
    if not isinstance(counts, Excluding):
        return accepted
    return [rest for each in accepted if (rest := _subtract(each, each.service, counts))]


def select_days(
    days: Iterable[tuple[DayKey, Total]], counts: ServiceFilter | None
) -> list[tuple[DayKey, Total]]:
    """The parts of these rows of the history that `counts` accepts."""
    accepted = [(key, day) for key, day in days if counts is None or counts(key.service)]
    if not isinstance(counts, Excluding):
        return accepted
    selected: list[tuple[DayKey, Total]] = []
    for key, day in accepted:
        rest = _subtract(day, key.service, counts)
        if rest and rest is not day:
            # Its last occurrence may be an excluded one, hours after a fix. That must not reopen the issue tomorrow.
            rest = replace(rest, last=rest.first, services=dict.fromkeys(rest.services, rest.count))
        if rest:
            selected.append((key, rest))
    return selected


def _subtract[Counted: (Sum, Total)](
    counted: Counted, service: str, counts: Excluding
) -> Counted | None:
    facets = count_facets(counted, service)
    gone = {facet.environment: count for facet, count in facets.items() if counts.excludes(facet)}
    if not gone:
        return counted
    left = counted.count - sum(gone.values())
    if left <= 0:
        return None
    return replace(
        counted,
        count=left,
        environments={name: count for name, count in counted.environments.items() if name not in gone},
        releases={name: min(count, left) for name, count in counted.releases.items()},
    )
