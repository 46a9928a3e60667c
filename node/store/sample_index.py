"""Searches the messages, functions and files of the samples on this machine.

The first search reads all samples, and later ones only the new rows. A node on which nobody searches pays nothing.
"""

import sys
from functools import partial
from itertools import zip_longest
from sqlite3 import Connection

import msgspec
import trio

from aggregator.counts.catalog import chunks
from aggregator.steps import Slowly
from aggregator.text import UNREADABLE
from node.clock import run_in_slices
from node.store.store import Store

ROWS = 500  # that are read at once
MESSAGE_CHARS = 1_000  # of each message are searched


class _Frame(msgspec.Struct, gc=False):
    function: str = ""
    module: str = ""
    file: str = ""


class _Exception(msgspec.Struct, gc=False):
    type: str = ""
    module: str = ""
    frames: list[_Frame] = []


class _Searched(msgspec.Struct, gc=False):
    """The fields of a record that a search covers."""

    type: str = ""
    message: str = ""
    messages: list[str] = []
    exceptions: list[_Exception] = []


class _Texts(msgspec.Struct, gc=False):
    signature: str
    messages: str
    code: str  # interned, because the samples of one error have the same


_decoder = msgspec.msgpack.Decoder(_Searched)


class SampleIndex:
    def __init__(self, store: Store) -> None:
        self._store = store
        self._rows: dict[int, _Texts] = {}  # by rowid, in that order
        self._lock = trio.Lock()

    async def find(self, words: list[str]) -> dict[str, set[str]]:
        """For each word in lower case, the signatures of the samples that contain it. Raises `StoreError`."""
        if words:
            async with self._lock:
                await self._update()
        return {word: await run_in_slices(self._find(word)) for word in words}

    def _find(self, word: str) -> Slowly[set[str]]:
        found = set[str]()
        for chunk in chunks(list(self._rows.values())):
            yield
            found.update(
                [each.signature for each in chunk if word in each.messages or word in each.code]
            )
        return found

    async def _update(self) -> None:
        # SQLite uses the highest rowids again after their rows were deleted.
        while last := next(reversed(self._rows), 0):
            rows = await self._store.read(partial(_read_rows, after=last - 1, most=1))
            if rows and rows[0][0] == last and _read_texts(*rows[0][1:]) == self._rows[last]:
                break
            del self._rows[last]
        while rows := await self._store.read(partial(_read_rows, after=last, most=ROWS)):
            await run_in_slices(self._add(rows))
            last = rows[-1][0]
            if len(rows) < ROWS:
                break
        if kept := await self._store.read(partial(_read_kept, last=last, known=len(self._rows))):
            for rowid in self._rows.keys() - kept:
                del self._rows[rowid]

    def _add(self, rows: list[tuple[int, str, bytes]]) -> Slowly[None]:
        for rowid, signature, record in rows:
            yield
            self._rows[rowid] = _read_texts(signature, record)


def _read_texts(signature: str, data: bytes) -> _Texts:
    try:
        record = _decoder.decode(data)
    except UNREADABLE:
        record = _Searched()
    names = set[str]()
    for exception in record.exceptions:
        for frame in exception.frames:
            names.update((f"{frame.module}.{frame.function}", frame.file))
    # as in the last line of a stack trace, which people paste
    types = [f"{each.module}.{each.type}" for each in record.exceptions] or [record.type]
    lines = zip_longest(types, (record.message, *record.messages), fillvalue="")
    messages = "\n".join(f"{name}: {text[:MESSAGE_CHARS]}" for name, text in lines)
    return _Texts(signature, messages.casefold(), sys.intern("\n".join(sorted(names)).casefold()))


def _read_rows(db: Connection, after: int, most: int) -> list[tuple[int, str, bytes]]:
    query = "SELECT rowid, signature, record FROM samples WHERE rowid > ? ORDER BY rowid LIMIT ?"
    return db.execute(query, (after, most)).fetchall()


def _read_kept(db: Connection, last: int, known: int) -> list[int]:
    """All rowids; none if the `known` rows up to `last` still exist."""
    query = "SELECT (SELECT count(*) FROM samples) - (SELECT count(*) FROM samples WHERE rowid > ?)"
    if db.execute(query, (last,)).fetchone()[0] == known:
        return []
    (rowids,) = db.execute("SELECT json_group_array(rowid) FROM samples").fetchone()
    return msgspec.json.decode(rowids, type=list[int])
