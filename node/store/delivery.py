"""Stores a light node's record of its calls, and finds the samples that it sends. `store.py` explains queries."""

import contextlib
from collections.abc import Iterable
from pathlib import Path
from sqlite3 import Connection, Error

import msgspec
import structlog

from aggregator.base.text import UNREADABLE
from aggregator.cluster.light.contacts import Contacts
from aggregator.cluster.light.delivery import Deliveries
from aggregator.cluster.light.excerpt import Excerpt
from aggregator.cluster.light.remainder import split_page
from aggregator.counts.page import BadPage, read_body
from aggregator.counts.tally import Key, Seen
from aggregator.state.check_ins import CheckIn
from node.store.count_tables import read_pages
from node.store.database import StoreError, open_unchanged
from node.store.store import Store, find_sample, put_value

log = structlog.get_logger("light")

NAME = "light_delivery"  # in the table `meta`
PATTERNS_NAME = "light_patterns"  # apart from the receipts, which each call writes
CHECK_INS_NAME = "light_check_ins"


class SenderState(msgspec.Struct):
    fleet: bytes
    deliveries: Deliveries
    contacts: Contacts = msgspec.field(default_factory=Contacts)
    last_call: float = 0.0  # Unix seconds
    holder: str = ""  # the host name in the last receipt


class HeldPatterns(msgspec.Struct, frozen=True):
    fleet: bytes
    services: list[str] = []  # that this node has reported, the latest last
    edition: bytes | None = None  # None: the excerpt is not for all of these services
    excerpt: Excerpt = Excerpt()


def read_held_patterns(db: Connection, fleet: bytes) -> HeldPatterns:
    """They are ignored if they are damaged, or from another fleet."""
    for (value,) in db.execute("SELECT value FROM meta WHERE name = ?", (PATTERNS_NAME,)):
        with contextlib.suppress(*UNREADABLE):
            stored = msgspec.msgpack.decode(value, type=HeldPatterns)
            if stored.fleet == fleet:
                return stored
    return HeldPatterns(fleet)


def read_check_ins(db: Connection) -> list[CheckIn]:
    """Those that wait for a full node. They are ignored if they are damaged."""
    for (value,) in db.execute("SELECT value FROM meta WHERE name = ?", (CHECK_INS_NAME,)):
        with contextlib.suppress(*UNREADABLE):
            return msgspec.msgpack.decode(value, type=list[CheckIn])
    return []


def read_sender_state(db: Connection, peer: str, fleet: bytes | None = None) -> SenderState:
    """With all stored pages of `peer`. Receipts are ignored if they are damaged, or for another identity or fleet."""
    state = SenderState(fleet or b"", Deliveries(peer))
    for (value,) in db.execute("SELECT value FROM meta WHERE name = ?", (NAME,)):
        with contextlib.suppress(*UNREADABLE):
            stored = msgspec.msgpack.decode(value, type=SenderState)
            if stored.deliveries.peer == peer and fleet in (None, stored.fleet):
                state = stored
    for page in read_pages(db):
        if page.key.origin.peer == peer:
            with contextlib.suppress(BadPage):
                state.deliveries.on_page(page, read_body(page.body))
    return state


async def save_sender_state(store: Store, state: SenderState) -> None:
    """An unchanged state is not written, so that an idle node leaves its disk alone. A failure is only logged."""
    data = msgspec.msgpack.encode(state)
    try:
        stored = store.read_nowait(
            lambda db: db.execute("SELECT value FROM meta WHERE name = ?", (NAME,)).fetchone()
        )
        if stored != (data,):
            await store.commit([put_value(NAME, msgspec.Raw(data))])
    except StoreError as error:
        log.warning("could not store the receipts of the full nodes", reason=str(error))


def count_undelivered(db: Connection, peer: str) -> int:
    """Occurrences of this light node that no full node has."""
    return read_sender_state(db, peer).deliveries.count_waiting()


def read_remainder(db: Connection, peer: str, now: float) -> list[Seen]:
    """The undelivered occurrences of this light node that it has never offered to a full node."""
    pages, remainder = read_sender_state(db, peer).deliveries.pages, list[Seen]()
    for page in read_pages(db):
        if (progress := pages.get(page.key)) and progress.has_remainder:
            with contextlib.suppress(BadPage):
                remainder += split_page(read_body(page.body), progress.offered, now)[1]
    return remainder


def read_samples_of(db: Connection, peer: str, seen: Seen) -> list[bytes]:
    """The samples that these occurrences name, and the newest sample that `peer` kept of their error."""
    newest = find_newest_samples(db, peer, [(seen.signature, seen.service, seen.user)])
    return list(filter(None, (find_sample(db, name) for name in (*seen.samples, *newest.values()))))


def read_addresses(database: Path, peer: str) -> list[str]:
    """The full nodes that this light node knows; none if the database cannot be read. Blocks."""
    with contextlib.suppress(Error), contextlib.closing(open_unchanged(database)) as db:
        return list(read_sender_state(db, peer).contacts.addresses)
    return []


def find_newest_samples(db: Connection, peer: str, sources: Iterable[Key]) -> dict[Key, str]:
    """The id of the newest sample that `peer` kept of each source, if it has one."""
    query = """SELECT id FROM samples WHERE signature = ? AND service = ? AND user = ? AND peer = ?
        ORDER BY day DESC, rowid DESC LIMIT 1"""
    return {source: name for source in sources for (name,) in db.execute(query, (*source, peer))}
