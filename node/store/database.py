"""The database file: creates, locks, opens, upgrades and checks it, and says what is wrong with it.

A new database gets its final name when it is complete, so a crash never leaves half of one. An old one is copied,
and then upgraded in one transaction, so a crash leaves the old version or the new one.
"""

import contextlib
import errno
import fcntl
import os
import shutil
import sqlite3
from collections.abc import Generator
from enum import Enum
from pathlib import Path
from urllib.parse import quote

import structlog
from msgspec.msgpack import decode, encode

from aggregator import __version__
from aggregator.base.text import UNREADABLE
from aggregator.reporters.atomic_file import sync_directory, write_atomically
from node.upgrade.migrations import MIGRATIONS, remove_strict

log = structlog.get_logger("store")

VERSION = 9  # of `schema.sql`; `node/upgrade/migrations.py` has the steps that lead to it
KNOWS_STRICT = sqlite3.sqlite_version_info >= (3, 37)
NAME = "state.db"
LOCK = "lock"
LOST = "lost"  # in `meta`: the Unix seconds at which this database took the place of a missing one
BUSY = 5.0  # seconds that an operation waits for a lock of another process
UPGRADE_CACHE = 32 * 1024  # KiB; an upgrade fills indexes in random order
FULL_BYTES = 64 * 1024  # free on the disk: with less, an I/O error means that the disk is full


class Trouble(Enum):
    """Kinds of trouble. The value says what to do."""

    FULL = "the disk is full: free some space; until then, programs keep their errors"
    DISK = (
        "the write failed: raise the quota or file size limit (ulimit -f), or see in the kernel's log "
        "whether the disk is failing; until then, programs keep their errors"
    )
    READ_ONLY = (
        "the database cannot be written: check the owner and mode of the file and its directory, "
        "and whether the disk is mounted read-only"
    )
    CORRUPT = (
        "the database is damaged: stop the node, and restore a backup with aggregator restore FILE; "
        "or move the file away, which loses counts, rules and mutes unless another full node has them"
    )
    FOREIGN = "the file is not an error-aggregator database: move it away, or give this node its own node.directory"
    OTHER_VERSION = (
        "another version of this program wrote the database: run that version, or move the file away; "
        "the node then creates a new one, and gets the counts from its fleet"
    )
    MOVED = (
        "the database was moved or removed while the node was running, so new data would be lost: "
        "put it back, or restart the node; until then, programs keep their errors"
    )
    IN_USE = (
        "another node uses this directory: stop that node, or give this one a node.directory of its own"
    )
    FAILED = "the operation failed"
    NO_ROOM = "the disk has no room to rewrite the database: free some space"
    HELD = "another program holds the database open, such as a backup: let it finish, or end it"


class StoreError(Exception):
    """The store failed. No part of the change was committed."""

    def __init__(self, trouble: Trouble, place: Path, detail: str = "") -> None:
        super().__init__(f"{place}: {trouble.value}" + (f" ({detail})" if detail else ""))
        self.trouble = trouble
        self.detail = detail


_BY_CODE = {
    sqlite3.SQLITE_FULL: Trouble.FULL,
    sqlite3.SQLITE_IOERR: Trouble.DISK,
    sqlite3.SQLITE_READONLY: Trouble.READ_ONLY,
    sqlite3.SQLITE_CANTOPEN: Trouble.READ_ONLY,
    sqlite3.SQLITE_PERM: Trouble.READ_ONLY,
    sqlite3.SQLITE_CORRUPT: Trouble.CORRUPT,
    sqlite3.SQLITE_NOTADB: Trouble.CORRUPT,
}


