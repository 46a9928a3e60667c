"""The file `occurrences.db`. It is apart from the database, so that it never delays or crowds out a count.

All functions block, and raise `sqlite3.Error` or `OSError`. The caller opens the transaction.
"""

import heapq
import sqlite3
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from sqlite3 import Connection

import msgspec
from msgspec.msgpack import decode, encode

from aggregator.counts.release_names import is_same_release
from aggregator.occurrences.findings import (
    COMPARED,
    Findings,
    Question,
    count_hosts,
    count_tags,
    shorten_name,
)
from aggregator.occurrences.occurrence import Heading, Occurrence
from node.store.database import measure

# ruff: noqa: S608 - statements are made of fixed words, and all values are parameters

NAME = "occurrences.db"
AFTER_MAKING_ROOM = 0.97  # of the room is in use, so that not each commit must count all errors
_LIST = "(SELECT value FROM json_each(?))"
SCHEMA = """
PRAGMA page_size = 8192;
PRAGMA auto_vacuum = FULL;  -- each commit gives the free pages back, so the file stays within its room
BEGIN;
CREATE TABLE occurrences (
    id INTEGER PRIMARY KEY,  -- it sorts by time
    signature TEXT NOT NULL,
    service TEXT NOT NULL,  -- these four are in lower case
    release TEXT NOT NULL,
    environment TEXT NOT NULL,
    machine TEXT NOT NULL,
    heading BLOB NOT NULL,  -- these three are MessagePack
    tags BLOB NOT NULL,
    terms BLOB NOT NULL
);
CREATE INDEX by_error ON occurrences (signature);
CREATE TABLE bodies (id INTEGER PRIMARY KEY, body BLOB NOT NULL);  -- apart, so that a search reads few pages
CREATE TABLE terms (term INTEGER, id INTEGER, PRIMARY KEY (term, id)) WITHOUT ROWID;
CREATE TABLE unsent (id INTEGER PRIMARY KEY);  -- of a light node
PRAGMA user_version = 1;
COMMIT;
"""
# An earlier release can still use the file. The trigger ensures that its `erase` also removes the fields.
ADD_FIELDS = """
BEGIN;
CREATE TABLE fields (id INTEGER PRIMARY KEY, fields BLOB NOT NULL);  -- MessagePack
CREATE TRIGGER remove_fields AFTER DELETE ON occurrences BEGIN DELETE FROM fields WHERE id = old.id; END;
PRAGMA user_version = 2;
COMMIT;
"""


def open_file(path: Path) -> Connection:
    path.touch(0o600)
    db = sqlite3.connect(path, check_same_thread=False)
    try:
        db.execute("PRAGMA synchronous = NORMAL")
        db.execute("PRAGMA temp_store = MEMORY")
        db.create_function("is_same_release", 2, is_same_release, deterministic=True)
        (version,) = db.execute("PRAGMA user_version").fetchone()
        for script in (SCHEMA, ADD_FIELDS)[version:]:
            db.executescript(script)
    except BaseException:
        db.close()
        raise
    return db


def insert(db: Connection, occurrences: Iterable[Occurrence], *, is_unsent: bool) -> None:
    for each in occurrences:
        heading, id = each.heading, each.heading.id
        names = map(
            str.casefold, (heading.service, heading.release, heading.environment, heading.machine)
        )
        row = (id, heading.signature, *names, *map(encode, (heading, each.tags, each.terms)))
        if db.execute(
            "INSERT OR IGNORE INTO occurrences VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)", row
        ).rowcount:
            db.execute("INSERT INTO bodies VALUES (?, ?)", (id, each.body))
            db.executemany("INSERT INTO terms VALUES (?, ?)", ((term, id) for term in set(each.terms)))
            if each.fields is not None:
                db.execute("INSERT INTO fields VALUES (?, ?)", (id, encode(each.fields)))
            if is_unsent:
                db.execute("INSERT INTO unsent VALUES (?)", (id,))


def make_room(db: Connection, room: int, oldest: int) -> None:
    """Remove those before the id `oldest`. Then the error with the most gives up its oldest one, again and again."""
    _remove(db, "id < ?", oldest)
    if measure(db) <= room:
        return
    errors = db.execute(
        "SELECT -count(*), max(id), signature FROM occurrences GROUP BY signature"
    ).fetchall()
    heapq.heapify(errors)
    while errors and measure(db) > room * AFTER_MAKING_ROOM:
        negative, newest, signature = heapq.heappop(errors)
        _remove(db, "signature = ? ORDER BY id LIMIT 1", signature)
        if negative < -1:
            heapq.heappush(errors, (negative + 1, newest, signature))


def remove_chosen(db: Connection, is_chosen: Callable[[Heading], bool]) -> None:
    headings = (decode(each, type=Heading) for (each,) in db.execute("SELECT heading FROM occurrences"))
    for id in [each.id for each in headings if is_chosen(each)]:
        _remove(db, "id = ?", id)


