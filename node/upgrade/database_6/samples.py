"""All samples stay. The copies among them are not marked, so they expire by their age like the node's own."""

from sqlite3 import Connection


def migrate(db: Connection) -> None:
    db.execute("ALTER TABLE samples ADD COLUMN is_copy INTEGER NOT NULL DEFAULT 0")
    db.execute("ALTER TABLE samples ADD COLUMN recurred INTEGER NOT NULL DEFAULT 0")
    db.execute("CREATE UNIQUE INDEX copies ON samples (signature, service, user) WHERE is_copy")
