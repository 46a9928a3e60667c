"""The disk of a virtual machine: the real tables, in memory. It survives the process, and can be copied."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

from aggregator.cluster.light.proof import mark_light
from aggregator.counts.page import Origin, PageKey, read_body
from node import store
from node.store import Operation
from tests.memory_database import MemoryDatabase
from tests.simulation.truth import Commit, Truth

SCHEMA = Path(store.__file__).with_name("schema.sql").read_text()


class Database(MemoryDatabase):
    """Notes which records are counted, and in which pages."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.counted: dict[str, Commit] = {}  # the newest own page of each signature
        self.settled: list[tuple[bytes, int]] = []  # session and number of each record
        self.is_light = False

    def key_of(self, peer: str, incarnation: str, window: int, number: int) -> PageKey:
        """The key under which the fleet has a stored page."""
        key = PageKey(Origin(peer, incarnation), window, number)
        return mark_light(key) if self.is_light else key

    def executemany(self, query: str, rows: Any) -> Any:
        if query.startswith("REPLACE INTO pages"):
            for *key, sequence, body, signature, _ in rows:
                if not signature:  # pages of others are signed
                    commit = Commit(self.key_of(*key), sequence)
                    self.counted |= {tally.signature: commit for tally in read_body(body)}
        return super().executemany(query, rows)

    def execute(self, query: str, values: Any = ()) -> Any:
        if query.startswith("UPDATE sessions"):
            following, _, session = values
            found = super().execute("SELECT next FROM sessions WHERE id = ?", (session,)).fetchone()
            self.settled += [(session, number) for number in range(found[0] if found else 1, following)]
        return super().execute(query, values)


class Disk:
    def __init__(self, original: Disk | None = None) -> None:
        self.database = Database(isolation_level=None)
        if original:
            original.database.backup(self.database)
        else:
            self.database.executescript(SCHEMA)

    def write(self, operations: Sequence[Operation], truth: Truth) -> None:
        """One transaction."""
        database = self.database
        database.execute("BEGIN")
        for operation in operations:
            operation(database)
        database.execute("COMMIT")
        if database.settled and database.counted:
            for record in database.settled:
                truth.committed(truth.numbers[record], database.counted)
            self.forget_transaction()

    def forget_transaction(self) -> None:
        self.database.settled.clear()
        self.database.counted.clear()

    def versions(self) -> dict[PageKey, int]:
        """The sequence of each page."""
        rows = self.database.execute("SELECT peer, incarnation, window, number, sequence FROM pages")
        return {self.database.key_of(*key): sequence for *key, sequence in rows}

    def orders(self) -> set[tuple[str, str]]:
        """Kind and subject of each mute and ban."""
        query = "SELECT name FROM shared_state WHERE name GLOB 'mute *' OR name GLOB 'ban *'"
        return {tuple(name.split()) for (name,) in self.database.execute(query)}
