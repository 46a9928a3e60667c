"""From database 7 to 8, which adds the light machines."""

from sqlite3 import Connection


def migrate(db: Connection) -> None:
    db.execute(
        """CREATE TABLE light_machines (
            peer TEXT PRIMARY KEY, name TEXT NOT NULL, invitation BLOB NOT NULL, voucher TEXT NOT NULL,
            joined REAL NOT NULL, window INTEGER NOT NULL, last_error REAL NOT NULL, lost INTEGER NOT NULL,
            proof BLOB NOT NULL
        )"""
    )
    db.execute("CREATE INDEX light_machines_by_error ON light_machines (last_error, lost)")
