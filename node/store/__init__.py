"""The store: everything that this node must not forget, in one SQLite database with one writer.

Begin with `schema.sql` and `store`. `counts` and `state` keep memory and disk equal, and `eraser` deletes samples.
"""

from sqlite3 import Connection

from node.store.database import NAME, StoreError, Trouble, why_not
from node.store.store import Operation, Store, open_store

__all__ = ["NAME", "Connection", "Operation", "Store", "StoreError", "Trouble", "open_store", "why_not"]
