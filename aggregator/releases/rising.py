"""Decides whether a known error surges in a release. It uses the numbers of the event `spike`.

The comparison includes what older releases count right now. So if an upstream service fails for all releases, the
canary is not blamed.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from aggregator.counts.day import DAY
from aggregator.counts.sums import Sum
from aggregator.counts.trend import Part
from aggregator.notify.alerts import FACTOR, LEAST
from aggregator.releases.baseline import Baseline
from aggregator.releases.counting import Selected, count_by_release


class Surge(NamedTuple):
    peak: int  # These are the occurrences in the release's busiest window of the last day.
    usual: int  # These are the occurrences in the busiest window or day of the older releases.


def find_surge(
    own: Selected, parts: Sequence[Part], baseline: Baseline, environment: str, now: float
) -> Surge | None:
    """`own` are the occurrences of the checked release, and `parts` are all counts of the error in its service."""
    recent = [(part, count) for part, count in own if part.counted.last >= now - DAY]
    peak = _find_busiest((part.at, count) for part, count in recent if isinstance(part.counted, Sum))
    if peak < LEAST:
        return None
    older = _select_older(parts, baseline, environment) or _select_older(parts, baseline, "")
    usual = _find_busiest((part.at, count) for part, count in older if part.counted.last >= now - DAY)
    usual = usual or _find_busiest((part.counted.last // DAY, count) for part, count in older)
    return Surge(peak, usual) if usual and peak >= FACTOR * usual else None


def _select_older(parts: Iterable[Part], baseline: Baseline, environment: str) -> Selected:
    """The occurrences in the baseline, in earlier releases and without a release."""
    selected: Selected = []
    for part in parts:
        count = sum(each for name, each in count_by_release(part).items() if baseline.makes_known(name))
        if environment:
            count = min(count, part.counted.environments.get(environment, 0))
        if count:
            selected.append((part, count))
    return selected


def _find_busiest(counts: Iterable[tuple[float, int]]) -> int:
    """The highest total of a period. Each count is given with its period."""
    totals = Counter[float]()
    for period, count in counts:
        totals[period] += count
    return max(totals.values(), default=0)
