"""The tables of counts: pages, sums, summaries, history and machines. `store.py` explains operations and queries."""
# ruff: noqa: S608  # queries are put together from constants

import heapq
import json
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from sqlite3 import Connection
from typing import Any

from msgspec.msgpack import Decoder, encode

from aggregator.base.text import UNREADABLE
from aggregator.counts.archive import CountArchive, PageRank
from aggregator.counts.day import Day, DayKey, Row, as_day, as_row
from aggregator.counts.history import History
from aggregator.counts.ledger import Ledger
from aggregator.counts.months import Month
from aggregator.counts.page import Origin, Page, PageKey
from aggregator.counts.sightings import Sighting
from aggregator.counts.summary import ErrorSummary
from aggregator.counts.sums import Shares, Sum, machine_id
from aggregator.counts.tally import Total
from node.store import month_tables
from node.store.copies import find_named, name_source
from node.store.database import StoreError, Trouble
from node.store.store import Operation, Store, find_sample

SAMPLE_SOURCES = 10  # A pattern may have a thousand sources, and any of their samples will do.
PAGES = "SELECT peer, incarnation, window, number, sequence, body, signature FROM pages"
PAGE_KEY = "peer = ? AND incarnation = ? AND window = ? AND number = ?"
DAYS = "SELECT signature, service, user, day, group_name, total, until, machine_count{} FROM history"
BARE_DAYS, WHOLE_DAYS = DAYS.format(""), DAYS.format(", machines")
DAY_KEY = "signature = ? AND service = ? AND user = ? AND day = ?"
ANY_OF = "IN (SELECT value FROM json_each(?))"
# One step in the index for each window. DISTINCT would visit every page.
WINDOWS = """WITH RECURSIVE found (at) AS (
    SELECT min(window) FROM pages
    UNION ALL SELECT (SELECT min(window) FROM pages WHERE window > at) FROM found WHERE at IS NOT NULL
) SELECT at FROM found WHERE at IS NOT NULL"""

_sums, _shares = Decoder(list[Sum]), Decoder(list[Shares])
_totals, _machines, _summaries = Decoder(Total), Decoder(frozenset[int]), Decoder(ErrorSummary)


class StoredCounts(CountArchive):
    """Reads in the thread of the event loop. Every method raises `StoreError`."""

    def __init__(self, store: Store) -> None:
        self._store = store

    def _select[T](self, query: str, values: Sequence[object], convert: Callable[..., T]) -> list[T]:
        return self._read(lambda db: [convert(*row) for row in db.execute(query, values).fetchall()])

    def _read[T](self, query: Callable[[Connection], T]) -> T:
        try:
            return self._store.read_nowait(query)
        except UNREADABLE as error:
            raise StoreError(Trouble.CORRUPT, self._store.path, str(error)) from error

    def windows(self) -> list[int]:
        return self._select(WINDOWS, (), int)

    def sample(self, total: Total) -> bytes | None:
        sources = heapq.nsmallest(SAMPLE_SOURCES, total.sources, key=lambda source: (source[2], source))
        names = (*total.preferred, *total.samples, *map(name_source, sources))
        found = self._read(lambda db: find_named(db, names))
        return self._read(lambda db: find_sample(db, found[0].id)) if found else None

    def page(self, key: PageKey) -> Page | None:
        found = self._select(f"{PAGES} WHERE {PAGE_KEY}", (*key.origin, *key[1:]), _make_page)
        return found[0] if found else None

    def pages(self, window: int, signature: str = "") -> Iterable[Page]:
        query = f"{PAGES} WHERE window = ?1 AND (length(?2) = 0 OR instr(body, ?2))"
        return self._select(query, (window, signature.encode()), _make_page)

    def ranks(self, window: int) -> dict[PageKey, PageRank]:
        def convert(peer: str, incarnation: str, number: int, *rank: Any) -> tuple[PageKey, PageRank]:
            return PageKey(Origin(peer, incarnation), window, number), rank

        query = (
            "SELECT peer, incarnation, number, sequence, hash FROM pages WHERE window = ? AND hash > x''"
        )
        return dict(self._select(query, (window,), convert))

    def rank(self, key: PageKey) -> PageRank | None:
        query = (
            f"SELECT sequence, hash FROM pages INDEXED BY page_versions WHERE {PAGE_KEY} AND hash > x''"
        )
        return self._read(lambda db: db.execute(query, (*key.origin, *key[1:])).fetchone())

    def keys_of(self, peer: str) -> list[PageKey]:
        def convert(incarnation: str, window: int, number: int) -> PageKey:
            return PageKey(Origin(peer, incarnation), window, number)

        query = f"SELECT incarnation, window, number FROM pages WHERE window IN ({WINDOWS}) AND peer = ?"
        return self._select(query, (peer,), convert)

    def count_pages(self) -> int:
        return self._select("SELECT count(*) FROM pages", (), int)[0]

    def origins(self, since: int) -> set[str]:
        return set(self._select("SELECT peer FROM peer_ids WHERE window >= ?", (since,), str))

    def peers(self, machines: Collection[int]) -> dict[int, str]:
        return self._store.read_nowait(lambda db: read_peers(db, machines))

    def peers_ending(self, end: str) -> set[str]:
        query = "SELECT peer FROM peer_ids WHERE substr(peer, ?) = ?"
        return set(self._select(query, (-len(end), end), str))

    def sums(
        self, signature: str, windows: Collection[int], *, shares: bool
    ) -> list[tuple[Sum, Shares]]:
        columns = "sums, shares" if shares else "sums"
        query = f"SELECT {columns} FROM sums WHERE window {ANY_OF} AND signature = ?"
        rows = self._select(query, (json.dumps(list(windows)), signature), _make_sums)
        return [part for parts in rows for part in parts]

    def days(self, signature: str, *, machines: bool) -> list[Day]:
        query = f"{WHOLE_DAYS if machines else BARE_DAYS} WHERE signature = ?"
        return self._select(query, (signature,), _make_day)

    def day(self, key: DayKey) -> Day | None:
        found = self._select(f"{WHOLE_DAYS} WHERE {DAY_KEY}", key, _make_day)
        return found[0] if found else None

    def months(self, names: Collection[str]) -> list[Month]:
        return self._read(lambda db: month_tables.read_months(db, names))

    def earliest(self, names: Collection[str]) -> list[tuple[str, float, str]]:
        return self._read(lambda db: month_tables.read_earliest(db, names))

    def find_groups(self, beginning: str) -> set[str]:
        return self._read(lambda db: month_tables.find_groups(db, beginning))

    def has_months_before(self, moment: float) -> bool:
        return self._read(lambda db: month_tables.has_months_before(db, moment))

    def sightings(self, service: str | None) -> list[Sighting]:
        return self._read(lambda db: month_tables.read_sightings(db, service))


