-- Database 6, as release 125679bd creates it. Never change this file.

CREATE TABLE version (number INTEGER NOT NULL);
INSERT INTO version VALUES (6);

CREATE TABLE meta (name TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID;

CREATE TABLE pages (
    peer      TEXT NOT NULL,
    incarnation TEXT NOT NULL,
    window    INTEGER NOT NULL,
    number    INTEGER NOT NULL,
    sequence  INTEGER NOT NULL,
    body      BLOB NOT NULL,
    signature BLOB NOT NULL,
    PRIMARY KEY (peer, incarnation, window, number)
);

CREATE TABLE sessions (
    id   BLOB PRIMARY KEY,
    next INTEGER NOT NULL,
    used REAL NOT NULL,
    user INTEGER NOT NULL
) WITHOUT ROWID;
CREATE INDEX sessions_by_use ON sessions (used);
CREATE INDEX sessions_by_user ON sessions (user, used);

CREATE TABLE samples (
    peer      TEXT NOT NULL,
    incarnation TEXT NOT NULL,
    signature TEXT NOT NULL,
    service   TEXT NOT NULL,
    user      INTEGER NOT NULL,
    day       INTEGER NOT NULL,
    slot      INTEGER NOT NULL,
    id        TEXT NOT NULL UNIQUE,
    record    BLOB NOT NULL,
    PRIMARY KEY (signature, day, peer, incarnation, service, user, slot)
);
CREATE INDEX samples_by_day ON samples (day);

CREATE TABLE history (
    signature TEXT NOT NULL,
    service   TEXT NOT NULL,
    user      INTEGER NOT NULL,
    day       INTEGER NOT NULL,
    group_name TEXT NOT NULL,
    total     BLOB NOT NULL,
    PRIMARY KEY (signature, service, user, day)
);

CREATE TABLE shared_state (
    kind    TEXT NOT NULL,
    name    TEXT NOT NULL,
    value   BLOB NOT NULL,
    PRIMARY KEY (kind, name)
) WITHOUT ROWID;

CREATE TABLE audit (
    id      INTEGER PRIMARY KEY AUTOINCREMENT,
    at      REAL NOT NULL,
    node    TEXT NOT NULL,
    action  TEXT NOT NULL,
    subject TEXT NOT NULL,
    detail  TEXT NOT NULL
);
CREATE INDEX audit_by_action ON audit (action);
CREATE TRIGGER audit_is_not_changed BEFORE UPDATE ON audit BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;
CREATE TRIGGER audit_is_not_deleted BEFORE DELETE ON audit BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;
