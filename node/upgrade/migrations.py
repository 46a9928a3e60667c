"""The steps from the database of each release to the next version.

The store copies the database, and then runs all steps in one transaction. So a step must not commit, which
`executescript` would do. A step spells out its own tables and values, because `schema.sql` and the types move on.
"""

from collections.abc import Callable
from sqlite3 import Connection

from node.upgrade import database_3, database_6, database_7, database_8

# By the version that a step reads: the version that it writes, and the step. No release had version 4 or 5.
MIGRATIONS: dict[int, tuple[int, Callable[[Connection], None]]] = {
    3: (6, database_3.migrate),
    6: (7, database_6.migrate),
    7: (8, database_7.migrate),
    8: (9, database_8.migrate),
}


def remove_strict(db: Connection) -> None:
    """Make the tables of f80939c and 1705ea18 readable for SQLite before 3.37. The rows stay as they are.

    Such a database meets that SQLite when a backup is restored on an older system. Needs `writable_schema`.
    """
    db.execute(
        """UPDATE sqlite_master SET sql = replace(replace(sql, ') STRICT,', ')'), ') STRICT', ')')
        WHERE type = 'table'"""
    )
