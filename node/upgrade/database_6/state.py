"""Adds the index of machines. The node fills it when it starts, because only then does it know its fleet."""

from sqlite3 import Connection

TABLES = """
CREATE TABLE machines (
    peer    TEXT PRIMARY KEY,
    joined  REAL NOT NULL,
    goodbye INTEGER NOT NULL,
    until   INTEGER NOT NULL,
    mark    INTEGER NOT NULL,
    active  REAL NOT NULL
) WITHOUT ROWID;
CREATE INDEX machines_by_hour ON machines (until / 3600, peer, mark, until);
CREATE INDEX machines_by_goodbye ON machines (goodbye, active);
CREATE TABLE admissions (
    peer       TEXT NOT NULL,
    invitation BLOB NOT NULL,
    voucher    TEXT NOT NULL,
    joined     REAL NOT NULL,
    uses       INTEGER NOT NULL,
    PRIMARY KEY (peer, invitation, voucher)
) WITHOUT ROWID;
CREATE INDEX admissions_by_invitation ON admissions (invitation, uses);
CREATE TABLE unindexed (peer TEXT PRIMARY KEY) WITHOUT ROWID;
CREATE TRIGGER note_unindexed AFTER INSERT ON shared_state
WHEN new.kind = 'decision' AND substr(new.name, 1, instr(new.name, ' ')) IN ('member ', 'machine ', 'goodbye ')
BEGIN
    REPLACE INTO unindexed SELECT substr(subject, 1, instr(subject, ' ') - 1)
    FROM (SELECT substr(new.name, instr(new.name, ' ') + 1) || ' ' AS subject); END;
"""


def migrate(db: Connection) -> None:
    for statement in TABLES.split(";\n"):
        db.execute(statement)