def explain(error: sqlite3.Error | OSError, place: Path) -> StoreError:
    """An error of SQLite or the system as ours."""
    if isinstance(error, OSError):
        full = error.errno in (errno.ENOSPC, errno.EDQUOT)
        return StoreError(
            Trouble.FULL if full else Trouble.READ_ONLY, place, error.strerror or str(error)
        )
    code = getattr(error, "sqlite_errorcode", 0) & 0xFF  # the primary code, without details
    trouble = _BY_CODE.get(code, Trouble.FAILED)
    if trouble is Trouble.DISK and _is_full(place.parent):
        trouble = Trouble.FULL
    return StoreError(trouble, place, str(error))


def _is_full(directory: Path) -> bool:
    try:
        return shutil.disk_usage(directory).free < FULL_BYTES
    except OSError:
        return False


def lock_directory(directory: Path) -> int:
    """Create `directory` if needed, and lock it. The lock ends when the returned descriptor is closed.

    Raises `StoreError`.
    """
    path = directory / LOCK
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        handle = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
    except OSError as error:
        raise explain(error, path) from None
    try:
        fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        holder = os.read(handle, 20).decode(errors="replace").strip()
        os.close(handle)
        raise StoreError(Trouble.IN_USE, directory, f"process {holder or 'unknown'}") from None
    write_holder(handle, with_database=had_database(handle) or os.path.exists(directory / NAME))
    return handle


def write_holder(lock: int, *, with_database: bool) -> None:
    """Write the process id into the lock file. A line break follows once the directory has had a database.

    Earlier releases always write that line break, so a loss is noticed in their directories, too.
    """
    text = f"{os.getpid()}\n" if with_database else str(os.getpid())
    with contextlib.suppress(OSError):  # if the disk is full, the lock works without the process id
        written = os.pwrite(lock, text.encode(), 0)
        os.ftruncate(lock, written)


def had_database(lock: int) -> bool:
    with contextlib.suppress(OSError):
        return b"\n" in os.pread(lock, 20, 0)
    return False


def expect_new_database(directory: Path) -> None:
    """The machine begins anew, so a database that is missing now is no loss."""
    with contextlib.suppress(OSError):
        if not (directory / NAME).exists():
            os.truncate(directory / LOCK, 0)


def open_writer(path: Path, lost_at: float | None = None) -> sqlite3.Connection:
    """The one connection that writes. Creates or upgrades the database if needed. Raises `StoreError`.

    `lost_at`: the value of `LOST`, if the database has to be created.
    """
    try:
        if not path.exists():
            _create(path, lost_at)
        if not KNOWS_STRICT:
            _remove_strict(path)
        connection = _connect(path, "rw")
        try:
            version = _check_version(connection, path)
            connection.execute("PRAGMA journal_mode = WAL")
            connection.execute("PRAGMA synchronous = FULL")
            _check_writable(connection)
            _check_readable(connection)
            if version < VERSION:
                _upgrade(connection, path, version)
        except BaseException:
            connection.close()
            raise
    except (sqlite3.Error, OSError) as error:
        raise explain(error, path) from error
    return connection


def open_reader(path: Path) -> sqlite3.Connection:
    """A connection that can only read. Raises `sqlite3.Error`."""
    return _connect(path, "ro")


def open_unchanged(path: Path) -> sqlite3.Connection:
    """Like `open_reader`, but it leaves no log beside a database that was closed in order."""
    return _connect(path, "ro" if path.with_name(path.name + "-wal").exists() else "ro&immutable=1")


def shrink(path: Path) -> None:
    """Remove the traces of deleted rows from the file and its log. Raises `StoreError`."""
    try:
        with contextlib.closing(_connect(path, "rw")) as connection:
            connection.execute("VACUUM")
            connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    except sqlite3.Error as error:
        raise explain(error, path) from error


