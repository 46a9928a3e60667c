"""The tables `months` and `releases`. `store.py` explains operations and queries."""
# ruff: noqa: S608  # The queries are put together from constants.

import json
from collections.abc import Collection, Iterable
from sqlite3 import Connection
from typing import Any

from msgspec.msgpack import Decoder, encode

from aggregator.counts.months import Month, join_months
from aggregator.counts.sightings import SIGHTINGS, Sighting
from node.store.store import Operation

MONTHS = "SELECT signature, service, month, group_name, first, first_release, last, days FROM months"
_NAMES = "(SELECT value FROM json_each(?1))"
# The last condition lets SQLite use the partial index.
_NAMED = f"signature IN {_NAMES} OR (group_name IN {_NAMES} AND group_name != '')"

_days = Decoder(dict[int, int])


def _make_month(row: tuple[Any, ...]) -> Month:
    return Month(*row[:-1], days=_days.decode(row[-1]))


def merge_months(rows: Iterable[Month]) -> Operation:
    def write(db: Connection) -> None:
        query = f"{MONTHS} WHERE signature = ? AND service = ? AND month = ?"
        for row in rows:
            stored = next(map(_make_month, db.execute(query, row.key).fetchall()), None)
            new = join_months(stored, row) if stored else row
            if new != stored:
                times = new.first, new.first_release, new.last
                values = (*new.key, new.group, *times, encode(new.days), new.count, new.mark)
                db.execute("REPLACE INTO months VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", values)

    return write


def read_months(db: Connection, names: Collection[str]) -> list[Month]:
    """The rows of these signatures and groups."""
    rows = db.execute(f"{MONTHS} WHERE {_NAMED}", (json.dumps(list(names)),))
    return list(map(_make_month, rows.fetchall()))


def read_earliest(db: Connection, names: Collection[str]) -> list[tuple[str, float, str]]:
    """The first time and its release in each service, over the rows of these signatures and groups."""
    query = f"SELECT service, min(first), first_release FROM months WHERE {_NAMED} GROUP BY service"
    return db.execute(query, (json.dumps(list(names)),)).fetchall()


def find_groups(db: Connection, beginning: str) -> set[str]:
    """The groups whose name, or one of whose signatures, begins with this text."""
    query = """SELECT signature, group_name FROM months WHERE (signature >= ?1 AND signature < ?2)
        OR (group_name >= ?1 AND group_name < ?2 AND group_name != '')"""
    return {group or name for name, group in db.execute(query, (beginning, f"{beginning}~"))}


def has_months_before(db: Connection, moment: float) -> bool:
    return bool(db.execute("SELECT 1 FROM months WHERE first < ? LIMIT 1", (moment,)).fetchall())


def read_month_sums(db: Connection, months: range) -> dict[int, int]:
    """A sum over the marks of each month that has rows. GROUP BY would sort the table in a temporary file."""
    columns = ", ".join(["sum(mark) FILTER (WHERE month = ?)"] * len(months))
    sums = db.execute(f"SELECT {columns} FROM months", months).fetchone()
    return {month: total for month, total in zip(months, sums, strict=True) if total is not None}


def read_month(db: Connection, month: int, after: tuple[str, str], most: int) -> list[Month]:
    """The rows of a month that follow a signature and service, in that order."""
    query = f"{MONTHS} WHERE month = ? AND (signature, service) > (?, ?) ORDER BY 1, 2 LIMIT ?"
    return list(map(_make_month, db.execute(query, (month, *after, most)).fetchall()))


def find_surplus(db: Connection, oldest: int, kept: int, most: int) -> list[tuple[str, str, int]]:
    """The keys of at most `most` rows to remove.

    These are the rows before the month `oldest`. After that, they are the rows beyond the limit `kept`: first those
    with a single occurrence, and then the oldest.
    """
    keys = "SELECT signature, service, month FROM months"
    if expired := db.execute(f"{keys} WHERE month < ? LIMIT ?", (oldest, most)).fetchall():
        return expired
    surplus = min(db.execute("SELECT count(*) FROM months").fetchone()[0] - kept, most)
    query = f"{keys} ORDER BY count > 1, month, signature, service LIMIT ?"
    return db.execute(query, (surplus,)).fetchall() if surplus > 0 else []


def remove_months(keys: Collection[tuple[str, str, int]]) -> Operation:
    query = "DELETE FROM months WHERE signature = ? AND service = ? AND month = ?"
    return lambda db: db.executemany(query, keys)


# Releases


def merge_sightings(sightings: Iterable[Sighting]) -> Operation:
    rows = [(each.service, each.release, each.first, each.last) for each in sightings]
    query = """INSERT INTO releases VALUES (?, ?, ?, ?) ON CONFLICT (service, name)
        DO UPDATE SET first = min(first, excluded.first), last = max(last, excluded.last)"""
    return lambda db: db.executemany(query, rows)


def read_sightings(db: Connection, service: str | None = None) -> list[Sighting]:
    """The releases of one service, or of all services."""
    condition, values = ("", ()) if service is None else ("WHERE service = ?", (service,))
    query = f"SELECT * FROM releases {condition} ORDER BY last DESC LIMIT {SIGHTINGS}"
    return [Sighting(*row) for row in db.execute(query, values).fetchall()]


def remove_sightings(before: float) -> Operation:
    """Remove the releases that last failed before this Unix time, and those beyond the limit."""
    query = """DELETE FROM releases WHERE last < ?
        OR rowid IN (SELECT rowid FROM releases ORDER BY last DESC LIMIT -1 OFFSET ?)"""
    return lambda db: db.execute(query, (before, SIGHTINGS))
