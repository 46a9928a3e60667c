"""Copies of other nodes' samples, and the choice of a sample. A *source* is a signature, a service and a user.

A node holds one copy for each source. A sample has two names: its id, and the name of its source, which stands for the
newest sample of that source.
"""

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from sqlite3 import Connection
from typing import NamedTuple

from aggregator.counts.tally import Key
from node.store.store import SAMPLE_BYTES, Operation, Sample, find_sample, read_sample, write_sample

LAST_DAY = 2**31

_SOURCE = re.compile(r"([^/]++)/([0-9]{1,10})/(.*)", re.DOTALL)


class Copy(NamedTuple):
    sample: Sample
    recurred: int = 0  # see `schema.sql`


class Held(NamedTuple):
    """A stored sample, without its record."""

    id: str
    user: int
    day: int


def name_source(source: Key) -> str:
    signature, service, user = source
    return f"{signature}/{user}/{service}"


def read_source(name: str) -> Key | None:
    """None if the name is an id."""
    source = _SOURCE.fullmatch(name)
    return (source[1], source[3], int(source[2])) if source else None


def put_copies(copies: Iterable[Copy]) -> Operation:
    """Each one replaces the copy of its source. A sample that is already here stays as it is."""
    listed = list(copies)

    def write(db: Connection) -> None:
        for sample, recurred in listed:
            if find_sample(db, sample.id) is None:
                write_sample(db, sample, is_copy=True, recurred=recurred)

    return write


def mark_recurred(days: Mapping[str, int]) -> Operation:
    """`days`: by id, a day on or after which the sample's error occurred again."""
    rows = [(day, name, day) for name, day in days.items()]
    return lambda db: db.executemany(
        "UPDATE samples SET recurred = ? WHERE id = ? AND recurred < ?", rows
    )


def find_newest(db: Connection, source: Key, last_day: int = LAST_DAY) -> Held | None:
    query = """SELECT id, user, day FROM samples
        WHERE signature = ? AND service = ? AND user = ? AND day <= ? ORDER BY day DESC LIMIT 1"""
    row = db.execute(query, (*source, last_day)).fetchone()
    return Held(*row) if row else None


def find_days(db: Connection, sources: Sequence[Key], last_day: int) -> dict[Key, int]:
    """The day of the newest sample of each source, or -1. One query serves all of them."""
    query = """SELECT coalesce(max(day), -1) FROM json_each(?) AS source LEFT JOIN samples
        ON signature = json_extract(source.value, '$[0]') AND service = json_extract(source.value, '$[1]')
        AND user = json_extract(source.value, '$[2]') AND day <= ? GROUP BY source.key ORDER BY source.key"""
    rows = db.execute(query, (json.dumps(sources), last_day))
    return {source: day for source, (day,) in zip(sources, rows, strict=True)}


def find_named(db: Connection, names: Iterable[str]) -> list[Held]:
    """The lowest user comes first. Within a user, ids come in their order, and then the newest of the sources."""
    by_id, by_source = list[Held](), list[Held]()
    for name in names:
        if source := read_source(name):
            if held := find_newest(db, source):
                by_source.append(held)
        elif row := db.execute("SELECT id, user, day FROM samples WHERE id = ?", (name,)).fetchone():
            by_id.append(Held(*row))
    by_source.sort(key=lambda held: -held.day)
    return sorted(dict.fromkeys(by_id + by_source), key=lambda held: held.user)


def read_copy(db: Connection, sample_id: str) -> Copy | None:
    sample = read_sample(db, sample_id)
    row = db.execute("SELECT recurred FROM samples WHERE id = ?", (sample_id,)).fetchone()
    return Copy(sample, row[0]) if sample and row else None


def list_sources(db: Connection, day: int) -> list[tuple[Key, str, str]]:
    """Each source with a sample from this day on, with the id and peer of its newest. The newest come first."""
    query = """SELECT signature, service, user, id, peer, max(day) FROM samples INDEXED BY samples_by_day
        WHERE day >= ? GROUP BY signature, service, user ORDER BY max(day) DESC"""
    return [(row[:3], row[3], row[4]) for row in db.execute(query, (day,))]


def find_sources(db: Connection, ids: Sequence[str]) -> dict[str, Key]:
    """The source of each of these samples that is still stored, by id."""
    query = (
        "SELECT id, signature, service, user FROM samples WHERE id IN (SELECT value FROM json_each(?))"
    )
    return {row[0]: row[1:] for row in db.execute(query, (json.dumps(ids),))}


def measure_copies(db: Connection) -> int:
    """Bytes."""
    query = "SELECT sum(length(record) + ?) FROM samples INDEXED BY copies WHERE is_copy"
    return db.execute(query, (SAMPLE_BYTES,)).fetchone()[0] or 0