def rewrite(writer: sqlite3.Connection, path: Path) -> None:
    """Replace all pages in one transaction, so that none keeps a part of a deleted row. Then call `empty_log`.

    `secure_delete` would miss rows that an earlier release deleted, and the traces of rows that moved between pages.
    A plain VACUUM needs a temporary directory, which may be small or missing.
    """
    copy = path.with_name(f".{path.name}.new")
    for leftover in path.parent.glob(f"{copy.name}*"):
        leftover.unlink()
    needed = 2 * measure(writer) + FULL_BYTES  # the copy and the log
    if shutil.disk_usage(path.parent).free < needed:  # a failed attempt would stop the counting, too
        raise StoreError(Trouble.NO_ROOM, path, f"it needs {needed // 10**6 + 1:,} MB")

    def give_up_if_busy(status: int, _left: int, _pages: int) -> None:
        if status in (sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED):
            raise StoreError(Trouble.HELD, path)

    try:
        copy.touch(0o600)
        writer.execute("VACUUM INTO ?", (str(copy),))
        with contextlib.closing(_connect(copy, "ro&immutable=1")) as source:
            source.backup(writer, progress=give_up_if_busy)
    finally:
        copy.unlink(missing_ok=True)


def empty_log(writer: sqlite3.Connection, path: Path) -> None:
    """Move the log into the file, so that neither has earlier versions of a page."""
    if writer.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()[0]:
        raise StoreError(Trouble.HELD, path)


def measure(db: sqlite3.Connection) -> int:
    """Bytes that are in use."""
    query = """SELECT (page_count - freelist_count) * page_size
        FROM pragma_page_count, pragma_freelist_count, pragma_page_size"""
    return db.execute(query).fetchone()[0]


def why_not(path: Path) -> StoreError | None:
    """Why a node that does not run cannot use this database. None if it can. Reads all of the file.

    It looks only at a database that was closed in order. To open another one would change files, and maybe their owner.
    """
    if not path.is_file() or path.with_name(path.name + "-wal").exists():
        return None
    try:
        with contextlib.closing(_connect(path, "ro&immutable=1")) as connection:
            if _has_unknown_strict(connection):
                return None
            _check_version(connection, path)
            found = str(connection.execute("PRAGMA quick_check(1)").fetchone()[0])
    except sqlite3.Error as error:
        return explain(error, path)
    except StoreError as error:
        return error
    return None if found == "ok" else StoreError(Trouble.CORRUPT, path, " ".join(found.split()))


def needs_upgrade(path: Path) -> bool:
    """Whether the next start of the node upgrades this database. Changes no file."""
    try:
        with contextlib.closing(_connect(path, "ro&immutable=1")) as connection:
            return _has_unknown_strict(connection) or _check_version(connection, path) < VERSION
    except sqlite3.Error, StoreError:
        return False


def _check_version(connection: sqlite3.Connection, path: Path) -> int:
    """Returns the version. Raises `StoreError` if this program can neither use nor upgrade it, and `sqlite3.Error`."""
    try:
        found = connection.execute("SELECT number FROM version").fetchone()
    except sqlite3.OperationalError as error:
        if error.sqlite_errorcode != sqlite3.SQLITE_ERROR:
            raise
        raise StoreError(Trouble.FOREIGN, path, str(error)) from error
    if not found or not isinstance(found[0], int):
        raise StoreError(Trouble.FOREIGN, path, "it has no version")
    version = found[0]
    if version == VERSION or version in MIGRATIONS:
        return version
    detail = f"its version is {version}, but this program needs {VERSION}"
    if version > VERSION:
        detail += f"; {_name_release(connection)} can open it"
    raise StoreError(Trouble.OTHER_VERSION, path, detail)


def _note_release(connection: sqlite3.Connection) -> None:
    """Earlier releases read this value when they refuse the database, so it must keep its place."""
    connection.execute("REPLACE INTO meta VALUES ('release', ?)", (encode(__version__),))


def _name_release(connection: sqlite3.Connection) -> str:
    with contextlib.suppress(sqlite3.Error, *UNREADABLE):
        for (value,) in connection.execute("SELECT value FROM meta WHERE name = 'release'"):
            if (release := decode(value, type=str)) != __version__:
                return f"error-aggregator {release} or later"
    return f"a release after this one ({__version__})"


