"""From database 6 to 7, in which counts and former machines stay on disk."""

from sqlite3 import Connection

from node.upgrade.database_6 import counts, samples, state


def migrate(db: Connection) -> None:
    for tables in (counts, samples, state):
        tables.migrate(db)
