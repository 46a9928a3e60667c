"""Neighbours share the rows of their history, so it outlives the machines that counted it.

    CompareDays: a sum over the rows of each day.
    ListRows: the marks of the rows of a day that differs.
    FetchRows: the rows that this node lacks.
    FetchNames: peer id and host name of the machines in them that it does not know.

`counts/day.py` says how two rows merge. A day may differ for good, because nodes also remove rows. So a node remembers
the sums that it has fetched.

Answers are MessagePack in zlib. A day's sum adds the low 32 bits of its marks. Marks are listed in ascending
order.
"""

import heapq
from collections.abc import Container
from typing import Annotated

import msgspec

from aggregator.base import limits
from aggregator.base.times import DAY
from aggregator.counts import affected
from aggregator.counts.day import Day
from aggregator.counts.history import KEPT_DAYS
from aggregator.counts.tally import MAX_COUNT, MAX_TIME, MAX_USER, OTHERS
from aggregator.state import Decision

NAMED = 20  # machines of a shared row
MARKS = 8_192  # in one answer
ROWS = 256  # in one question
NAMES = 512  # in one question
REMEMBERED = 16  # sums of one day

Number = Annotated[int, msgspec.Meta(ge=-1, le=2**63 - 1)]  # fits into SQLite


class CompareDays(msgspec.Struct, frozen=True, tag="days"):
    pass


class ListRows(msgspec.Struct, frozen=True, tag="marks"):
    day: Number
    after: Number = -1


class FetchRows(msgspec.Struct, frozen=True, tag="rows"):
    """The answer has a row or nil for the first of these marks, as many as fit."""

    day: Number
    marks: Annotated[list[Number], msgspec.Meta(max_length=ROWS)]


class FetchNames(msgspec.Struct, frozen=True, tag="names"):
    machines: Annotated[list[Number], msgspec.Meta(max_length=NAMES)]


class TakeOver(msgspec.Struct, frozen=True, tag="take-over"):
    """A node that stops asks its neighbour to fetch now. The answer says whether that worked."""


HistoryQuestion = TakeOver | CompareDays | ListRows | FetchRows | FetchNames


class DaySums(msgspec.Struct, frozen=True):
    horizon: int  # the rows count all earlier windows
    sums: dict[Number, int]  # by day


class MachineNames(msgspec.Struct, frozen=True):
    peers: list[str]  # of the machines without a host name
    names: list[Decision]


class FetchedDays:
    """Decides which days of a neighbour to fetch."""

    def __init__(self) -> None:
        self._fetched: dict[int, list[int]] = {}  # sums by day

    def choose(self, ours: DaySums, theirs: DaySums, oldest: int) -> list[int]:
        """The days from `oldest` on that may bring something, the newest first."""
        self._fetched = {
            day: sums for day, sums in self._fetched.items() if day in ours.sums or day in theirs.sums
        }
        # Until both have reached the same window, their newest day differs although nothing is missing.
        moving = MAX_TIME if ours.horizon == theirs.horizon else min(ours.horizon, theirs.horizon) // DAY
        return [
            day
            for day, total in sorted(theirs.sums.items(), reverse=True)
            if oldest <= day <= ours.horizon // DAY
            and total not in (ours.sums.get(day), *self._fetched.get(day, ()))
            and not (day >= moving and day in self._fetched)
        ]

    def on_fetched(self, day: int, total: int, is_complete: bool) -> None:
        sums = self._fetched.setdefault(day, [])
        if is_complete:
            sums[:] = [*sums, total][-REMEMBERED:]


def oldest_day(now: float) -> int:
    return int(now // DAY) - KEPT_DAYS


def to_share(row: Day) -> Day:
    """Every row names its lowest ids. So many rows name the same machines, and a new node needs fewer names."""
    return row._replace(machines=frozenset(heapq.nsmallest(NAMED, row.machines)))


def is_wanted(row: Day, now: float, waiting: Container[str]) -> bool:
    """`waiting`: the groups that keep their rows until they have an issue."""
    return row.key.day >= oldest_day(now) or row.group in waiting


def is_sound(row: Day, day: int) -> bool:
    """Whether a neighbour's row of this day can be stored and shown."""
    total = row.total
    return (
        row.key.day == day
        and bool(row.key.signature and row.group)
        and OTHERS <= row.key.user < MAX_USER
        and 0 <= day * DAY <= row.until <= (day + 1) * DAY
        and 0 < total.count <= MAX_COUNT
        and 0 <= total.severity < len(limits.SEVERITIES)
        and all(0 <= moment < MAX_TIME for moment in (total.first, total.last))
        and len(total.affected) <= affected.BYTES
        and len(row.machines) <= row.machine_count <= MAX_COUNT
        and all(0 <= machine < 2**63 for machine in row.machines)
    )
