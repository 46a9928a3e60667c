"""One short entry for each stored error, to search and sort them.

To add up the tallies of 100,000 errors takes seconds. So the first search does that once, and later ones repeat it only
for errors that have changed. A filter needs the tallies again only where it selects a part of an error's occurrences.
"""

import heapq
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Any, NamedTuple, TypeVar

import msgspec
from msgspec.structs import replace

from aggregator.counts.history import DAY, History
from aggregator.counts.ledger import Ledger
from aggregator.counts.trend import RISING_COUNT, Part, Scope, parts_of, rise_of
from aggregator.steps import Slowly

T = TypeVar("T")

STEP = 2_000  # entries that one step looks at
STALE = 200_000  # changed errors that wait for a search; with more, the catalog starts anew
# Titles have full-width forms of characters such as @, so that GitHub does not act on them. People type the usual ones.
NARROW = {code + 0xFEE0: code for code in range(ord("!"), ord("~") + 1)} | {0x2CB: ord("`")}
FRESH = 900  # seconds for which the rise of an unchanged error holds


class Sources(NamedTuple):
    """Where an error ever occurred. An empty name stands for occurrences without one."""

    services: frozenset[str]
    releases: frozenset[str]
    environments: frozenset[str]
    peers: frozenset[str]


class Entry(msgspec.Struct, frozen=True, gc=False):
    """One error, or several that share a row. `count` and `severity` are those of a scope, at first the lookback."""

    signature: str
    group: str
    text: str  # title and services, in lower case
    count: int
    severity: int
    total: int
    first: float
    last: float
    oldest: float  # see `Part.at`
    newest: float
    rise: float
    first_release: str
    sources: Sources
    is_exact: bool = True
    members: tuple[str, ...] = ()  # signatures, if there are several


class Catalog:
    def __init__(self, ledger: Ledger, history: History) -> None:
        self._ledger, self._history = ledger, history
        self._entries: dict[str, Entry] = {}
        self._stale: set[str] | None = None  # None: all are
        self._period = 0.0
        ledger.on_change(self._on_change)
        history.on_change(self._on_change)

    def parts(self, signature: str) -> list[Part]:
        return parts_of(signature, self._ledger, self._history)

    def entries(self, now: float) -> Slowly[list[Entry]]:
        """All entries, up to date."""
        if self._stale is None:
            self._stale = {*self._ledger.all_signatures(), *self._history.signatures()}
        stale, entries = self._stale, self._entries
        if now // FRESH != self._period:
            self._period = now // FRESH
            stale.update(
                each.signature
                for each in entries.values()
                if each.rise or (each.total >= RISING_COUNT and each.newest > now - DAY)
            )
        for signature in list(stale):
            yield
            if signature in stale:  # another search may run at the same time
                stale.remove(signature)
                if parts := self.parts(signature):
                    entries[signature] = summarise(signature, parts, now)
                else:
                    entries.pop(signature, None)
        return list(entries.values())

    def within(self, entries: Sequence[Entry], scope: Scope) -> Slowly[list[Entry]]:
        """The entries with occurrences in `scope`, each with the count of those."""
        start, found = scope.start, list[Entry]()
        overlaps = dict[Sources, bool | None]()
        has_names = scope != Scope(start)
        if start == self._ledger.since:  # the entries have these counts
            start = None
        for chunk in chunks(entries):
            yield
            for entry in chunk:
                if not (entry.count if start is None else entry.newest >= start):
                    continue
                matches = True
                if has_names:
                    if entry.sources not in overlaps:
                        overlaps[entry.sources] = _matches(entry.sources, scope)
                    matches = overlaps[entry.sources]
                if matches and start is None:
                    found.append(entry)
                elif matches and start is not None and entry.oldest >= start:
                    found.append(
                        entry if entry.count == entry.total else replace(entry, count=entry.total)
                    )
                elif matches is not False:
                    yield
                    selected, is_exact = scope.select(self.parts(entry.signature))
                    if selected:
                        found.append(
                            replace(entry, count=sum(n for _, n in selected), is_exact=is_exact)
                        )
        return found

    def _on_change(self, signature: str) -> None:
        if self._stale is not None and signature not in self._stale:
            self._stale.add(signature)
            if len(self._stale) > STALE + len(self._ledger.all_signatures()):
                self._stale, self._entries = None, {}


