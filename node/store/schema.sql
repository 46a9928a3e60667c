-- What one node keeps. Written by one thread only, read by any.
-- Times are Unix seconds. A window is named by its start second. `day` counts days since 1970-01-01.
-- All SQL must work with SQLite 3.34, which has no STRICT, RETURNING or DROP COLUMN.
-- The cache of `derived.py` adds a table and two triggers.

-- One row. The node upgrades an older database, and refuses a newer one.
CREATE TABLE version (number INTEGER NOT NULL);
INSERT INTO version VALUES (9);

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
    hash      BLOB NOT NULL,    -- the second half of its rank; empty without a signature
    PRIMARY KEY (window, peer, incarnation, number)
);
CREATE INDEX page_versions ON pages (window, peer, incarnation, number, sequence, hash);

-- The tallies of an error in a window, added up over all machines. They are saved later than their pages.
CREATE TABLE sums (
    window    INTEGER NOT NULL,
    signature TEXT NOT NULL,
    sums      BLOB NOT NULL,    -- MessagePack
    shares    BLOB NOT NULL,    -- MessagePack: for each sum, its occurrences by machine id
    PRIMARY KEY (window, signature)
);

-- Windows whose pages have changed since their sums were saved. A start counts them again.
CREATE TABLE unsummed (window INTEGER PRIMARY KEY);

-- All that the node keeps of an error in memory, saved with its sums and history. A start renews an empty one.
CREATE TABLE summaries (signature TEXT PRIMARY KEY, summary BLOB NOT NULL);

-- The machine ids in sums and history.
CREATE TABLE peer_ids (
    id     INTEGER PRIMARY KEY, -- a hash of the peer id
    peer   TEXT NOT NULL,
    window INTEGER NOT NULL     -- of its newest page; 0 if only the history names it
);
CREATE INDEX peer_ids_by_window ON peer_ids (window);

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

-- Full records, redacted: at most two per own incarnation, error, service, user and day.
-- Of all other nodes together, there is one copy per error, service and user.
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
    is_copy   INTEGER NOT NULL DEFAULT 0,
    recurred  INTEGER NOT NULL DEFAULT 0, -- a later day of the error; until a newer sample comes, retention counts from it
    PRIMARY KEY (signature, day, peer, incarnation, service, user, slot)
);
CREATE INDEX samples_by_day ON samples (day);
CREATE UNIQUE INDEX copies ON samples (signature, service, user) WHERE is_copy;

-- What left the lookback, added up per error, service, user and day.
CREATE TABLE history (
    signature TEXT NOT NULL,
    service   TEXT NOT NULL,
    user      INTEGER NOT NULL,
    day       INTEGER NOT NULL,
    group_name TEXT NOT NULL,
    until     INTEGER NOT NULL, -- it counts the windows that began earlier
    mark      INTEGER NOT NULL, -- a hash of key and count, by which neighbours compare rows
    machine_count INTEGER NOT NULL,
    total     BLOB NOT NULL,    -- MessagePack of the day's total
    machines  BLOB NOT NULL,    -- MessagePack of their ids; a neighbour names only some
    PRIMARY KEY (signature, service, user, day)
);
CREATE INDEX history_by_day ON history (day, mark);

-- The history of 13 months, without any text of an error: one row for each error, service and month.
CREATE TABLE months (
    signature  TEXT NOT NULL,
    service    TEXT NOT NULL,
    month      INTEGER NOT NULL, -- the year times 12, plus 0 for January
    group_name TEXT NOT NULL,    -- empty if it equals the signature
    first      REAL NOT NULL,
    first_release TEXT NOT NULL,
    last       REAL NOT NULL,
    days       BLOB NOT NULL,    -- MessagePack: occurrences by day of the month
    count      INTEGER NOT NULL, -- the sum over the days
    mark       INTEGER NOT NULL, -- a hash of the row, by which neighbours compare months
    PRIMARY KEY (signature, service, month)
) WITHOUT ROWID;
CREATE INDEX months_by_group ON months (group_name) WHERE group_name != '';

-- When each release of a service first and last had an error.
CREATE TABLE releases (
    service TEXT NOT NULL,
    name    TEXT NOT NULL,
    first   REAL NOT NULL,
    last    REAL NOT NULL,
    PRIMARY KEY (service, name)
);

-- The shared state: facts about issues, and decisions.
CREATE TABLE shared_state (
    kind    TEXT NOT NULL,      -- fact or decision
    name    TEXT NOT NULL,
    value   BLOB NOT NULL,      -- MessagePack
    PRIMARY KEY (kind, name)
) WITHOUT ROWID;

-- An index of the decisions about the members of this fleet. `archive.py` keeps it.
CREATE TABLE machines (
    peer    TEXT PRIMARY KEY,
    joined  REAL NOT NULL,
    goodbye INTEGER NOT NULL,   -- 0: none
    until   INTEGER NOT NULL,   -- when it retires on this node
    mark    INTEGER NOT NULL,   -- hash of all decisions about it
    active  REAL NOT NULL       -- its last sign of life, give or take a day
) WITHOUT ROWID;
CREATE INDEX machines_by_hour ON machines (until / 3600, peer, mark, until);
CREATE INDEX machines_by_goodbye ON machines (goodbye, active);

-- Their memberships, without sigs.
CREATE TABLE admissions (
    peer       TEXT NOT NULL,
    invitation BLOB NOT NULL,   -- its key
    voucher    TEXT NOT NULL,
    joined     REAL NOT NULL,
    uses       INTEGER NOT NULL, -- that the invitation allows
    PRIMARY KEY (peer, invitation, voucher)
) WITHOUT ROWID;
CREATE INDEX admissions_by_invitation ON admissions (invitation, uses);

-- The peers for which these two tables are out of date.
CREATE TABLE unindexed (peer TEXT PRIMARY KEY) WITHOUT ROWID;
CREATE TRIGGER note_unindexed AFTER INSERT ON shared_state
WHEN new.kind = 'decision' AND substr(new.name, 1, instr(new.name, ' ')) IN ('member ', 'machine ', 'goodbye ')
BEGIN
    REPLACE INTO unindexed SELECT substr(subject, 1, instr(subject, ' ') - 1)
    FROM (SELECT substr(new.name, instr(new.name, ' ') + 1) || ' ' AS subject); END;

-- The light machines that have pages here. A row is committed with them, and expires with the last one.
CREATE TABLE light_machines (
    peer       TEXT PRIMARY KEY,
    name       TEXT NOT NULL,   -- of the host
    invitation BLOB NOT NULL,   -- its key
    voucher    TEXT NOT NULL,
    joined     REAL NOT NULL,
    window     INTEGER NOT NULL, -- of its newest page
    last_error REAL NOT NULL,   -- 0: none
    lost       INTEGER NOT NULL, -- occurrences that expired before a full node had them
    proof      BLOB NOT NULL    -- MessagePack
);
CREATE INDEX light_machines_by_error ON light_machines (last_error, lost);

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
