"""From database 3 (f80939c) to 6. Pages keep their signed bytes, and the audit log stays as it is.

Three things have no successor. Intents and `route` rulings only repeat what claims and facts say, and `spread`
belongs to a feature that is gone.
"""

from collections import defaultdict
from collections.abc import Iterator
from sqlite3 import Connection
from typing import Any

import structlog
from msgspec.msgpack import decode, encode

from aggregator.base.old_formats import USER, split_by_service
from aggregator.base.text import UNREADABLE
from aggregator.counts.tally import counted_name
from aggregator.state import Decision, Fact, FactKey, SharedState, issue_subject, joined

log = structlog.get_logger("upgrade")

KINDS = {
    "mute": "mute",
    "member": "member",
    "ban": "ban",
    "edge": "merge",
    "drop": "forget",
    "never": "suppress",
    "generation": "generation",
}
BY_REPOSITORY = ("suppress", "generation")

CREATE = """
ALTER TABLE pages RENAME COLUMN run TO incarnation;
ALTER TABLE sessions RENAME TO old_sessions;
ALTER TABLE samples RENAME TO old_samples;
ALTER TABLE history RENAME TO old_history;
CREATE TABLE sessions (
    id BLOB PRIMARY KEY, next INTEGER NOT NULL, used REAL NOT NULL, user INTEGER NOT NULL
) WITHOUT ROWID;
CREATE TABLE samples (
    peer TEXT NOT NULL, incarnation TEXT NOT NULL, signature TEXT NOT NULL, service TEXT NOT NULL,
    user INTEGER NOT NULL, day INTEGER NOT NULL, slot INTEGER NOT NULL, id TEXT NOT NULL UNIQUE,
    record BLOB NOT NULL, PRIMARY KEY (signature, day, peer, incarnation, service, user, slot)
);
CREATE TABLE history (
    signature TEXT NOT NULL, service TEXT NOT NULL, user INTEGER NOT NULL, day INTEGER NOT NULL,
    group_name TEXT NOT NULL, total BLOB NOT NULL, PRIMARY KEY (signature, service, user, day)
);
CREATE TABLE shared_state (
    kind TEXT NOT NULL, name TEXT NOT NULL, value BLOB NOT NULL, PRIMARY KEY (kind, name)
) WITHOUT ROWID
"""
FINISH = """
UPDATE meta SET name = 'notified' WHERE name = 'told';
DROP TABLE old_sessions;
DROP TABLE old_samples;
DROP TABLE old_history;
DROP TABLE book;
DROP TABLE intents;
CREATE INDEX sessions_by_use ON sessions (used);
CREATE INDEX sessions_by_user ON sessions (user, used);
CREATE INDEX samples_by_day ON samples (day)
"""


def migrate(db: Connection) -> None:
    for statement in CREATE.split(";"):
        db.execute(statement)
    db.execute("INSERT INTO sessions SELECT id, next, used, ? FROM old_sessions", (USER,))
    db.create_function("service_of", 1, _service_of)
    db.execute(
        """INSERT INTO samples
        SELECT peer, run, signature, service_of(record), ?, day, slot, id, record FROM old_samples""",
        (USER,),
    )
    db.executemany("INSERT INTO history VALUES (?, ?, ?, ?, ?, ?)", _translate_history(db))
    db.executemany("INSERT INTO shared_state VALUES (?, ?, ?)", _translate_book(db))
    for statement in FINISH.split(";"):
        db.execute(statement)


def _service_of(record: bytes) -> str:
    try:
        return counted_name(str(decode(record, type=dict[str, Any]).get("service", "")))
    except UNREADABLE:
        return ""


def _translate_history(db: Connection) -> Iterator[tuple[Any, ...]]:
    for signature, day, root, data in db.execute("SELECT * FROM old_history"):
        old = decode(data, type=dict[str, Any])
        old["related_key"] = old.pop("kin")
        for service, count, releases in split_by_service(old["count"], old["services"], old["releases"]):
            total = old | {
                "count": count,
                "services": {service: count} if service else {},
                "releases": releases,
                "users": [USER],
                "user_releases": [(USER, name) for name in releases],
            }
            yield signature, service, USER, day, root, encode(total)


def _translate_book(db: Connection) -> Iterator[tuple[str, str, bytes]]:
    rulings: list[Decision] = list(_read_book(db, "ruling", Decision))
    repositories = defaultdict[str, set[str]](set)  # by group
    merges = SharedState()
    for key, fact in _read_book(db, "fact", tuple[FactKey, Fact]):
        repositories[key.group].add(key.repository)
        yield "fact", " ".join(map(str, key)), encode((key, fact))
    for old in rulings:
        if old.kind == "route" and old.value:
            repositories[old.subject].add(old.value)
        elif old.kind == "edge":
            merges.put_decision(Decision("merge", old.subject, old.value, old.version, old.origin))
    everywhere = set[str]().union(*repositories.values())
    for old in rulings:
        if old.kind not in KINDS:
            continue
        kind, subjects = KINDS[old.kind], {old.subject}
        if kind in BY_REPOSITORY:
            own = {name for group in joined(merges, old.subject) for name in repositories[group]}
            subjects = {issue_subject(old.subject, name) for name in own or everywhere}
        for subject in subjects:
            value = encode((kind, subject, old.value, old.version, old.origin))
            yield "decision", f"{kind} {subject}", value


def _read_book(db: Connection, kind: str, layout: Any) -> Iterator[Any]:
    """f80939c ran with unreadable entries, so they must not stop the upgrade."""
    for subject, value in db.execute("SELECT subject, value FROM book WHERE kind = ?", (kind,)):
        try:
            yield decode(value, type=layout)
        except UNREADABLE as error:
            log.warning("an unreadable entry stays only in the backup", entry=subject, reason=str(error))
