"""The store is durable and locked. It applies changes completely or not at all, and reports clear errors."""

import os
import sqlite3
from pathlib import Path

import pytest
import trio

from aggregator.counts.history import History
from aggregator.counts.page import Page, PageKey, write_body
from node.store import NAME, Operation, Store, StoreError, Trouble, open_store
from node.store.count_tables import (
    put_history,
    put_pages,
    read_history,
    read_pages,
    remove_history,
    remove_pages,
)
from node.store.database import open_writer
from node.store.store import (
    Mark,
    Sample,
    add_to_audit_log,
    count_actions,
    find_sample,
    find_sessions,
    newest_samples,
    put_entry,
    put_samples,
    put_sessions,
    put_value,
    read_entries,
    read_value,
    remove_old_samples,
    remove_sessions,
)
from tests.fleet.disk import Limited
from tests.unit.factories import ALICE, name, tally


def page(number: int = 0, sequence: int = 1, window: int = 900) -> Page:
    return Page(PageKey(ALICE, window, number), sequence, write_body([tally(number)]), b"s")


def broken(_db: sqlite3.Connection) -> None:
    raise ValueError("a bug in an operation")


async def test_committed_data_survives_a_restart(tmp_path: Path) -> None:
    async with open_store(tmp_path) as store:
        await store.commit(
            [put_pages([page(1), page(2)]), put_sessions({b"s" * 16: Mark(5, 1000)}, now=1.0)]
        )
        await store.commit([put_pages([page(1, sequence=2)])])
    async with open_store(tmp_path) as store:
        assert {p.key.number: p for p in await store.read(lambda db: list(read_pages(db)))} == {
            1: page(1, 2),
            2: page(2),
        }
        assert await store.read(lambda db: find_sessions(db, [b"s" * 16, b"t" * 16])) == {b"s" * 16: 5}


async def test_change_is_applied_completely_or_not_at_all(tmp_path: Path) -> None:
    async with open_store(tmp_path) as store:
        with pytest.raises(StoreError, match="a bug in an operation"):
            await store.commit([put_value("a", 1), broken])
        assert await store.read(lambda db: read_value(db, "a")) is None


async def test_waiting_changes_are_written_together_and_a_bad_one_affects_no_other(
    tmp_path: Path,
) -> None:
    failed: list[str] = []

    async def commit(store: Store, change: list[Operation]) -> None:
        try:
            await store.commit(change)
        except StoreError as error:
            failed.append(str(error))

    statements: list[str] = []
    async with open_store(tmp_path) as store:
        await store.commit([lambda db: db.set_trace_callback(statements.append)])
        async with trio.open_nursery() as nursery:
            for number in range(20):
                nursery.start_soon(commit, store, [put_value(f"n{number}", number)])
        assert statements.count("COMMIT") <= 4
        async with trio.open_nursery() as nursery:
            for number in range(20, 30):
                nursery.start_soon(commit, store, [put_value(f"n{number}", number)])
            nursery.start_soon(commit, store, [put_value("bad", 1), broken])
        assert len(failed) == 1
        assert await store.read(lambda db: [read_value(db, f"n{n}") for n in range(30)]) == list(
            range(30)
        )
        assert await store.read(lambda db: read_value(db, "bad")) is None


async def test_cancelled_caller_affects_no_other_change(tmp_path: Path) -> None:
    async with open_store(tmp_path) as store, trio.open_nursery() as nursery:
        with trio.CancelScope() as scope:
            nursery.start_soon(store.commit, [put_value("other", 1)])
            scope.cancel()
            await store.commit([put_value("mine", 1)])
        nursery.start_soon(store.commit, [put_value("later", 1)])
        await trio.testing.wait_all_tasks_blocked()
        while await store.read(lambda db: read_value(db, "later")) is None:
            await trio.testing.wait_all_tasks_blocked()
        assert await store.read(lambda db: read_value(db, "other")) == 1


async def test_a_second_node_in_the_same_directory_names_the_first(tmp_path: Path) -> None:
    async with open_store(tmp_path):
        with pytest.raises(
            StoreError, match=rf"another node uses this directory.*process {os.getpid()}"
        ) as caught:
            async with open_store(tmp_path):
                pass
        assert caught.value.trouble is Trouble.IN_USE
    async with open_store(tmp_path):
        pass


