-- What one node keeps. Written by one thread only, read by any.
-- Times are Unix seconds. A window is named by its start second. `day` counts days since 1970-01-01.
-- All SQL must work with SQLite 3.34, which has no STRICT, RETURNING or DROP COLUMN.

-- One row. The node upgrades an older database, and refuses a newer one.
CREATE TABLE version (number INTEGER NOT NULL);
INSERT INTO version VALUES (6);

-- Values by name, in MessagePack.
CREATE TABLE meta (name TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID;

-- Pages of this node and of others: the newest version of each.
-- An own page is committed before it is sent, so a sequence number never names two contents.
CREATE TABLE pages (
    peer      TEXT NOT NULL,    -- of the origin
    incarnation TEXT NOT NULL,  -- of the origin: drawn at each of its starts
    window    INTEGER NOT NULL,
    number    INTEGER NOT NULL,
    sequence  INTEGER NOT NULL,
    body      BLOB NOT NULL,    -- the tallies, as they were signed
    signature BLOB NOT NULL,    -- empty only on own pages that were not sent yet
    PRIMARY KEY (peer, incarnation, window, number)
);

-- Sessions of clients. `next` is the first sequence number that is not settled. It is committed together with the pages
-- that count everything before it. Rows live longer than any spool, so a late spool is not counted again.
CREATE TABLE sessions (
    id   BLOB PRIMARY KEY,      -- 16 random bytes
    next INTEGER NOT NULL,
    used REAL NOT NULL,         -- when it was last written
    user INTEGER NOT NULL       -- user id of the client; each user has a bounded number of sessions
) WITHOUT ROWID;
CREATE INDEX sessions_by_use ON sessions (used);
CREATE INDEX sessions_by_user ON sessions (user, used);

-- Full records, redacted: at most two per origin, error, service, user and day.
CREATE TABLE samples (
    peer      TEXT NOT NULL,
    incarnation TEXT NOT NULL,
    signature TEXT NOT NULL,
    service   TEXT NOT NULL,
    user      INTEGER NOT NULL, -- user id of the program that reported it
    day       INTEGER NOT NULL,
    slot      INTEGER NOT NULL, -- 0 or 1
    id        TEXT NOT NULL UNIQUE,
    record    BLOB NOT NULL,    -- MessagePack, redacted
    PRIMARY KEY (signature, day, peer, incarnation, service, user, slot)
);
CREATE INDEX samples_by_day ON samples (day);

-- What left the lookback, added up per error, service, user and day.
CREATE TABLE history (
    signature TEXT NOT NULL,
    service   TEXT NOT NULL,
    user      INTEGER NOT NULL,
    day       INTEGER NOT NULL,
    group_name TEXT NOT NULL,
    total     BLOB NOT NULL,    -- MessagePack of the day's total
    PRIMARY KEY (signature, service, user, day)
);

-- The shared state: facts about issues, and decisions.
CREATE TABLE shared_state (
    kind    TEXT NOT NULL,      -- fact or decision
    name    TEXT NOT NULL,
    value   BLOB NOT NULL,      -- MessagePack
    PRIMARY KEY (kind, name)
) WITHOUT ROWID;

-- Every decision of an operator. The triggers refuse changes.
CREATE TABLE audit (
    id      INTEGER PRIMARY KEY AUTOINCREMENT,
    at      REAL NOT NULL,
    node    TEXT NOT NULL,      -- peer id of the node that the operator used
    action  TEXT NOT NULL,
    subject TEXT NOT NULL,
    detail  TEXT NOT NULL       -- JSON
);
CREATE INDEX audit_by_action ON audit (action);
CREATE TRIGGER audit_is_not_changed BEFORE UPDATE ON audit BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;
CREATE TRIGGER audit_is_not_deleted BEFORE DELETE ON audit BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;
