"""The occurrences of an error over time, and the part of them that a filter selects.

A tally knows its window and its machine. A day of the history knows only the set of its machines. Neither knows how its
releases and environments combine. Where that is too little to count, a filter selects the occurrences that may match.
"""

import math
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

import msgspec

from aggregator.counts.history import DAY, History
from aggregator.counts.ledger import Ledger
from aggregator.counts.tally import Tally, Total

HOUR = 3_600  # seconds
RISING_COUNT = 10  # fewer occurrences are noise
RISING_FACTOR = 3.0
# the seconds that count as now, and the seconds before them that give the usual rate
COMPARED = ((HOUR, DAY), (DAY, 7 * DAY))


class Part(msgspec.Struct, gc=False):
    """A tally, or a day of the history."""

    at: float  # Unix seconds: the start of its window, or its last occurrence of the day
    group: str
    service: str
    peers: Collection[str]
    counted: Tally | Total
    is_recent: bool  # within the lookback


def parts_of(signature: str, ledger: Ledger, history: History) -> list[Part]:
    """All stored counts of one signature."""
    since = ledger.since
    parts = [
        Part(
            key.window, tally.group or signature, service, (key.origin.peer,), tally, key.window >= since
        )
        for (key, service, _), tally in ledger.all_tallies(signature)
    ]
    for key, group, day in history.days_of(signature):
        at = min(max(day.last, key.day * DAY), (key.day + 1) * DAY - 1)
        parts.append(Part(at, group, key.service, day.nodes, day, False))
    return parts


class Scope(NamedTuple):
    """The occurrences that count. An empty name selects all."""

    start: float | None = None  # Unix seconds; None: the lookback
    service: str = ""
    release: str = ""
    environment: str = ""
    peers: frozenset[str] | None = None

    def select(self, parts: Iterable[Part]) -> tuple[list[tuple[Part, int]], bool]:
        """The matching parts, each with its matching occurrences, and whether all these numbers are exact."""
        start, service, release, environment, peers = self
        selected: list[tuple[Part, int]] = []
        is_exact = True
        for part in parts:
            if not (part.is_recent if start is None else part.at >= start):
                continue
            if (service and service != part.service) or (
                peers is not None and peers.isdisjoint(part.peers)
            ):
                continue
            whole = part.counted.count
            in_release = part.counted.releases.get(release, 0) if release else whole
            in_environment = part.counted.environments.get(environment, 0) if environment else whole
            if in_release and in_environment:
                selected.append((part, min(in_release, in_environment)))
                if whole not in (in_release, in_environment) or (
                    peers and not peers.issuperset(part.peers)
                ):
                    is_exact = False
        return selected, is_exact


class Bins(NamedTuple):
    """The bars of a chart."""

    start: float  # Unix seconds
    step: int  # seconds
    number: int

    @classmethod
    def between(cls, start: float, end: float, step: int) -> "Bins":
        """Whole steps, of which the first contains `start` and the last contains `end`."""
        return cls(start // step * step, step, max(int(end // step - start // step), 0) + 1)

    @classmethod
    def ending(cls, start: float, end: float, step: int) -> "Bins":
        """Steps back from `end`. An hour that has just begun would make every error look as if it were falling."""
        number = max(math.ceil((end - start) / step), 1)
        return cls(end - number * step, step, number)

    def fill(self, selected: Iterable[tuple[Part, int]]) -> list[int]:
        """Occurrences in each bar. Those of a machine whose clock is ahead go into the last one."""
        start, step, number = self
        counts = [0] * number
        for part, count in selected:
            if part.at >= start:
                counts[min(int((part.at - start) // step), number - 1)] += count
        return counts


def rise_of(parts: Sequence[Part], now: float) -> float:
    """By what factor the last hour or day exceeds the usual rate of an error; 0 unless it is rising."""
    began, rise = min(part.at for part in parts), 0.0
    for span, usual_span in COMPARED:
        edge = now - span
        recent = sum(part.counted.count for part in parts if part.at > edge)
        if recent >= RISING_COUNT and began <= edge:
            before = sum(part.counted.count for part in parts if edge - usual_span < part.at <= edge)
            spans = min(max(edge - began, span), usual_span) / span
            rise = max(rise, recent / max(before / spans, 1))
    return round(rise, 1) if rise >= RISING_FACTOR else 0.0


def most_frequent(counts: Mapping[str, int]) -> dict[str, int]:
    """`counts` with the highest first."""
    return dict(sorted(counts.items(), key=lambda item: (-item[1], item[0])))