def _remove(db: Connection, condition: str, value: object) -> None:
    for id, terms in db.execute(
        f"SELECT id, terms FROM occurrences WHERE {condition}", (value,)
    ).fetchall():
        db.executemany(
            "DELETE FROM terms WHERE term = ? AND id = ?", ((term, id) for term in decode(terms))
        )
        for table in ("occurrences", "bodies", "unsent"):
            db.execute(f"DELETE FROM {table} WHERE id = ?", (id,))


def count_unsent(db: Connection) -> int:
    return db.execute("SELECT count(*) FROM unsent").fetchone()[0]


def put_back(db: Connection, taken: Iterable[Occurrence]) -> None:
    """Undo `take_unsent` for the occurrences that have not been erased or expired meanwhile."""
    query = "INSERT OR IGNORE INTO unsent SELECT id FROM occurrences WHERE id = ?"
    db.executemany(query, ((each.heading.id,) for each in taken))


def take_unsent(db: Connection, most: int, size: int) -> list[Occurrence]:
    """The newest ones, within `size` bytes. From now on they count as sent."""
    query = """SELECT heading, tags, terms, body, fields
        FROM unsent JOIN occurrences USING (id) JOIN bodies USING (id) LEFT JOIN fields USING (id)
        ORDER BY id DESC LIMIT ?"""
    taken: list[Occurrence] = []
    for heading, tags, terms, body, fields in db.execute(query, (most,)).fetchall():
        fields = decode(fields) if fields else None
        each = Occurrence(decode(heading, type=Heading), decode(tags), decode(terms), body, fields)
        if (size := size - each.size) < 0:
            break
        taken.append(each)
        db.execute("DELETE FROM unsent WHERE id = ?", (each.heading.id,))
    return taken


def find(db: Connection, question: Question) -> Findings:
    if question.opened:
        query = "SELECT heading, body FROM occurrences JOIN bodies USING (id) WHERE id = ?"
        row = db.execute(query, (question.opened,)).fetchone()
        return Findings(headings=[decode(row[0], type=Heading)], body=row[1]) if row else Findings()
    where, values = _make_conditions(question)

    def read(column: str, most: int, after: int = 0, before: int = 0) -> list[bytes]:
        table = "fields" if column == "fields" else "occurrences"
        query = f"""SELECT {column} FROM {table} WHERE id IN (SELECT id FROM occurrences
            WHERE {where} AND +id > ? AND +id < ? ORDER BY +id {"" if after else "DESC"} LIMIT ?) ORDER BY id DESC"""
        return [each for (each,) in db.execute(query, (*values, after, before or 2**63 - 1, most))]

    headings = read("heading", question.rows, question.after, question.before)
    tags = read("tags", COMPARED) if question.with_tags else []
    fields = read("fields", COMPARED) if question.with_tags else []
    kept = _count(db, *_make_conditions(Question(question.signatures)))
    return Findings(
        headings=[decode(each, type=Heading) for each in headings],
        matching=_count(db, where, values),
        kept={shorten_name(signature): count for signature, count in kept.items()},
        compared=len(tags),
        tags=count_tags(map(decode, tags)),
        hosts=count_hosts(_read_newest(db, question.signatures)) if question.with_tags else {},
        compared_fields=len(fields),
        fields=count_tags(map(decode, fields)),
    )


def _read_newest(db: Connection, signatures: list[str]) -> list[Heading]:
    where, values = _make_conditions(Question(signatures))
    query = f"""SELECT heading FROM occurrences
        WHERE id IN (SELECT id FROM occurrences WHERE {where} ORDER BY +id DESC LIMIT ?)"""
    return [decode(each, type=Heading) for (each,) in db.execute(query, (*values, COMPARED))]


def _count(db: Connection, where: str, values: Sequence[object]) -> dict[str, int]:
    return dict(
        db.execute(
            f"SELECT signature, count(*) FROM occurrences WHERE {where} GROUP BY signature", values
        )
    )


def _make_conditions(question: Question) -> tuple[str, list[object]]:
    """`+id` keeps SQLite from reading all rows in the order of their ids."""
    conditions: list[tuple[str, object]] = [("+id >= ?", question.since)]
    if question.signatures:
        conditions.append((f"signature IN {_LIST}", msgspec.json.encode(question.signatures).decode()))
    conditions += [
        (f"id IN (SELECT id FROM terms WHERE term IN {_LIST})", str(each)) for each in question.terms
    ]
    conditions += [
        ("is_same_release(release, ?)" if field == "release" else f"{field} = ?", value.casefold())
        for field, value in question.fields.items()
    ]
    return " AND ".join(text for text, _ in conditions), [value for _, value in conditions]