def _make_page(peer: str, incarnation: str, window: int, number: int, *content: Any) -> Page:
    return Page(PageKey(Origin(peer, incarnation), window, number), *content)


def _make_sums(sums: bytes, shares: bytes = b"") -> list[tuple[Sum, Shares]]:
    if shares:
        return list(zip(_sums.decode(sums), _shares.decode(shares), strict=True))
    return [(each, {}) for each in _sums.decode(sums)]


def _make_day(*row: Any) -> Day:
    group, total, until, count, *machines = row[4:]
    return Day(
        DayKey(*row[:4]), group, _totals.decode(total), until, count, *map(_machines.decode, machines)
    )


# Pages


def put_pages(pages: Iterable[Page]) -> Operation:
    some = list(pages)

    def write(db: Connection) -> None:
        rows: list[tuple[object, ...]] = []
        for page in some:
            (origin, window, number), digest = page.key, page.rank()[1] if page.signature else b""
            rows.append((*origin, window, number, page.sequence, page.body, page.signature, digest))
        db.executemany("REPLACE INTO pages VALUES (?, ?, ?, ?, ?, ?, ?, ?)", rows)
        put_machines((page.key.origin.peer, page.key.window) for page in some)(db)
        _mark_unsummed(db, (page.key for page in some))

    return write


def remove_pages(keys: Iterable[PageKey]) -> Operation:
    some = list(keys)

    def write(db: Connection) -> None:
        db.executemany(f"DELETE FROM pages WHERE {PAGE_KEY}", [(*key.origin, *key[1:]) for key in some])
        _mark_unsummed(db, some)

    return write


def _mark_unsummed(db: Connection, keys: Iterable[PageKey]) -> None:
    db.executemany("INSERT OR IGNORE INTO unsummed VALUES (?)", {(key.window,) for key in keys})


def read_unsummed(db: Connection) -> list[int]:
    return [window for (window,) in db.execute("SELECT window FROM unsummed")]


def read_pages(db: Connection) -> Iterator[Page]:
    """All pages, the oldest window first."""
    return (_make_page(*row) for row in db.execute(f"{PAGES} ORDER BY window"))


# Machines


def put_machines(machines: Iterable[tuple[str, int]]) -> Operation:
    """Peer ids, each with a window in which it wrote a page, or 0."""
    rows = [(machine_id(peer), peer, window) for peer, window in machines]
    query = """INSERT INTO peer_ids VALUES (?, ?, ?)
        ON CONFLICT (id) DO UPDATE SET window = excluded.window WHERE excluded.window > peer_ids.window"""
    return lambda db: db.executemany(query, rows)


