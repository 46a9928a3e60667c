"""Pages get their window as the first key, and the history names machines by id. The node then adds up the sums."""

from collections.abc import Iterator
from functools import lru_cache
from hashlib import blake2b, sha256
from sqlite3 import Connection
from typing import Any

from msgspec.msgpack import decode, encode

from node.upgrade.progress import with_progress

DAY = 86_400
TABLES = """
ALTER TABLE pages RENAME TO old_pages;
ALTER TABLE history RENAME TO old_history;
CREATE TABLE pages (
    peer TEXT NOT NULL, incarnation TEXT NOT NULL, window INTEGER NOT NULL, number INTEGER NOT NULL,
    sequence INTEGER NOT NULL, body BLOB NOT NULL, signature BLOB NOT NULL, hash BLOB NOT NULL,
    PRIMARY KEY (window, peer, incarnation, number)
);
CREATE INDEX page_versions ON pages (window, peer, incarnation, number, sequence, hash);
CREATE TABLE sums (
    window INTEGER NOT NULL, signature TEXT NOT NULL, sums BLOB NOT NULL, shares BLOB NOT NULL,
    PRIMARY KEY (window, signature)
);
CREATE TABLE unsummed (window INTEGER PRIMARY KEY);
CREATE TABLE summaries (signature TEXT PRIMARY KEY, summary BLOB NOT NULL);
CREATE TABLE peer_ids (id INTEGER PRIMARY KEY, peer TEXT NOT NULL, window INTEGER NOT NULL);
CREATE INDEX peer_ids_by_window ON peer_ids (window);
CREATE TABLE history (
    signature TEXT NOT NULL, service TEXT NOT NULL, user INTEGER NOT NULL, day INTEGER NOT NULL,
    group_name TEXT NOT NULL, until INTEGER NOT NULL, mark INTEGER NOT NULL, machine_count INTEGER NOT NULL,
    total BLOB NOT NULL, machines BLOB NOT NULL,
    PRIMARY KEY (signature, service, user, day)
);
CREATE INDEX history_by_day ON history (day, mark);
INSERT INTO unsummed SELECT DISTINCT window FROM old_pages;
INSERT INTO summaries SELECT DISTINCT signature, x'' FROM old_history
"""


def migrate(db: Connection) -> None:
    for statement in TABLES.split(";"):
        db.execute(statement)
    for *row, body, sig in _take_rows(db, "pages", "window"):
        digest = sha256(body + sig).digest() if sig else b""
        db.execute("INSERT INTO pages VALUES (?, ?, ?, ?, ?, ?, ?, ?)", (*row, body, sig, digest))
    for peer, window in db.execute("SELECT peer, max(window) FROM pages GROUP BY peer").fetchall():
        db.execute("INSERT INTO peer_ids VALUES (?, ?, ?)", (_hash(peer), peer, window))
    _move_history(db)


def _move_history(db: Connection) -> None:
    @lru_cache(maxsize=65_536)
    def add_machine(peer: str) -> int:
        db.execute("INSERT OR IGNORE INTO peer_ids VALUES (?, ?, 0)", (_hash(peer), peer))
        return _hash(peer)

    (oldest,) = db.execute("SELECT min(window) FROM pages").fetchone()
    for *key, group, data in _take_rows(db, "history", "day"):
        total, start = decode(data, type=dict[str, Any]), key[-1] * DAY
        machines, total["nodes"] = list(map(add_machine, total["nodes"])), []
        until = min(max(int(total["last"]), start) + 1, start + DAY)
        if oldest is not None:  # no row counts a page that is still stored
            until = min(until, max(oldest, start))
        mark = _hash("\0".join(map(str, (*key, total["count"]))))
        row = (*key, group, until, mark, len(machines), encode(total), encode(machines))
        db.execute("INSERT INTO history VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", row)


def _take_rows(db: Connection, table: str, order: str) -> Iterator[Any]:
    """The rows of an old table. Each is deleted first, so that the new table uses its space."""
    ids = db.execute(f"SELECT rowid FROM old_{table} ORDER BY {order}, rowid").fetchall()  # noqa: S608  # no input
    for each in with_progress(f"upgrading the {table}", ids, len(ids)):
        row = db.execute(f"SELECT * FROM old_{table} WHERE rowid = ?", each).fetchone()  # noqa: S608
        db.execute(f"DELETE FROM old_{table} WHERE rowid = ?", each)  # noqa: S608
        yield row
    db.execute(f"DROP TABLE old_{table}")


def _hash(text: str) -> int:
    return int.from_bytes(blake2b(text.encode(), digest_size=8).digest()) >> 1
