"""Counts on a real store: nothing is lost or counted twice, or in memory before it is on disk."""

import sqlite3
from collections import Counter
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import trio
from msgspec.structs import replace

from aggregator.base.steps import finish
from aggregator.counts.page import Origin, Page, PageKey, keep_seconds, window_at, write_body
from aggregator.counts.tally import Tally
from node.config.schema import Retention
from node.store import Store, StoreError, open_store
from node.store.count_tables import read_history, read_pages
from node.store.counts import CountStore, open_counts
from node.store.store import Mark, Sample
from tests.integration.kit import LOOKBACK, NOW, WINDOW, FakeClock
from tests.unit.factories import BOB, name, seen, tally

HOUR, DAY = 3_600, 86_400
KEEP = Retention()
KEPT = keep_seconds(LOOKBACK)


@asynccontextmanager
async def counting_in(directory: Path, clock: FakeClock) -> AsyncGenerator[tuple[CountStore, Store]]:
    async with open_store(directory) as store:
        yield await open_counts(store, "alice", WINDOW, LOOKBACK, clock), store


def total(counts: CountStore, number: int = 1) -> int:
    """Occurrences in the lookback and in the history."""
    past = finish(counts.history.total([name(number)]))
    return counts.ledger.count(name(number)) + (past.count if past else 0)


async def break_table(store: Store, table: str) -> None:
    """Let every write to `table` fail."""

    def operation(db: sqlite3.Connection) -> None:
        db.execute(
            f"CREATE TRIGGER no_{table} BEFORE INSERT ON {table} BEGIN SELECT RAISE(ABORT, 'no'); END"
        )

    await store.commit([operation])


async def repair_table(store: Store, table: str) -> None:
    await store.commit([lambda db: db.execute(f"DROP TRIGGER no_{table}")])


async def test_counts_return_after_a_restart_under_a_new_incarnation(tmp_path: Path) -> None:
    clock = FakeClock()
    async with counting_in(tmp_path, clock) as (counts, _):
        await counts.count([seen(1, 5)], {}, [])
        await counts.count([seen(1, 2), seen(2)], {}, [])
        first = counts.origin
    async with counting_in(tmp_path, clock) as (counts, _):
        await counts.count([seen(1)], {}, [])
        assert (total(counts, 1), total(counts, 2)) == (8, 1)
        assert {key.origin for key, _ in counts.ledger.tallies(name(1))} == {first, counts.origin}


async def test_a_node_that_was_cloned_while_it_ran_continues_under_a_new_incarnation(
    tmp_path: Path,
) -> None:
    async with counting_in(tmp_path, FakeClock()) as (counts, _):
        await counts.count([seen(1, 5)], {}, [])
        shared, (own,) = counts.origin, counts.ledger.pages()
        tallies = [tally(1, 7)]
        await counts.merge([(Page(own.key, own.sequence + 1, write_body(tallies), b"s"), tallies)])
        await counts.count([seen(1, 2)], {}, [])
        found = {key.origin: each.count for key, each in counts.ledger.tallies(name(1))}
        assert found == {shared: 7, counts.origin: 2}


async def test_errors_count_now_after_a_clock_was_hours_ahead(tmp_path: Path) -> None:
    """A machine can start with the wrong time. Other nodes refuse pages that are more than an hour ahead."""
    clock = FakeClock()
    async with counting_in(tmp_path, clock) as (counts, _):
        start = clock.now()
        for ahead in (0, 8 * HOUR, 0, 8 * HOUR, 0):
            clock.time = start + ahead
            await counts.count([seen(1, 2)], {}, [])
        pages = {(page.key, page.sequence) for page in counts.ledger.pages()}
        windows = {window_at(start, WINDOW): 3, window_at(start + 8 * HOUR, WINDOW): 2}
        assert Counter(key.window for key, _ in pages) == windows
        assert {sequence for _, sequence in pages} == {1}
        assert total(counts, 1) == 10