async def test_the_store_reports_a_full_disk_and_works_again_when_there_is_room(tmp_path: Path) -> None:
    def no_room(db: sqlite3.Connection) -> None:
        used = db.execute("PRAGMA page_count").fetchone()[0]
        db.execute(f"PRAGMA max_page_count = {used}")

    async with open_store(tmp_path) as store:
        with pytest.raises(StoreError, match="disk is full") as caught:
            await store.commit([no_room, put_value("big", "x" * 100_000)])
        assert caught.value.trouble is Trouble.FULL
        await store.commit(
            [lambda db: db.execute("PRAGMA max_page_count = 1000000"), put_value("big", "x")]
        )
        assert await store.read(lambda db: read_value(db, "big")) == "x"


async def test_a_full_disk_is_reported_until_something_can_be_written(tmp_path: Path) -> None:
    async with open_store(tmp_path) as store:
        await store.commit([put_value("small", "x")])
        disk = Limited(tmp_path)
        disk.fill(os.getpid())
        try:
            for operations in ([put_value("small", "y")], []):
                with pytest.raises(StoreError, match="limit"):
                    await store.commit(operations)
                assert store.trouble
        finally:
            disk.free(os.getpid())
        await store.commit([])
        assert store.trouble is None


async def test_the_store_reports_a_read_only_database(tmp_path: Path) -> None:
    async with open_store(tmp_path) as store:
        await store.commit([lambda db: db.execute("PRAGMA query_only = ON")])
        with pytest.raises(StoreError, match="owner and mode") as caught:
            await store.commit([put_value("a", 1)])
        assert caught.value.trouble is Trouble.READ_ONLY


async def test_the_store_reports_a_damaged_database(tmp_path: Path) -> None:
    (tmp_path / NAME).write_bytes(b"this is no database" * 100)
    with pytest.raises(StoreError, match="damaged") as caught:
        async with open_store(tmp_path):
            pass
    assert caught.value.trouble is Trouble.CORRUPT


async def test_a_database_that_was_moved_is_written_again_when_it_is_back(tmp_path: Path) -> None:
    path = tmp_path / NAME
    async with open_store(tmp_path) as store:
        path.rename(tmp_path / "elsewhere")
        for _ in range(2):
            with pytest.raises(StoreError, match="was moved") as caught:
                await store.commit([put_value("a", 1)])
            assert (caught.value.trouble, store.trouble) == (Trouble.MOVED, caught.value)
            path.write_bytes(b"another")
        (tmp_path / "elsewhere").rename(path)
        await store.commit([put_value("a", 2)])
        assert store.trouble is None
    async with open_store(tmp_path) as store:
        assert await store.read(lambda db: read_value(db, "a")) == 2


async def test_the_store_reports_a_database_that_was_damaged_later(tmp_path: Path) -> None:
    async with open_store(tmp_path) as store:
        await store.commit([put_value(f"n{number}", "x" * 4_000) for number in range(100)])
    async with open_store(tmp_path) as store:
        size = store.path.stat().st_size
        with store.path.open("r+b") as file:
            file.seek(4096)
            file.write(b"\xd5" * (size - 4096))
        with pytest.raises(StoreError, match="damaged"):
            await store.read(lambda db: [read_value(db, f"n{number}") for number in range(100)])
        assert store.trouble
        assert store.trouble.trouble is Trouble.CORRUPT


async def test_the_store_reports_a_state_directory_that_is_a_file(tmp_path: Path) -> None:
    (tmp_path / "state").write_text("")
    with pytest.raises(StoreError, match="cannot be written"):
        async with open_store(tmp_path / "state"):
            pass


def test_a_database_of_another_version_is_refused_unchanged_with_its_path(tmp_path: Path) -> None:
    path = tmp_path / NAME
    for number in (1, 99):
        path.unlink(missing_ok=True)
        connection = open_writer(path)
        connection.execute(f"UPDATE version SET number = {number}")
        connection.close()
        before = path.read_bytes()
        with pytest.raises(
            StoreError, match=rf"^{path}: another version .*its version is {number}"
        ) as caught:
            open_writer(path)
        assert caught.value.trouble is Trouble.OTHER_VERSION
        assert path.read_bytes() == before


