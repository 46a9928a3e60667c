"""Caches what the node has derived from the newest sample of each error, so that a start need not sign it again.

The table is no part of the database's format: a node creates it when it is missing, and earlier releases ignore it.
Its triggers delete a row together with its sample. So `erase` and retention cover the cache, also under those releases.
"""

from collections.abc import Collection, Mapping
from contextlib import suppress
from functools import partial
from sqlite3 import Connection
from zlib import crc32

import msgspec

from aggregator import __version__
from aggregator.base.text import UNREADABLE
from aggregator.grouping.derived import Derived
from node.store.sample_feed import Listed
from node.store.store import Store, StoreError

_SCHEMA = (
    """CREATE TABLE IF NOT EXISTS derived (
        signature TEXT NOT NULL,
        service   TEXT NOT NULL,
        sample    TEXT NOT NULL,    -- its id
        version   TEXT NOT NULL,    -- of the program that derived the value
        checksum  INTEGER NOT NULL, -- CRC-32 of the value
        value     BLOB NOT NULL,    -- MessagePack
        PRIMARY KEY (signature, service)
    )""",
    """CREATE TRIGGER IF NOT EXISTS derived_is_deleted AFTER DELETE ON samples
    BEGIN DELETE FROM derived WHERE signature = old.signature AND sample = old.id; END""",
    # A sample that `REPLACE` removes does not fire the trigger above.
    """CREATE TRIGGER IF NOT EXISTS derived_is_outdated AFTER INSERT ON samples
    BEGIN DELETE FROM derived WHERE signature = new.signature AND service = new.service; END""",
)

_decode = msgspec.msgpack.Decoder(Derived).decode


class DerivedCache:
    """A node that cannot write its database, as on a full disk, works without the cache."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._has_table = False

    async def prepare(self) -> None:
        """Call it before the other methods."""
        if not self._has_table:
            with suppress(StoreError):  # `status` shows it
                await self._store.commit([_create_table])
                self._has_table = True

    async def find(self, samples: Collection[Listed]) -> dict[Listed, Derived]:
        """It leaves out values that are missing, damaged or from another version. Raises `StoreError`."""
        if not samples or not self._has_table:
            return {}
        return await self._store.read(partial(_read_values, samples=samples))

    async def save(self, values: Mapping[Listed, Derived]) -> None:
        if values and self._has_table:
            with suppress(StoreError):  # `status` shows it
                await self._store.commit([partial(_write_values, values=values)])


def _create_table(db: Connection) -> None:
    for statement in _SCHEMA:
        db.execute(statement)


def _read_values(db: Connection, samples: Collection[Listed]) -> dict[Listed, Derived]:
    query = """SELECT checksum, CAST(value AS BLOB) FROM derived
        WHERE signature = ? AND sample = ? AND version = ?"""
    found: dict[Listed, Derived] = {}
    for sample in samples:
        for checksum, value in db.execute(query, (sample.signature, sample.id, __version__)):
            with suppress(*UNREADABLE):
                if checksum == crc32(value):
                    found[sample] = _decode(value)
    return found


def _write_values(db: Connection, values: Mapping[Listed, Derived]) -> None:
    """A sample that was deleted while the node was reading it gets no row."""
    query = "REPLACE INTO derived SELECT signature, service, id, ?, ?, ? FROM samples WHERE id = ?"
    for sample, derived in values.items():
        value = msgspec.msgpack.encode(derived)
        db.execute(query, (__version__, crc32(value), value, sample.id))
