"""The samples in the order in which this node stored them."""

from sqlite3 import Connection
from typing import NamedTuple

ROWS = 200  # that are listed at once


class Listed(NamedTuple):
    """A sample without its record."""

    row: int
    id: str
    peer: str
    signature: str
    service: str
    is_copy: bool


def find_last_row(db: Connection) -> int:
    return db.execute("SELECT max(rowid) FROM samples").fetchone()[0] or 0


def find_id(db: Connection, row: int) -> str | None:
    found = db.execute("SELECT id FROM samples WHERE rowid = ?", (row,)).fetchone()
    return found[0] if found else None


def list_samples(db: Connection, after: int, last: int) -> list[Listed]:
    query = """SELECT rowid, id, peer, signature, service, is_copy FROM samples
        WHERE rowid > ? AND rowid <= ? ORDER BY rowid LIMIT ?"""
    return [Listed(*row) for row in db.execute(query, (after, last, ROWS))]


def find_newest_rows(db: Connection) -> set[int]:
    """The row of the last sample of each error and service."""
    return {row for (row,) in db.execute("SELECT max(rowid) FROM samples GROUP BY signature, service")}
