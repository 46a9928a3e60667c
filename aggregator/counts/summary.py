"""All that a node keeps of one error in memory. Its size does not depend on the number of machines.

It is enough to judge, search and sort errors. The counts are exact. Names, times and users can only grow, so after a
removal the summary `is_stale` until `History.summary` has read them again.
"""

import math
from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

import msgspec

from aggregator.counts.affected import merge
from aggregator.counts.tally import Tally, Total

# This `related_key` marks a machine's fault. Unlike a cause, it stays in the history.
FAULT_KEY = "fault"
# The `related_key` of a logged line has this prefix, because the title does not tell a line from an exception.
LOG_KEY_PREFIX = "log-"

TITLES = 16  # that a search covers
NAMES = 32  # releases, environments or machines; with more, a filter reads the sums
ERROR_BYTES = 1_500  # of memory for one summary and its indexes, without texts and counts
KIND_BYTES = 400
COUNT_BYTES = 100
CHAR_BYTES = 4

# severity, occurrences and newest window of an error within the lookback: the highest rank matters most
Rank = tuple[int, int, int]
Owner = tuple[str, int]  # peer id and user


class Kind(NamedTuple):
    """The properties of occurrences that decide whether an error is due."""

    service: str
    user: int
    severity: int
    ended: bool
    cause: str = ""


Counts = dict[Kind, dict[int, int]]  # by kind and Unix seconds; no value is empty or zero


class Brief(msgspec.Struct, frozen=True, gc=False):
    """The part of a `Total` that needs no disk."""

    count: int
    severity: int
    ended: bool
    services: Mapping[str, int]
    users: frozenset[int]
    at_least: bool = False


class ErrorSummary(msgspec.Struct, array_like=True, gc=False):
    """The node stores it, so that a start reads one row for each error."""

    group: str
    related_key: str
    owner: Owner  # its memory counts for this one
    windows: Counts = {}
    days: Counts = {}  # by `Day.at`
    first: float = math.inf
    last: float = 0.0
    first_release: str = ""
    titles: tuple[str, ...] = ()
    # None: too many. An empty name stands for occurrences without one.
    releases: tuple[str, ...] | None = ()
    environments: tuple[str, ...] | None = ()
    machines: tuple[int, ...] | None = ()
    is_stale: bool = False
    # `Summaries` derives the next three.
    recent: dict[Kind, int] = {}  # occurrences within the lookback
    rank: Rank | None = None  # None: it did not occur within the lookback
    size: int = 0
    # By service: the latest key of `windows` or `days` whose count is a lower bound. Most errors have None.
    undercounted: dict[str, int] | None = None
    may_stall: bool = False  # See `Tally.may_stall`.
    # This bitmap has the users of all its counts. It is None in a summary that 0.35.0 or earlier has stored.
    affected: bytes | None = None

    def describe(self, counted: Tally | Total) -> None:
        """Take over times, names and affected users."""
        if counted.first <= self.first:
            earliest = counted.first, next(iter(counted.releases), "")
            self.first, self.first_release = min(earliest, (self.first, self.first_release))
        self.last = max(self.last, counted.last)
        if counted.title not in self.titles and len(self.titles) < TITLES:
            self.titles += (counted.title,)
        self.releases = _with(self.releases, _names(counted.releases, counted.count))
        self.environments = _with(self.environments, _names(counted.environments, counted.count))
        self.affected = merge(self.affected or b"", counted.affected)

    def mark_undercounted(self, service: str, at: int) -> None:
        self.undercounted = marks = self.undercounted or {}
        marks[service] = max(at, marks.get(service, at))

    def is_undercounted(self, service: str, since: int) -> bool:
        return self.undercounted is not None and self.undercounted.get(service, -math.inf) >= since

    def expire_marks(self) -> None:
        """Forget the marks that are older than all counts of their service."""
        if marks := self.undercounted:
            self.undercounted = {
                kind.service: marks[kind.service]
                for kind, times in self.all_counts()
                if self.is_undercounted(kind.service, min(times))
            } or None

    def add_machines(self, machines: Collection[int]) -> None:
        self.machines = _with(self.machines, machines)

    def clear_description(self) -> None:
        self.first, self.last = math.inf, 0.0
        self.titles = self.releases = self.environments = ()
        self.affected = b""

    def all_counts(self) -> Iterator[tuple[Kind, dict[int, int]]]:
        yield from self.windows.items()
        yield from self.days.items()

    def all_windows(self) -> set[int]:
        return set[int]().union(*self.windows.values())

    def has_window(self, window: int) -> bool:
        return any(window in counts for counts in self.windows.values())

    def find_rank(self) -> Rank | None:
        if not self.recent:
            return None
        severity = max(kind.severity for kind in self.recent)
        return severity, sum(self.recent.values()), max(map(max, self.windows.values()))

    def estimate_size(self) -> int:
        """Bytes of memory."""
        texts = (*self.titles, *(self.releases or ()), *(self.environments or ()))
        size = ERROR_BYTES + sum(COUNT_BYTES + CHAR_BYTES * len(text) for text in texts)
        return size + sum(KIND_BYTES + COUNT_BYTES * len(counts) for _, counts in self.all_counts())


def add_count[T](counts: dict[T, int], key: T, count: int) -> None:
    """`count` may be negative. A key without occurrences is removed."""
    if left := counts.get(key, 0) + count:
        counts[key] = left
    else:
        counts.pop(key, None)


def _names(counts: Mapping[str, int], whole: int) -> Collection[str]:
    return counts if sum(counts.values()) >= whole else (*counts, "")


def _with[T](known: tuple[T, ...] | None, names: Collection[T]) -> tuple[T, ...] | None:
    if known is None:
        return None
    for name in names:
        if name not in known:
            if len(known) == NAMES:
                return None
            known += (name,)
    return known