def summarise(signature: str, parts: Sequence[Part], now: float) -> Entry:
    """The entry of a signature with these parts; at least one."""
    services, releases, environments, peers, titles = (set[str]() for _ in range(5))
    earliest, last = parts[0].counted, 0.0
    count = total = 0
    for part in parts:
        counted = part.counted
        total += counted.count
        count += counted.count * part.is_recent
        earliest = counted if counted.first < earliest.first else earliest
        last = max(last, counted.last)
        titles.add(counted.title)
        services.add(part.service)
        peers.update(part.peers)
        for names, counts in ((releases, counted.releases), (environments, counted.environments)):
            names.update(counts)
            if sum(counts.values()) < counted.count:
                names.add("")
    text = "\n".join((*titles, *services)).casefold()
    times = [part.at for part in parts]
    # Copies lie side by side in memory, while the tallies' own values are scattered. That makes a search much faster.
    signature = signature.encode().decode()
    return Entry(
        signature=signature,
        group=signature if parts[0].group == signature else parts[0].group,
        text=text if text.isascii() else f"{text}\n{text.translate(NARROW)}",
        count=count,
        severity=max(part.counted.severity for part in parts if part.is_recent or not count),
        total=total,
        first=earliest.first + 0.0,
        last=last + 0.0,
        oldest=float(min(times)),
        newest=float(max(times)),
        rise=rise_of(parts, now) if total >= RISING_COUNT else 0.0,
        first_release=_shared_name(next(iter(earliest.releases), "")),
        sources=_shared_sources(*map(frozenset, (services, releases, environments, peers))),
    )


_shared_name = lru_cache(maxsize=1_024)(str)
_shared_sources = lru_cache(maxsize=1_024)(Sources)  # most errors have the same few


def _matches(sources: Sources, scope: Scope) -> bool | None:
    """True if all occurrences match the names of `scope`, False if none does, None if only the tallies can tell."""
    names = (scope.service, scope.release, scope.environment)
    wanted = [*(frozenset({name}) if name else None for name in names), scope.peers]
    pairs = [(has, wants) for has, wants in zip(sources, wanted, strict=True) if wants is not None]
    if any(has.isdisjoint(wants) for has, wants in pairs):
        return False
    return all(has <= wants for has, wants in pairs) or None


def chunks(items: Sequence[T]) -> Iterator[Sequence[T]]:
    return (items[start : start + STEP] for start in range(0, len(items), STEP))


def keep(items: Sequence[T], is_wanted: Callable[[T], object]) -> Slowly[list[T]]:
    kept: list[T] = []
    for chunk in chunks(items):
        yield
        kept += filter(is_wanted, chunk)
    return kept


def fold(entries: Sequence[Entry], rows: Mapping[str, str]) -> Slowly[list[Entry]]:
    """One entry for each row, named after its most frequent error. `rows`: the row of each group that shares one."""
    shared = yield from keep(entries, lambda entry: entry.group != entry.signature)
    rows = {entry.group: entry.group for entry in shared} | dict(rows)
    if not rows:
        return list(entries)
    folded, by_row = list[Entry](), dict[str, list[Entry]]()
    for chunk in chunks(entries):
        yield
        for entry in chunk:
            (by_row.setdefault(rows[entry.group], []) if entry.group in rows else folded).append(entry)
    for members in by_row.values():
        yield
        folded.append(_combine(members) if len(members) > 1 else members[0])
    return folded


def _combine(members: list[Entry]) -> Entry:
    members.sort(key=lambda each: (-each.count, each.signature))
    earliest = min(members, key=lambda each: each.first)
    return replace(
        members[0],
        count=sum(each.count for each in members),
        severity=max(each.severity for each in members),
        first=earliest.first,
        first_release=earliest.first_release,
        last=max(each.last for each in members),
        rise=max(each.rise for each in members),
        is_exact=all(each.is_exact for each in members),
        members=tuple(each.signature for each in members),
    )


def in_order(entries: Sequence[Entry], sort: str, now: float, most: int) -> Slowly[Iterator[Entry]]:
    """The entries in this order: at least the first `most`, or all if that is 0."""
    new = now - DAY
    keys: dict[str, Callable[[Entry], tuple[Any, ...]]] = {
        "": lambda each: (-each.severity, -each.count, -each.newest, each.signature),
        "new": lambda each: (-each.first, each.signature),
        "count": lambda each: (-each.count, each.signature),
        "last": lambda each: (-each.last, each.signature),
        "trend": lambda each: (-each.rise, each.first <= new, -each.count, each.signature),
    }
    key, runs = keys[sort], list[list[Entry]]()
    for chunk in chunks(entries):
        yield
        if 0 < most < STEP:
            best = runs[0] if runs else []
            if (
                sort == "trend" and len(best) == most
            ):  # the page's own order: rule out most without their keys
                count, is_old = best[-1].count, best[-1].first <= new
                chunk = [
                    each
                    for each in chunk
                    if each.rise or each.count >= count or (is_old and each.first > new)
                ]
            runs = [heapq.nsmallest(most, [*best, *chunk], key=key)]
        else:
            runs.append(sorted(chunk, key=key))
    return iter(heapq.merge(*runs, key=key))