@pytest.mark.long
async def test_a_batch_that_is_not_committed_is_neither_counted_nor_published(tmp_path: Path) -> None:
    published: list[PageKey] = []
    async with counting_in(tmp_path, FakeClock()) as (counts, store):
        counts.on_pages(published.extend)
        await counts.count([seen(1, 5)], {}, [])
        assert [(key.origin, key.number) for key in published] == [(counts.origin, 0)]
        await break_table(store, "sessions")
        for _ in range(2):
            with pytest.raises(StoreError):
                await counts.count([seen(1, 100)], {b"s" * 16: Mark(5, 1000)}, [])
        assert (total(counts), len(published)) == (5, 1)
        await repair_table(store, "sessions")
        await counts.count([seen(1)], {b"s" * 16: Mark(5, 1000)}, [])
        assert total(counts) == 6


async def test_an_old_error_is_counted_again_without_adding_up_its_history(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A user can give one error thousands of rows in the history."""
    clock = FakeClock()
    async with counting_in(tmp_path, clock) as (counts, _):
        await counts.count([seen(1, 5)], {}, [])
        clock.time += KEPT + 2 * WINDOW
        await counts.expire(clock.now(), KEEP)
        monkeypatch.delattr("aggregator.counts.history.combine")
        await counts.count([seen(1, 2)], {}, [])
        assert counts.ledger.count(name(1)) == 2


async def test_counts_older_than_the_lookback_are_in_the_history_after_a_restart(tmp_path: Path) -> None:
    clock = FakeClock()
    async with counting_in(tmp_path, clock) as (counts, _):
        await counts.count([seen(1, 5)], {}, [])
        for later in (LOOKBACK + 2 * WINDOW, KEPT - LOOKBACK):
            clock.time += later
            await counts.expire(clock.now(), KEEP)
            assert counts.ledger.count(name(1)) == 0
            assert total(counts) == 5
            assert counts.known(name(1))
    async with counting_in(tmp_path, clock) as (counts, store):
        assert total(counts) == 5
        assert await store.read(lambda db: list(read_pages(db))) == []


@pytest.mark.long
async def test_thousands_of_errors_leave_the_lookback_without_delaying_others(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("node.store.counts.PAGES_AT_ONCE", 1)
    clock = FakeClock()
    async with counting_in(tmp_path, clock) as (counts, store):
        await counts.count([seen(n) for n in range(500)], {}, [])
        clock.time += KEPT + 2 * WINDOW
        async with trio.open_nursery() as nursery:
            nursery.start_soon(counts.expire, clock.now(), KEEP)
            while len(list(counts.ledger.pages())) == 8:  # noqa: ASYNC110  # nobody announces it
                await trio.sleep(0.001)
            await counts.count([seen(1)], {}, [])
            assert len(list(counts.ledger.pages())) > 1  # the others have not left the lookback yet
        assert {total(counts, n) for n in range(2, 500)} == {1}
        assert total(counts, 1) == 2
        assert len(await store.read(lambda db: list(read_pages(db)))) == 1


@pytest.mark.long
async def test_counts_return_when_a_clock_that_was_two_hours_ahead_is_right_again(
    tmp_path: Path,
) -> None:
    clock = FakeClock()
    async with counting_in(tmp_path, clock) as (counts, _):
        await counts.count([seen(1, 5)], {}, [])
        clock.time += LOOKBACK - HOUR + 2 * HOUR
        await counts.expire(clock.now(), KEEP)
        assert (counts.ledger.count(name(1)), total(counts)) == (0, 5)
    async with counting_in(tmp_path, clock) as (counts, _):
        assert (counts.ledger.count(name(1)), total(counts)) == (0, 5)
        clock.time -= 2 * HOUR
        await counts.expire(clock.now(), KEEP)
        assert (counts.ledger.count(name(1)), total(counts)) == (5, 5)


@pytest.mark.long
async def test_counts_move_to_the_history_once_if_the_first_commits_fail(tmp_path: Path) -> None:
    clock = FakeClock()
    async with counting_in(tmp_path, clock) as (counts, store):
        await counts.count([seen(1, 5)], {}, [])
        clock.time += KEPT + 2 * WINDOW
        await break_table(store, "history")
        for _ in range(2):
            with pytest.raises(StoreError):
                await counts.expire(clock.now(), KEEP)
        assert total(counts) == 5
        await repair_table(store, "history")
        await counts.expire(clock.now(), KEEP)
        assert total(counts) == 5
    async with counting_in(tmp_path, clock) as (counts, _):
        assert total(counts) == 5


@pytest.mark.long
async def test_a_node_that_was_off_for_days_moves_old_counts_to_the_history(tmp_path: Path) -> None:
    clock = FakeClock()
    async with counting_in(tmp_path, clock) as (counts, _):
        await counts.count([seen(1, 5)], {}, [])
    clock.time += 3 * DAY
    for _ in range(2):
        async with counting_in(tmp_path, clock) as (counts, _):
            assert (counts.ledger.count(name(1)), total(counts)) == (0, 5)
    async with counting_in(tmp_path, clock) as (counts, store):
        await counts.expire(clock.now(), KEEP)
        assert len(await store.read(lambda db: list(read_history(db)))) == 1
        clock.time += 31 * DAY
        await counts.expire(clock.now(), KEEP)
        assert total(counts) == 0
        assert await store.read(lambda db: list(read_history(db))) == []


@pytest.mark.long
async def test_clock_that_jumps_forward_and_back_changes_no_total(tmp_path: Path) -> None:
    clock = FakeClock()
    async with counting_in(tmp_path, clock) as (counts, _):
        await counts.count([seen(1, 5)], {}, [])
        clock.time += 10 * DAY
        await counts.expire(clock.now(), KEEP)
        clock.time = NOW
        await counts.count([seen(1, 2)], {}, [])
        assert total(counts) == 7
    async with counting_in(tmp_path, clock) as (counts, _):
        assert total(counts) == 7


async def test_pages_of_others_are_merged_once_and_kept(tmp_path: Path) -> None:
    def page(
        sequence: int, count: int, window: int = int(NOW) // WINDOW * WINDOW
    ) -> tuple[Page, list[Tally]]:
        tallies = [tally(1, count)]
        return Page(PageKey(BOB, window, 0), sequence, write_body(tallies), b"signed"), tallies

    clock = FakeClock()
    async with counting_in(tmp_path, clock) as (counts, _):
        await counts.expire(clock.now(), KEEP)
        older, newer, ancient = page(1, 3), page(2, 4), page(1, 9, 0)
        await counts.merge([newer, older, ancient])
        await counts.merge([newer])
        assert total(counts) == 4
    async with counting_in(tmp_path, clock) as (counts, _):
        assert total(counts) == 4


@pytest.mark.long
async def test_counting_and_expiring_at_once_add_up(tmp_path: Path) -> None:
    clock = FakeClock()
    async with counting_in(tmp_path, clock) as (counts, _):

        async def count() -> None:
            for _ in range(20):
                clock.time += WINDOW * 10
                await counts.count([seen(1)], {}, [])

        async def expire() -> None:
            for _ in range(20):
                await counts.expire(clock.now(), KEEP)

        async with trio.open_nursery() as nursery:
            nursery.start_soon(count)
            nursery.start_soon(expire)
        assert total(counts) == 20
    async with counting_in(tmp_path, clock) as (counts, _):
        assert total(counts) == 20


async def test_a_full_database_loses_samples_of_the_user_with_the_most(tmp_path: Path) -> None:
    def sample(number: int, user: int, size: int) -> Sample:
        return Sample(
            Origin("alice", "1"), name(number), "", user, number, 0, f"{user}-{number}", bytes(size)
        )

    async with counting_in(tmp_path, FakeClock()) as (counts, store):
        await counts.count(
            [], {}, [sample(number, 1000, 100_000) for number in range(9)] + [sample(1, 1001, 100_000)]
        )
        await counts.expire(0.0, replace(KEEP, size=900_000))
        kept = await store.read(lambda db: db.execute("SELECT user FROM samples").fetchall())
        assert kept == [(1001,)]


@pytest.mark.long
async def test_a_database_full_of_small_samples_loses_them(tmp_path: Path) -> None:
    origin = Origin("12D3KooW" + "x" * 44, "0" * 16)
    some = [Sample(origin, name(n), "", 1000, 1, 0, f"{n:040}", b"small") for n in range(1000)]
    async with counting_in(tmp_path, FakeClock()) as (counts, store):
        await counts.count([], {}, some)
        await counts.expire(0.0, replace(KEEP, size=await store.size() - 1))
        assert await store.read(lambda db: db.execute("SELECT count(*) FROM samples").fetchone()) == (0,)
