"""How often errors occurred before the lookback: totals per error, service, user and day, for 30 days.

So an issue can tell how often an error occurred although it waited longer than the lookback, for example because GitHub
was away. Aged pages are counted from the ledger, and become part of a day when they are removed. Other nodes never get
the history.
"""

from collections.abc import Callable, Container, Iterable, Mapping
from typing import NamedTuple

import msgspec

from aggregator.counts.ledger import Ledger, discard
from aggregator.counts.page import PageKey
from aggregator.counts.tally import OTHER, ServiceFilter, Tally, Total, combine, group_of, total
from aggregator.steps import Slowly, finish

DAY = 86_400  # seconds
KEPT_DAYS = 30
ROWS = 30_000  # of one user
GROUP_ROWS = 1_500  # of one user and group, because each run of issues may add them up
NAMES = 16  # releases that a row tells apart; as many environments
SAMPLES = 8  # that a row names: the last ones


class DayKey(NamedTuple):
    signature: str
    service: str
    user: int
    day: int  # days since 1970-01-01


Row = tuple[DayKey, str, Total]  # the string is the group


class History:
    """Totals by signature and day. Commit a change before you make it here."""

    def __init__(self, ledger: Ledger | None = None) -> None:
        self._ledger = ledger or Ledger()
        self._rows: dict[DayKey, Row] = {}
        self._days: dict[str, set[DayKey]] = {}  # by signature
        self._signatures: dict[str, set[str]] = {}  # by group
        self._listeners: list[Callable[[str], None]] = []

    def on_change(self, listener: Callable[[str], None]) -> None:
        """Call `listener` with each signature whose counts change."""
        self._listeners.append(listener)

    def _announce(self, signature: str) -> None:
        for listener in self._listeners:
            listener(signature)

    def __contains__(self, signature: str) -> bool:
        return signature in self._days or any(self._ledger.tallies(signature, aged=True))

    def add_up(self, pages: Iterable[tuple[PageKey, list[Tally]]]) -> list[Row]:
        """The rows that change when these pages leave the ledger."""
        rows: dict[DayKey, Row] = {}
        for page, tallies in pages:
            for tally in tallies:
                key = DayKey(*tally.key, page.window // DAY)
                day = total([(page.origin.peer, tally)])
                before = rows.get(key) or self._rows.get(key)
                if day and before:
                    day = _shorten(finish(combine([before[2], day])))
                if day:
                    rows[key] = key, group_of(tally), day
        return list(rows.values())

    def put(self, rows: Iterable[Row]) -> None:
        for row in rows:
            key, group, _ = row
            self._rows[key] = row
            self._announce(key.signature)
            self._days.setdefault(key.signature, set()).add(key)
            self._signatures.setdefault(group, set()).add(key.signature)

    def remove(self, keys: Iterable[DayKey]) -> None:
        for key in keys:
            _, group, _ = self._rows.pop(key)
            self._announce(key.signature)
            discard(self._days, key.signature, key)
            if key.signature not in self._days:
                discard(self._signatures, group, key.signature)

    def expired(self, now: float, waiting: Container[str] = ()) -> Slowly[list[DayKey]]:
        """Rows that are older than 30 days, and the oldest rows of a user with too many.

        Rows of groups that are `waiting` to be filed stay however old they are, and the last one of each goes last.
        """
        oldest = int(now // DAY) - KEPT_DAYS
        gone: list[DayKey] = []
        users: dict[tuple[int, str], list[DayKey]] = {}  # by user and group; "" stands for all groups
        last: dict[tuple[int, str], DayKey] = {}  # by user and group, of groups that wait
        for key, group, _ in sorted(self._rows.values(), key=lambda row: row[0].day):
            yield
            if group in waiting:
                last[key.user, group] = key
            elif key.day < oldest:
                gone.append(key)
                continue
            users.setdefault((key.user, ""), []).append(key)
            users.setdefault((key.user, group), []).append(key)
        needed = set(last.values())
        for (_, group), keys in users.items():
            yield
            most = GROUP_ROWS if group else ROWS
            if len(keys) > most:
                keys.sort(key=needed.__contains__)
                gone += keys[:-most]
        return list(dict.fromkeys(gone))

    def total(
        self, signatures: Iterable[str], counts: ServiceFilter | None = None
    ) -> Slowly[Total | None]:
        """The sum over these signatures, or over the services that `counts` accepts. None if nothing is left.

        Like `Ledger.total`, it adds up the counts as they are at the call.
        """
        names = list(signatures)
        parts: list[Total] = []
        for name in names:
            for key in self._days.get(name, ()):
                if counts is None or counts(key.service):
                    parts.append(self._rows[key][2])
        return _combine_with(parts, self._ledger.total(names, counts, aged=True))

    def days(self, signature: str) -> list[tuple[DayKey, Total]]:
        """The rows of one signature. They do not contain its aged tallies."""
        return [(key, self._rows[key][2]) for key in self._days.get(signature, ())]

    def services(self, signatures: Iterable[str]) -> set[str]:
        """The services that reported any of these signatures."""
        names = list(signatures)
        services = self._ledger.services(names, aged=True)
        for name in names:
            services.update(key.service for key in self._days.get(name, ()))
        return services

    def signatures(self) -> Iterable[str]:
        """The signatures that have a day."""
        return self._days.keys()

    def days_of(self, signature: str) -> list[Row]:
        return [self._rows[key] for key in self._days.get(signature, ())]

    def groups(self) -> set[str]:
        return self._ledger.aged_groups().union(self._signatures)

    def signatures_of(self, group: str) -> set[str]:
        return self._ledger.aged_signatures_of(group).union(self._signatures.get(group, ()))


def _combine_with(days: list[Total], aged: Slowly[Total | None]) -> Slowly[Total | None]:
    parts = [each for each in ((yield from aged), *days) if each]
    return (yield from combine(parts)) if parts else None


def _shorten(day: Total) -> Total:
    """`day` with a bounded number of names."""
    releases = _keep_most(day.releases)
    return msgspec.structs.replace(
        day,
        releases=releases,
        user_releases=frozenset((user, name) for user in day.users for name in releases),
        environments=_keep_most(day.environments),
        samples=day.samples[-SAMPLES:],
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