def _upgrade(connection: sqlite3.Connection, path: Path, version: int) -> None:
    log.info("copying the database to upgrade it", megabytes=round(path.stat().st_size / 1e6))
    backup = _back_up(connection, path, f"v{version}")
    (usual_cache,) = connection.execute("PRAGMA cache_size").fetchone()
    connection.execute(f"PRAGMA cache_size = -{UPGRADE_CACHE}")
    with connection:
        connection.execute("BEGIN IMMEDIATE")
        while version < VERSION:
            version, migrate = MIGRATIONS[version]
            try:
                migrate(connection)
            except UNREADABLE as error:
                raise StoreError(Trouble.CORRUPT, path, f"cannot upgrade it: {error}") from error
        connection.execute("UPDATE version SET number = ?", (version,))
        _note_release(connection)
    connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")  # the log is as large as the database now
    connection.execute(f"PRAGMA cache_size = {usual_cache}")
    log.info("database upgraded", version=version, backup=str(backup))


def _has_unknown_strict(connection: sqlite3.Connection) -> bool:
    """Whether tables are STRICT although this SQLite does not know the word. Then `writable_schema` stays on."""
    if KNOWS_STRICT:
        return False
    connection.execute("PRAGMA writable_schema = ON")  # else SQLite calls the whole schema malformed
    if connection.execute(
        "SELECT 1 FROM sqlite_master WHERE name = 'version' AND sql LIKE '%) STRICT'"
    ).fetchall():
        return True
    connection.execute("PRAGMA writable_schema = OFF")
    return False


def _remove_strict(path: Path) -> None:
    with contextlib.closing(_connect(path, "rw")) as connection:
        if _has_unknown_strict(connection):
            _back_up(connection, path, "strict")
            remove_strict(connection)


def _back_up(connection: sqlite3.Connection, path: Path, label: str) -> Path:
    backup = path.with_name(f"{path.name}.{label}.backup")
    with _write_whole(backup) as copy:
        connection.backup(copy)
    return backup


def _check_writable(connection: sqlite3.Connection) -> None:
    """SQLite opens a read-only file without an error, and refuses every change later."""
    connection.execute("BEGIN IMMEDIATE")
    try:
        connection.execute("UPDATE version SET number = number")
    finally:
        connection.execute("ROLLBACK")


def _check_readable(connection: sqlite3.Connection) -> None:
    """A start reads few rows, and `why_not` would take minutes. So look at the beginning of each table."""
    for (name,) in connection.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall():
        connection.execute(f'SELECT * FROM "{name}" LIMIT 1').fetchall()  # noqa: S608  # our own names


def _connect(path: Path, mode: str) -> sqlite3.Connection:
    address = f"file:{quote(str(path))}?mode={mode}"
    return sqlite3.connect(
        address, uri=True, timeout=BUSY, isolation_level=None, check_same_thread=False
    )


def _create(path: Path, lost_at: float | None) -> None:
    schema = Path(__file__).with_name("schema.sql").read_text(encoding="utf-8")
    with _write_whole(path) as connection:
        connection.executescript(f"BEGIN; {schema}")
        _note_release(connection)
        if lost_at:
            connection.execute("INSERT INTO meta VALUES (?, ?)", (LOST, encode(lost_at)))
        connection.execute("COMMIT")


@contextlib.contextmanager
def _write_whole(path: Path) -> Generator[sqlite3.Connection]:
    """An empty, private database that gets the name `path` when the block has filled it."""
    for old_log in (path.with_name(path.name + "-wal"), path.with_name(path.name + "-shm")):
        old_log.unlink(missing_ok=True)  # SQLite would replay an old log into the new database.
    # SQLite gives its logs the mode of the database.
    with write_atomically(path) as new, contextlib.closing(_connect(Path(new.name), "rw")) as connection:
        yield connection
    sync_directory(path.parent)