def read_peers(db: Connection, machines: Iterable[int]) -> dict[int, str]:
    query = f"SELECT id, peer FROM peer_ids WHERE id {ANY_OF}"
    return dict(db.execute(query, (json.dumps(list(machines)),)).fetchall())


# Sums and summaries


def save_counts(ledger: Ledger, history: History, unsummed: Collection[int]) -> Operation:
    """Write all that is unsaved. No count may change until then. `unsummed`: windows that still need a recount."""
    summaries = {name: ledger.summaries.get(name) for name in ledger.unsaved}

    def write(db: Connection) -> None:
        for (window, signature), sums in sorted(ledger.unsaved_sums.items()):
            if parts := sums.parts():
                row = (window, signature, *map(encode, zip(*parts, strict=True)))
                db.execute("REPLACE INTO sums VALUES (?, ?, ?, ?)", row)
            else:
                db.execute("DELETE FROM sums WHERE window = ? AND signature = ?", (window, signature))
        for days in history.unsaved.values():
            _write_days(db, days)
        month_tables.merge_sightings(ledger.unsaved_releases.to_list())(db)
        for signature, summary in summaries.items():
            if summary:
                db.execute("REPLACE INTO summaries VALUES (?, ?)", (signature, encode(summary)))
            else:
                db.execute("DELETE FROM summaries WHERE signature = ?", (signature,))
        db.executemany("DELETE FROM pages WHERE window = ?", [(each,) for each in ledger.closed])
        db.execute(f"DELETE FROM unsummed WHERE window NOT {ANY_OF}", (json.dumps(list(unsummed)),))

    return write


def read_summaries(db: Connection) -> dict[str, ErrorSummary | None]:
    """By signature. None: it must be made again from sums and history."""
    found: dict[str, ErrorSummary | None] = {}
    for signature, data in db.execute("SELECT * FROM summaries"):
        try:
            found[signature] = _summaries.decode(data)
        except UNREADABLE:
            found[signature] = None
    return found


# History


def _write_days(db: Connection, days: Mapping[DayKey, Day | None]) -> None:
    for key, day in days.items():
        if day:
            numbers = day.until, day.mark, day.machine_count
            row = (*key, day.group, *numbers, encode(day.total), encode(day.machines))
            db.execute("REPLACE INTO history VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", row)
        else:
            db.execute(f"DELETE FROM history WHERE {DAY_KEY}", key)


def _edit_history(days: Mapping[DayKey, Day | None], peers: Collection[str] = ()) -> Operation:
    def write(db: Connection) -> None:
        _write_days(db, days)
        put_machines((peer, 0) for peer in peers)(db)
        db.executemany("REPLACE INTO summaries VALUES (?, x'')", {(key.signature,) for key in days})

    return write


def put_history(rows: Iterable[Day | Row]) -> Operation:
    """For a database whose node does not run."""
    some = list(rows)
    peers = set[str]().union(*(row[2].nodes for row in some))
    return _edit_history({day.key: day for day in map(as_day, some)}, peers)


def remove_history(keys: Iterable[DayKey]) -> Operation:
    """For a database whose node does not run."""
    return _edit_history(dict.fromkeys(keys))


def read_history(db: Connection) -> Iterator[Row]:
    for row in db.execute(WHOLE_DAYS):
        day = _make_day(*row)
        yield as_row(day, read_peers(db, day.machines))


def read_days(db: Connection, signatures: Sequence[str], days: Sequence[int]) -> list[Day]:
    """The rows of these errors on these days. `+day` keeps SQLite from reading all errors of each day."""
    query = f"{BARE_DAYS} WHERE signature {ANY_OF} AND +day {ANY_OF}"
    return [_make_day(*row) for row in db.execute(query, (json.dumps(signatures), json.dumps(days)))]


def read_history_end(db: Connection) -> int:
    """Unix seconds: no row counts a window from then on."""
    query = "SELECT max(until) FROM history WHERE day = (SELECT max(day) FROM history)"
    return db.execute(query).fetchone()[0] or 0


def read_day_sums(db: Connection) -> dict[int, int]:
    """A sum over the marks of each day."""
    return dict(db.execute("SELECT day, sum(mark & 0xffffffff) FROM history GROUP BY day").fetchall())


def read_marks(db: Connection, day: int, after: int = -1, most: int = -1) -> list[int]:
    """The marks of a day's rows, in ascending order."""
    query = "SELECT mark FROM history WHERE day = ? AND mark > ? ORDER BY mark LIMIT ?"
    return [mark for (mark,) in db.execute(query, (day, after, most))]


def read_marked(db: Connection, day: int, mark: int) -> Day | None:
    row = db.execute(f"{WHOLE_DAYS} WHERE day = ? AND mark = ?", (day, mark)).fetchone()
    return _make_day(*row) if row else None
