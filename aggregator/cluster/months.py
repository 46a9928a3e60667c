"""Neighbours share their monthly counts and the times of releases, so that these outlive any one machine.

    CompareMonths: a sum over the marks of each month's rows.
    FetchMonth: the rows of a month that differs, in the order of their keys.
    FetchSightings: when each release was first and last seen.

Every node derives the rows of recent days from its own history, so the sums rarely differ, and a node then fetches
the whole month. `counts/months.py` says how two rows merge. Answers are MessagePack in zlib.
"""

from collections.abc import Mapping
from typing import Annotated

import msgspec

from aggregator.counts.months import list_kept_months
from aggregator.counts.tally import Name

ROWS = 500  # An answer has at most this many rows.
REMEMBERED = 16  # A node remembers this many fetched sums of each month.


class CompareMonths(msgspec.Struct, frozen=True, tag="months"):
    pass


class FetchMonth(msgspec.Struct, frozen=True, tag="rows"):
    """The answer has the rows after this signature and service. It is empty at the end of the month."""

    month: Annotated[int, msgspec.Meta(ge=0, lt=2**31)]
    signature: Annotated[str, msgspec.Meta(max_length=64)] = ""
    service: Name = ""


class FetchSightings(msgspec.Struct, frozen=True, tag="releases"):
    pass


MonthQuestion = CompareMonths | FetchMonth | FetchSightings


class FetchedMonths:
    """Decides which months to fetch. A month may differ for good, because a full table evicts rows."""

    def __init__(self) -> None:
        self._fetched: dict[int, list[int]] = {}

    def choose(self, ours: Mapping[int, int], theirs: Mapping[int, int], now: float) -> list[int]:
        """The months of a neighbour that may have something new. Both arguments hold sums by month."""
        kept = list_kept_months(now)
        self._fetched = {month: sums for month, sums in self._fetched.items() if month in kept}
        return [
            month
            for month in kept
            if month in theirs and theirs[month] not in (ours.get(month), *self._fetched.get(month, ()))
        ]

    def on_fetched(self, month: int, total: int) -> None:
        self._fetched[month] = [*self._fetched.get(month, ()), total][-REMEMBERED:]
