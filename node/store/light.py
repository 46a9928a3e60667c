"""The table of light machines. If the disk cannot be read, it seems empty, and `Store.trouble` says why."""

import json
from collections.abc import Iterable, Iterator
from itertools import islice
from sqlite3 import Connection
from typing import Any

from aggregator.counts.sums import machine_id
from aggregator.state.light import LightArchive, LightMachine, LightTotals
from node.store.database import StoreError
from node.store.store import Operation, Store

CHUNK = 500  # rows or keys in one query
MACHINES = "SELECT * FROM light_machines"


def put_light_machines(machines: Iterable[LightMachine]) -> Operation:
    rows = list(machines)
    query = """INSERT INTO light_machines VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT (peer) DO UPDATE SET
        name = excluded.name, invitation = excluded.invitation, voucher = excluded.voucher,
        joined = excluded.joined, lost = excluded.lost, proof = excluded.proof,
        window = max(light_machines.window, excluded.window), last_error = max(last_error, excluded.last_error)"""
    return lambda db: db.executemany(query, rows)


def remove_light_machines(horizon: int) -> Operation:
    """Forget those whose pages have expired. The history still counts them, without a name."""

    def write(db: Connection) -> None:
        query = "SELECT peer FROM light_machines WHERE window < ? AND peer NOT IN (SELECT peer FROM machines)"
        ids = [(machine_id(peer),) for (peer,) in db.execute(query, (horizon,))]
        db.executemany("DELETE FROM peer_ids WHERE id = ?", ids)
        db.execute("DELETE FROM light_machines WHERE window < ?", (horizon,))

    return write


class StoredLight(LightArchive):
    def __init__(self, store: Store) -> None:
        self._store = store

    def find(self, peers: Iterable[str]) -> Iterator[LightMachine]:
        rest = iter(sorted(peers))
        while some := list(islice(rest, CHUNK)):
            yield from self._machines("WHERE peer IN (SELECT value FROM json_each(?))", json.dumps(some))

    def like(self, text: str) -> Iterator[LightMachine]:
        # SQLite knows the case of ASCII letters only, so all other names match.
        where = """WHERE peer > ?1 AND (instr(lower(name), lower(?2)) OR name GLOB '*[^ -~]*'
            OR instr(peer, ?2) OR instr(hex(invitation), upper(?2))) ORDER BY peer LIMIT ?3"""
        after = ""
        while some := self._machines(where, after, text, CHUNK):
            after = some[-1].peer
            yield from some

    def latest(self, most: int) -> list[LightMachine]:
        return self._machines("ORDER BY last_error DESC LIMIT ?", most)

    def after(self, peer: str) -> list[LightMachine]:
        return self._machines("WHERE peer > ? ORDER BY peer LIMIT ?", peer, CHUNK)

    def count_busy(self, since: float) -> int:
        rows = self._select("SELECT count(*) FROM light_machines WHERE last_error >= ?", since)
        return rows[0][0] if rows else 0

    def totals(self) -> LightTotals:
        query = "SELECT count(*), sum(last_error > 0), max(last_error), total(lost) FROM light_machines"
        for machines, with_errors, last_error, lost in self._select(query):
            if machines:
                return LightTotals(machines, with_errors, last_error, int(lost))
        return LightTotals()

    def _machines(self, rest: str, *values: object) -> list[LightMachine]:
        return list(map(LightMachine._make, self._select(f"{MACHINES} {rest}", *values)))

    def _select(self, query: str, *values: object) -> list[Any]:
        try:
            return self._store.read_nowait(lambda db: db.execute(query, values).fetchall())
        except StoreError:
            return []
