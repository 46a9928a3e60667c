"""Monthly counts: one small row for each error, service and month, kept for 13 months.

The rows are derived from the daily history, and they outlive it. They hold no title or other text of an error, and
they are stored on disk only.

Two versions of a row may count the same occurrences, because a day can be written and fetched more than once. So
they are never added: each day keeps its higher count.
"""

from collections import Counter
from collections.abc import Iterable
from datetime import UTC, datetime
from hashlib import blake2b
from typing import Annotated

import msgspec
from msgspec.structs import replace

from aggregator.base.times import DAY
from aggregator.counts.day import Day
from aggregator.counts.tally import MAX_COUNT, OTHER, Count, Moment, Name, Tally, Total

KEPT_MONTHS = 13  # These are whole months before the current one.
MONTH_ROWS = 500_000

DayOfMonth = Annotated[int, msgspec.Meta(ge=1, le=31)]


class Month(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The occurrences of one error in one service during one month of UTC."""

    signature: Annotated[str, msgspec.Meta(min_length=1, max_length=64)]
    service: Name
    month: int  # See `_month_of`.
    group: Annotated[str, msgspec.Meta(max_length=64)]  # It is empty if it equals the signature.
    first: Moment
    first_release: Name
    last: Moment
    days: Annotated[dict[DayOfMonth, Count], msgspec.Meta(min_length=1)]

    @property
    def key(self) -> tuple[str, str, int]:
        return self.signature, self.service, self.month

    @property
    def count(self) -> int:
        return sum(self.days.values())

    @property
    def mark(self) -> int:
        """A hash of 32 bits, which is the same on two nodes if they agree on this row."""
        content = msgspec.msgpack.encode(replace(self, days=dict(sorted(self.days.items()))))
        return int.from_bytes(blake2b(content, digest_size=4).digest())


def _month_of(seconds: float) -> int:
    """The number of the month that contains this Unix time: the year times 12, plus 0 for January."""
    date = datetime.fromtimestamp(seconds, UTC)
    return date.year * 12 + date.month - 1


def list_kept_months(now: float) -> range:
    return range(_month_of(now) - KEPT_MONTHS, _month_of(now) + 1)


def make_month(signature: str, group: str, service: str, at: float, counted: Tally | Total) -> Month:
    """A row that holds only these occurrences, which were counted on the day of the Unix time `at`."""
    release = next(iter(counted.releases), "")
    return Month(
        signature=signature,
        service=service,
        month=_month_of(at),
        group="" if group == signature else group,
        first=float(counted.first),
        first_release="" if release == OTHER else release,
        last=float(counted.last),
        days={datetime.fromtimestamp(at, UTC).day: min(counted.count, MAX_COUNT)},
    )


def sum_days(days: Iterable[Day]) -> list[Month]:
    """The monthly rows of these rows of the history. For each day, the caller must pass the rows of all accounts."""
    return add_months(
        make_month(day.key.signature, day.group, day.key.service, day.key.day * DAY, day.total)
        for day in days
    )


def add_months(rows: Iterable[Month]) -> list[Month]:
    """Add up rows that count different occurrences."""
    found: dict[tuple[str, str, int], Month] = {}
    for row in rows:
        if known := found.get(row.key):
            days = Counter(known.days) + Counter(row.days)
            bounded = {day: min(count, MAX_COUNT) for day, count in days.items()}
            found[row.key] = replace(join_months(known, row), days=bounded)
        else:
            found[row.key] = row
    return list(found.values())


def join_months(ours: Month, theirs: Month) -> Month:
    """Merge two versions of one row. The result does not depend on their order, or on how often they are merged."""
    first, release = min((ours.first, ours.first_release), (theirs.first, theirs.first_release))
    return replace(
        ours,
        group=min(ours.group, theirs.group),
        first=first,
        first_release=release,
        last=max(ours.last, theirs.last),
        days=dict(Counter(ours.days) | Counter(theirs.days)),
    )


def count_by_month(versions: Iterable[Month]) -> Counter[int]:
    """The occurrences in each month. Several versions of one row count once."""
    rows: dict[tuple[str, str, int], Month] = {}
    for row in versions:
        rows[row.key] = join_months(rows.get(row.key, row), row)
    counts = Counter[int]()
    for row in rows.values():
        counts[row.month] += row.count
    return counts
