"""From database 8 to 9, which adds the monthly counts and the times of releases."""

from sqlite3 import Connection


def migrate(db: Connection) -> None:
    db.execute(
        """CREATE TABLE months (
            signature TEXT NOT NULL, service TEXT NOT NULL, month INTEGER NOT NULL, group_name TEXT NOT NULL,
            first REAL NOT NULL, first_release TEXT NOT NULL, last REAL NOT NULL, days BLOB NOT NULL,
            count INTEGER NOT NULL, mark INTEGER NOT NULL, PRIMARY KEY (signature, service, month)
        ) WITHOUT ROWID"""
    )
    db.execute("CREATE INDEX months_by_group ON months (group_name) WHERE group_name != ''")
    db.execute(
        """CREATE TABLE releases (
            service TEXT NOT NULL, name TEXT NOT NULL, first REAL NOT NULL, last REAL NOT NULL,
            PRIMARY KEY (service, name)
        )"""
    )
    # The next start rebuilds every empty summary from the stored counts, and notes their releases on the way.
    db.execute("UPDATE summaries SET summary = x''")
