"""One row of the history: the occurrences of an error, service and user on one day.

A hash here is BLAKE2b of 8 bytes, as a big-endian number shifted right by one bit. A machine's id is the hash of
its peer id. A row's mark is the hash of signature, service, user, day and count, as text joined by zero bytes.

Nothing counts twice: a node takes a row only if `until` is not after its own horizon, and only windows from
`until` on add to a row.
"""

from collections.abc import Iterable, Mapping
from hashlib import blake2b
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base.steps import finish
from aggregator.base.times import DAY
from aggregator.counts.sums import machine_id
from aggregator.counts.tally import OTHER, Total, combine

NAMES = 16  # releases that a row tells apart; as many environments
SAMPLES = 8  # that a row names: the last ones


class DayKey(NamedTuple):
    signature: str
    service: str
    user: int
    day: int  # days since 1970-01-01


Row = tuple[DayKey, str, Total]  # the string is the group; the total names its machines by peer id


class Day(NamedTuple):
    key: DayKey
    group: str
    total: Total
    until: int  # Unix seconds: it counts the windows that began earlier
    machine_count: int
    machines: frozenset[int] = frozenset()  # the ids that this node knows; read only if asked for

    @property
    def at(self) -> int:
        """Its place in a chart: the last occurrence."""
        start = self.key.day * DAY
        return min(max(int(self.total.last), start), start + DAY - 1)

    @property
    def mark(self) -> int:
        """A number that is the same on two nodes if they agree on this row."""
        text = "\0".join(map(str, (*self.key, self.total.count)))
        return int.from_bytes(blake2b(text.encode(), digest_size=8).digest()) >> 1


def as_day(row: Day | Row) -> Day:
    if isinstance(row, Day):
        return row
    key, group, total = row
    machines = frozenset(map(machine_id, total.nodes))
    day = Day(key, group, replace(total, nodes=frozenset()), 0, len(machines), machines)
    return day._replace(until=day.at + 1)


def as_row(day: Day, peers: Mapping[int, str]) -> Row:
    """`peers`: by machine id."""
    nodes = frozenset(peers[each] for each in day.machines if each in peers)
    return day.key, day.group, replace(day.total, nodes=nodes)


def add_window(
    before: Day | None, key: DayKey, group: str, window: int, total: Total, machines: Iterable[int]
) -> Day:
    """The row with the total of one further window."""
    known, least = frozenset(machines), 0
    if before:
        total = finish(combine([before.total, total]))
        known, least = known | before.machines, before.machine_count
    return Day(key, group, _shorten(total), window + 1, max(least, len(known)), known)


def join_days(ours: Day | None, theirs: Day) -> Day:
    """Both rows may count the same pages, so they are never added. Each is a lower bound, and the higher one wins."""
    if ours is None:
        return theirs
    if theirs.total.count <= ours.total.count:
        return ours
    machines = ours.machines | theirs.machines
    count = max(ours.machine_count, theirs.machine_count, len(machines))
    return theirs._replace(machine_count=count, machines=machines)


def _shorten(day: Total) -> Total:
    """`day` with a bounded number of names, and without the fields that its key implies."""
    releases = _keep_most(day.releases)
    return replace(
        day,
        releases=releases,
        user_releases=frozenset((user, name) for user in day.users for name in releases),
        environments=_keep_most(day.environments),
        samples=day.samples[-SAMPLES:],
        sources=frozenset(),
        windows=frozenset(),
        days=frozenset(),
    )


def _keep_most(counts: Mapping[str, int]) -> dict[str, int]:
    """The most frequent names. Occurrences of all others are counted together."""
    kept = dict(counts)
    if len(kept) > NAMES:
        further = kept.pop(OTHER, 0)
        for name in sorted(kept, key=lambda name: kept[name])[: 1 - NAMES]:
            further += kept.pop(name)
        kept[OTHER] = further
    return kept
