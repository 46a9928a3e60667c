"""The orders to erase that this node obeys, and the gate that each stored or fetched sample passes.

Each order is a row of `meta`, on full and light nodes alike. So the gate runs in the transaction that stores a sample.
"""

from collections.abc import Iterable, Iterator, Mapping
from sqlite3 import Connection
from typing import NamedTuple

from msgspec.msgpack import decode, encode

from aggregator.counts.tally import Key, Total
from aggregator.records.stamp import Stamp, read_stamp
from aggregator.state.erasures import milliseconds, scopes_of

PREFIX = "erased "  # the scope follows
_ORDERS = "FROM meta WHERE name > 'erased ' AND name < 'erased!'"


class Obeyed(NamedTuple):
    """Both are Unix milliseconds."""

    cutoff: int
    local: int  # the cut-off, or the order's arrival if that is earlier on this machine's clock


def write_orders(db: Connection, orders: Mapping[str, Obeyed]) -> None:
    db.execute(f"DELETE {_ORDERS}")
    rows = [(PREFIX + scope, encode(each)) for scope, each in orders.items()]
    db.executemany("INSERT INTO meta VALUES (?, ?)", rows)


def read_orders(db: Connection) -> dict[str, Obeyed]:
    rows = db.execute(f"SELECT name, value {_ORDERS}")
    return {name.removeprefix(PREFIX): decode(value, type=Obeyed) for name, value in rows}


def is_erased(db: Connection, record: bytes, sources: Iterable[Key], day: int | None = None) -> bool:
    """A record without a stamp belongs to one of the `sources`. If there are none, each order counts."""
    if not db.execute(f"SELECT 1 {_ORDERS} LIMIT 1").fetchall():
        return False
    stamp = read_stamp(record, day)
    owners = [(stamp.service, *stamp.names)] if stamp.names else [(each[1], each[0]) for each in sources]
    if not owners:
        return any(stamp.at <= each.cutoff for each in read_orders(db).values())
    return any(_covers(db, scopes_of(*each), stamp.at) for each in owners)


def covers_total(db: Connection, total: Total) -> bool:
    """Whether the samples of all these occurrences were erased."""
    scopes = (scopes_of(service, signature) for signature, service, _ in total.sources or [("", "", 0)])
    return all(_covers(db, each, milliseconds(total.last)) for each in scopes)


def _covers(db: Connection, scopes: Iterable[str], at: int) -> bool:
    return any(
        at <= decode(value, type=Obeyed).cutoff
        for scope in scopes
        for (value,) in db.execute("SELECT value FROM meta WHERE name = ?", (PREFIX + scope,)).fetchall()
    )


def scan_stamps(db: Connection) -> Iterator[tuple[str, Stamp]]:
    """The id and stamp of each sample. All of them have names."""
    query = "SELECT id, signature, service, day, record FROM samples"
    for name, signature, service, day, record in db.execute(query):
        stamp = read_stamp(record, day)
        yield name, Stamp(stamp.at, service, stamp.names or (signature,))
