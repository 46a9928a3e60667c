"""The digest: when it is due, how it counts the errors of its period, and which of them it names.

Counts that are older than the lookback exist only for whole days in UTC, with the time of each day's last occurrence.
Such a day belongs to the period if that occurrence does. So an error that stopped before the period is never counted,
but an error that went on is counted from the midnight before the period.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import chain, islice, zip_longest
from typing import NamedTuple

from aggregator.base.steps import Slowly
from aggregator.base.times import DAY, HOUR
from aggregator.counts.facets import Facet, count_facets, guess_facets
from aggregator.counts.history import KEPT_DAYS
from aggregator.counts.trend import parts_of
from aggregator.knowledge.totals import Knowledge

PERIODS = {"daily": DAY, "weekly": 7 * DAY}
FIRST_DUE = 4 * DAY + 6 * HOUR  # Monday, 5 January 1970, 06:00 UTC
FREQUENT = 5  # An old error is named if it has occurred this often.
WORSE_FACTOR, WORSE_COUNT = 2, 20  # An error is worse if it has grown by this factor and by this count.


def find_due_start(period: int, last_sent: int, now: float) -> float | None:
    """The start of the digest that is due, or None. A late digest reaches back to the previous one."""
    due = int(now) - (int(now) - FIRST_DUE) % period
    if due <= last_sent <= now + period:  # A time further ahead comes from a wrong clock.
        return None
    is_recent = now - KEPT_DAYS * DAY < last_sent
    return min(last_sent, now - period) if is_recent else now - period


class Period(NamedTuple):
    """All times are Unix seconds."""

    start: float
    counted_from: float  # An error that never stops is counted from this time.
    now: float

    @classmethod
    def since(cls, start: float, now: float, horizon: float, window: int) -> Period:
        start = max(start, now - KEPT_DAYS * DAY) // window * window
        return cls(start, start // DAY * DAY if start < horizon else start, now)

    @property
    def compared_from(self) -> float:
        length = self.now - self.counted_from
        return max(self.counted_from - length, self.now - (KEPT_DAYS - 1) * DAY) // DAY * DAY


class Occurrences(NamedTuple):
    at: float  # the start of their window, or the last occurrence of their day
    service: str
    number: int


class Activity(NamedTuple):
    """The occurrences of an error, without those that a rule keeps out of the digest."""

    occurrences: int  # in the period
    services: Mapping[str, int]  # in the period
    compared: int  # These occurred in the earlier period, with which this period is compared.
    previous: float  # The last occurrence before the period was at this time.

    def estimate_usual(self, period: Period, first_seen: float) -> int | None:
        """The occurrences that the earlier rate would have caused in the period. None means that it is unknown."""
        earlier = period.counted_from - max(period.compared_from, first_seen)
        if earlier < HOUR:
            return None
        return round(self.compared * (period.now - period.counted_from) / earlier)

    def is_worse_than(self, usual: int | None) -> bool:
        return usual is not None and self.occurrences >= max(WORSE_FACTOR * usual, usual + WORSE_COUNT)


def measure_activity(
    signatures: Iterable[str], known: Knowledge, period: Period, omits: Callable[[Facet], bool] | None
) -> Slowly[Activity]:
    services, compared, previous = Counter[str](), 0, 0.0
    start, compared_from = period.start, period.compared_from
    for signature in signatures:
        yield
        for at, service, number in _list_occurrences(signature, known, omits):
            if at >= start:
                services[service] += number
                continue
            previous = max(previous, at)
            if at >= compared_from:
                compared += number
    return Activity(services.total(), services, compared, previous)


def count_environments(
    signatures: Iterable[str], known: Knowledge, period: Period, omits: Callable[[Facet], bool] | None
) -> Slowly[Counter[str]]:
    """The occurrences of the period in each environment. It reads the disk."""
    counts = Counter[str]()
    for signature in signatures:
        yield
        for part in parts_of(signature, known.ledger, known.history):
            for facet, number in count_facets(part.counted, part.service).items():
                if part.at >= period.start and not (omits and omits(facet)):
                    counts[facet.environment] += number
    return counts


def _list_occurrences(
    signature: str, known: Knowledge, omits: Callable[[Facet], bool] | None
) -> Iterable[Occurrences]:
    """This needs the disk only if the rules omit some environments or titles of an error, and not the others."""
    summary = known.history.summary(signature)
    if summary is None:
        return ()
    found: list[Occurrences] = []
    for kind, times in summary.all_counts():
        verdicts = set(map(omits, guess_facets(summary, kind) or ())) if omits else {False}
        if omits and len(verdicts) != 1:
            return _read_occurrences(signature, known, omits)
        if verdicts == {False}:
            found += [Occurrences(at, kind.service, number) for at, number in times.items()]
    return found


def _read_occurrences(
    signature: str, known: Knowledge, omits: Callable[[Facet], bool]
) -> Iterator[Occurrences]:
    for part in parts_of(signature, known.ledger, known.history):
        for facet, number in count_facets(part.counted, part.service).items():
            if not omits(facet):
                yield Occurrences(part.at, part.service, number)


def share_lines[T](lists: Sequence[Sequence[T]], room: int) -> list[T]:
    """The first items of all lists, in their order. The lists take turns, so that a long list displaces no other."""
    turns = chain.from_iterable(
        zip_longest(*([place] * len(each[:room]) for place, each in enumerate(lists)))
    )
    shares = Counter(islice((place for place in turns if place is not None), room))
    return [item for place, each in enumerate(lists) for item in each[: shares[place]]]