def test_a_new_database_is_private_and_does_not_replay_an_old_log(tmp_path: Path) -> None:
    path = tmp_path / NAME
    (tmp_path / f"{NAME}-wal").write_bytes(b"left over")
    (tmp_path / f"{NAME}.0123456789abcdef.new").write_bytes(b"half of one")
    connection = open_writer(path)
    assert connection.execute("SELECT count(*) FROM pages").fetchone() == (0,)
    assert {each.stat().st_mode & 0o777 for each in tmp_path.iterdir()} == {0o600}
    connection.close()


async def test_samples_of_the_lowest_user_come_first(tmp_path: Path) -> None:
    samples = [
        Sample(ALICE, name(1), "shop", user, 20_000 + user, 0, str(user), b"") for user in (8, 7, 9)
    ]
    async with open_store(tmp_path) as store:
        await store.commit([put_samples(samples)])
        assert list(dict(await store.read(lambda db: newest_samples(db, name(1))))) == ["7", "8", "9"]


async def test_samples_are_two_per_origin_signature_and_day(tmp_path: Path) -> None:
    def sample(slot: int, sample_id: str) -> Sample:
        return Sample(ALICE, name(1), "shop", 7, 20_000, slot, sample_id, sample_id.encode())

    async with open_store(tmp_path) as store:
        await store.commit([put_samples([sample(0, "a"), sample(1, "b")])])
        await store.commit([put_samples([sample(1, "c")])])
        assert await store.read(lambda db: newest_samples(db, name(1))) == [("a", b"a"), ("c", b"c")]
        assert await store.read(lambda db: find_sample(db, "b")) is None
        await store.commit([remove_old_samples(20_001)])
        assert await store.read(lambda db: find_sample(db, "a")) is None


async def test_history_and_entries_can_be_read_back(tmp_path: Path) -> None:
    keys = [PageKey(ALICE, window, 0) for window in (900, 1800)]
    rows = History().add_up([(keys[0], [tally(1, 4)]), (keys[1], [tally(1, 3)])])
    assert rows[0][2].count == 7
    async with open_store(tmp_path) as store:
        await store.commit([put_history(rows), put_entry("fact", "a", 1), put_entry("decision", "a", 2)])
        assert await store.read(lambda db: list(read_history(db))) == rows
        assert await store.read(lambda db: read_entries(db, "decision")) == [b"\x02"]
        await store.commit([remove_history([rows[0][0]])])
        assert await store.read(lambda db: list(read_history(db))) == []


async def test_pages_and_sessions_can_be_removed(tmp_path: Path) -> None:
    other = page(3, window=1800)
    async with open_store(tmp_path) as store:
        await store.commit([put_pages([page(1), other])])
        await store.commit(
            [
                remove_pages([page(1).key]),
                put_sessions({b"old": Mark(1, 1000)}, 1.0),
                put_sessions({b"new": Mark(1, 1000)}, 9.0),
            ]
        )
        await store.commit([remove_sessions(5.0)])
        assert await store.read(lambda db: [p.key for p in read_pages(db)]) == [other.key]
        assert await store.read(lambda db: find_sessions(db, [b"old", b"new"])) == {b"new": 1}


async def test_user_with_too_many_sessions_loses_its_oldest_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("node.store.store.SESSIONS", 3)
    async with open_store(tmp_path) as store:
        await store.commit([put_sessions({b"other": Mark(7, 1001)}, 0.0)])
        for number in range(5):
            await store.commit([put_sessions({b"%d" % number: Mark(2, 1000)}, number + 1.0)])
            # this session is always in use
            await store.commit([put_sessions({b"0": Mark(number + 2, 1000)}, number + 1.5)])
        known = await store.read(
            lambda db: find_sessions(db, [b"other", *(b"%d" % number for number in range(5))])
        )
        assert known == {b"other": 7, b"0": 6, b"3": 2, b"4": 2}


async def test_the_audit_log_only_grows(tmp_path: Path) -> None:
    async with open_store(tmp_path) as store:
        for action in ("mute", "mute", "merge"):
            await store.commit([add_to_audit_log(1.0, "alice", action, name(1), {"issue": 7})])
        for statement in ("DELETE FROM audit", "UPDATE audit SET action = 'nothing'"):
            with pytest.raises(StoreError, match="append-only"):
                await store.commit([lambda db, text=statement: db.execute(text)])
        assert await store.read(count_actions) == {"mute": 2, "merge": 1}
