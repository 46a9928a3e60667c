"""The role in which a database was used. It is stored here, because somebody may have moved `fleet.json` away."""

import sqlite3
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

from aggregator.counts.page import read_body
from node.store.database import open_unchanged
from node.store.store import Operation, put_value, read_value

ROLE = "role"
HANDED_OVER = "handed_over"  # the incarnations of a full node whose pages a neighbour has confirmed
KEPT_TABLES = ("version", "meta", "sessions", "audit", "sqlite_sequence")


class Role(NamedTuple):
    light: bool
    peer: str = ""  # of a light member


def put_role(role: Role) -> Operation:
    return put_value(ROLE, role)


def read_role(db: sqlite3.Connection) -> Role | None:
    """The last role in a fleet. None if the node was always alone."""
    if stored := read_value(db, ROLE):
        return Role(*stored)
    members = "SELECT 1 FROM shared_state WHERE kind = 'decision' AND name GLOB 'member *' LIMIT 1"
    return Role(light=False) if db.execute(members).fetchall() else None


def peek_role(path: Path) -> Role | None:
    """Like `read_role`, for a database that a node may be using."""
    try:
        with closing(open_unchanged(path)) as db:
            return read_role(db)
    except sqlite3.Error:  # there is none, or the node will say what is wrong with it
        return None


def count_not_handed_over(db: sqlite3.Connection, peer: str) -> int:
    """The occurrences of a stopped full node that no neighbour has confirmed."""
    done: list[str] = read_value(db, HANDED_OVER) or []
    pages = db.execute("SELECT incarnation, body FROM pages WHERE peer = ?", (peer,))
    return sum(tally.count for run, body in pages if run not in done for tally in read_body(body))


def clear_database(db: sqlite3.Connection) -> None:
    """The sessions stay, so that a record that a client repeats does not count again."""
    for (table,) in db.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall():
        if table not in KEPT_TABLES:
            db.execute(f'DELETE FROM "{table}"')  # noqa: S608  # our own names
    db.execute("DELETE FROM meta WHERE name != 'release'")
