"""Searches the samples on this machine. It writes no file.

Messages, functions and files are in memory. The first search reads all samples, and later ones only the new rows. A
node on which nobody searches pays nothing.

Contexts and logs may fill the whole database, so they stay there. Each sample remembers in two bits whether it has a
recent word. So a page that repeats its search reads only new samples.
"""

import sys
from collections.abc import Container, Iterable
from contextlib import closing
from functools import partial
from itertools import zip_longest
from sqlite3 import Connection, Cursor
from typing import Any

import msgspec
import trio

from aggregator.base.steps import Slowly
from aggregator.base.text import UNREADABLE
from aggregator.counts.catalog import chunks, keep
from aggregator.search.details import Term
from node.clock import run_in_slices
from node.store.store import Store

ROWS = 500  # that are read at once
BYTES = 1024 * 1024  # likewise
MESSAGE_CHARS = 1_000  # of each message are in memory
REMEMBERED = 60  # words; then all are forgotten
LISTED = 8  # messages of one error that a pasted text is compared with
SEPARATOR = "\0"  # between the messages of a sample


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
    row: int
    signature: str
    checksum: int  # of the record
    messages: str
    code: str  # interned, because the samples of one error have the same
    checked: int = 0  # a bit for each word that was searched in its details
    found: int = 0


_decoder = msgspec.msgpack.Decoder(_Searched)


class SampleIndex:
    def __init__(self, store: Store) -> None:
        self._store = store
        self._rows: dict[int, _Texts] = {}  # by rowid, in that order
        self._bits: dict[str, int] = {}  # by word
        self._lock = trio.Lock()

    def clear(self) -> None:
        """Forget all texts now. Without this, those of deleted samples stay in memory until the next search."""
        self._rows, self._bits = {}, {}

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
                [
                    each.signature
                    for each in chunk
                    if word in each.messages.casefold() or word in each.code
                ]
            )
        return found

    async def list_messages(self) -> dict[str, tuple[str, ...]]:
        """By signature, the messages of its newest samples as `Type: message`. Raises `StoreError`."""
        async with self._lock:
            await self._update()
        return await run_in_slices(self._list_messages())

    def _list_messages(self) -> Slowly[dict[str, tuple[str, ...]]]:
        listed: dict[str, tuple[str, ...]] = {}
        for chunk in chunks(list(reversed(self._rows.values()))):
            yield
            for each in chunk:
                if len(known := listed.get(each.signature, ())) < LISTED:
                    listed[each.signature] = (*known, *each.messages.split(SEPARATOR))
        return listed

    async def find_in_details(
        self, word: str, among: Container[str], *, first: bool = False
    ) -> set[str]:
        """The signatures `among` these with `word` in a context or log. `first`: one is enough. Raises `StoreError`."""
        async with self._lock:
            await self._update()
            bit, term = await run_in_slices(self._assign_bit(word)), Term(word)
            rows = await run_in_slices(
                keep(
                    list(self._rows.values()),
                    lambda each: (
                        (each.found & bit or not each.checked & bit) and each.signature in among
                    ),
                )
            )
            found = {each.signature for each in rows if each.found & bit}
            rows = await run_in_slices(keep(rows, lambda each: each.signature not in found))
            done = 0
            while done < len(rows) and not (first and found):
                batch = rows[done : done + ROWS]
                records = await self._store.read(
                    partial(_read_records, rowids=[each.row for each in batch])
                )
                await run_in_slices(_check(zip(batch, records, strict=False), term, bit, found))
                done += len(records)
            return found

    def _assign_bit(self, word: str) -> Slowly[int]:
        if word not in self._bits and len(self._bits) == REMEMBERED:
            for chunk in chunks(list(self._rows.values())):
                yield
                for each in chunk:
                    each.checked = each.found = 0
            self._bits.clear()
        return self._bits.setdefault(word, 1 << len(self._bits))

    async def _update(self) -> None:
        known = None
        while known is not self._rows:  # `clear` may be called meanwhile
            await self._read_changes(known := self._rows)

    async def _read_changes(self, known: dict[int, _Texts]) -> None:
        await self._drop_deleted(known)
        last = next(reversed(known), 0)
        while rows := await self._store.read(partial(_read_rows, after=last, most=ROWS)):
            await run_in_slices(self._add(known, rows))
            last = rows[-1][0]

    async def _drop_deleted(self, known: dict[int, _Texts]) -> None:
        # SQLite uses the highest rowids again after their rows were deleted.
        doubtful = 1
        while last := next(reversed(known.values()), None):
            rows = await self._store.read(partial(_read_rows, after=last.row - 1, most=1))
            if [(row, name, hash(record)) for row, name, record in rows] == [
                (last.row, last.signature, last.checksum)
            ]:
                break
            for _ in range(min(doubtful, len(known))):
                known.popitem()
            doubtful *= 2
        if last and (
            kept := await self._store.read(partial(_read_kept, last=last.row, known=len(known)))
        ):
            for rowid in known.keys() - kept:
                del known[rowid]

    def _add(self, known: dict[int, _Texts], rows: list[tuple[int, str, bytes]]) -> Slowly[None]:
        for rowid, signature, record in rows:
            yield
            known[rowid] = _read_texts(rowid, signature, record)


def _check(rows: Iterable[tuple[_Texts, bytes]], term: Term, bit: int, found: set[str]) -> Slowly[None]:
    for texts, record in rows:
        if texts.signature in found:
            continue
        # Another sample may have taken its row meanwhile.
        if term.may_be_in(record) and hash(record) == texts.checksum:
            yield
            if (yield from term.is_in(record)):
                texts.found |= bit
                found.add(texts.signature)
        texts.checked |= bit


def _read_texts(row: int, signature: str, data: bytes) -> _Texts:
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
    messages = SEPARATOR.join(f"{name}: {text[:MESSAGE_CHARS]}" for name, text in lines)
    return _Texts(row, signature, hash(data), messages, sys.intern("\n".join(sorted(names)).casefold()))


def _read_rows(db: Connection, after: int, most: int) -> list[tuple[int, str, bytes]]:
    query = "SELECT rowid, signature, record FROM samples WHERE rowid > ? ORDER BY rowid LIMIT ?"
    return _take(db.execute(query, (after, most)))


def _read_records(db: Connection, rowids: list[int]) -> list[bytes]:
    """The records of the first of these rows, in order. That of a deleted row is empty."""
    query = "SELECT ifnull(record, x'') FROM json_each(?) AS wanted LEFT JOIN samples ON samples.rowid = wanted.value"
    return [record for (record,) in _take(db.execute(query, (str(rowids),)))]


def _take(cursor: Cursor) -> list[Any]:
    """Rows that end with a record, until they have `BYTES`."""
    rows, size = list[Any](), 0
    with closing(cursor):
        while size < BYTES and (row := cursor.fetchone()):
            rows.append(row)
            size += len(row[-1])
    return rows


def _read_kept(db: Connection, last: int, known: int) -> list[int]:
    """All rowids; none if the `known` rows up to `last` still exist."""
    query = "SELECT (SELECT count(*) FROM samples) - (SELECT count(*) FROM samples WHERE rowid > ?)"
    if db.execute(query, (last,)).fetchone()[0] == known:
        return []
    (rowids,) = db.execute("SELECT json_group_array(rowid) FROM samples").fetchone()
    return msgspec.json.decode(rowids, type=list[int])
