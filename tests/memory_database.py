"""A SQLite database in memory, for the stand-ins of a store, which nobody closes."""

import sqlite3
from typing import Any


class MemoryDatabase(sqlite3.Connection):
    def __init__(self, **options: Any) -> None:
        super().__init__(":memory:", check_same_thread=False, **options)

    def __del__(self) -> None:
        """Python 3.13 and later warn about a connection that is collected while it is open."""
        self.close()
