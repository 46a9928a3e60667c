"""The node reads the files with which programs announce that they run."""

import os
import time
from contextlib import ExitStack

import pytest

from aggregator.base.times import DAY
from aggregator.client import spool
from aggregator.client.deployment import run_file
from aggregator.client.settings import Settings
from aggregator.counts.tally import counted_name
from node.ingest import run_files
from node.ingest.run_files import RunFiles
from tests.integration.kit import FakeClock
from tests.needs import needs_root


@pytest.fixture
def clock():
    return FakeClock(time.time() + 3_600)


@pytest.fixture
def reader(tmp_path, clock):
    return RunFiles([tmp_path, tmp_path / "second"], clock)


@pytest.fixture
def announce(tmp_path):
    def announce(service="shop", spool=tmp_path, **names):
        lock = run_file.RunLock()
        lock.announce(Settings({}, service=service, spool=str(spool), **names))
        stack.callback(lock.release)
        return lock

    with ExitStack() as stack:
        yield announce


async def list_running(reader):
    return sorted(each.service for each in await reader.list_programs() if each.is_running)


async def test_names_are_counted_names_and_the_file_has_no_secret(tmp_path, reader, announce):
    service, environment = "é" * 300, "postgres://shop:hunter2@db"
    announce(service, environment=environment, release=b"1.4.2\n")
    (program,) = await reader.list_programs()
    assert program[:3] == (counted_name(service[:256]), counted_name(environment), "1.4.2")
    assert b"hunter2" not in next(tmp_path.iterdir()).read_bytes()


@pytest.mark.parametrize(
    "name", ["token:hunter2", "password=hunter2", "xoxb-1234567890-hunter2abcde", "mysql -phunter2"]
)
def test_a_secret_of_short_words_is_not_written(tmp_path, announce, name):
    announce(release=name)
    assert b"hunter2" not in next(tmp_path.iterdir()).read_bytes()


async def test_ended_program_is_listed_for_a_day_even_after_a_restart(tmp_path, clock, reader, announce):
    lock = announce()
    clock.time += 40 * DAY
    (running,) = await reader.list_programs()
    lock.release()
    restarted = RunFiles([tmp_path], clock)
    clock.time += DAY - 1
    ended = running._replace(is_running=False)
    assert await reader.list_programs() == [ended]
    assert await restarted.list_programs() == [ended._replace(last_seen=ended.since)]
    clock.time += 2
    assert await reader.list_programs() == list(tmp_path.iterdir()) == []


async def test_restart_of_a_program_begins_a_new_run(reader, announce):
    lock = announce()
    (first,) = await reader.list_programs()
    lock.release()
    announce()
    (second,) = await reader.list_programs()
    assert second.since > first.since


async def test_overlapping_runs_in_two_spools_are_one_run(tmp_path, reader, announce):
    first = announce()
    before = await reader.list_programs()
    announce(spool=tmp_path / "second")
    first.release()
    assert await reader.list_programs() == before


@pytest.mark.parametrize(("boot", "expected"), [("another", []), ("", ["shop"])])
async def test_program_is_foreign_only_with_another_boot_id(
    reader, announce, monkeypatch, boot, expected
):
    monkeypatch.setattr(run_file, "read_boot", lambda: boot)
    announce()
    assert await list_running(reader) == expected


async def test_invalid_files_are_ignored(tmp_path, reader, announce):
    announce()
    next(tmp_path.iterdir()).chmod(0o666)
    os.mkfifo(tmp_path / "1-a.run")
    (tmp_path / "1-b.run").mkdir()
    (tmp_path / "1-c.run").write_bytes(b"\xff\0")
    (tmp_path / "target").write_bytes(b"\0shop\0\0\0")
    (tmp_path / "1-d.run").symlink_to("target")
    (tmp_path / "1-e.run").hardlink_to(tmp_path / "target")
    assert await reader.list_programs() == []


@needs_root
async def test_files_of_one_account_do_not_hide_another_account(tmp_path, reader, announce, monkeypatch):
    monkeypatch.setattr(run_files, "MOST_FILES", 2)
    announce()
    os.chown(next(tmp_path.iterdir()), 4_242, -1)
    for release in "123":
        announce("busy", release=release)
    assert await list_running(reader) == ["busy", "shop"]


async def test_program_that_starts_during_a_deletion_stays_announced(
    tmp_path, reader, announce, monkeypatch
):
    def start_and_rename(*paths):
        announce()
        os.replace(*paths)

    announce().release()
    monkeypatch.setattr(os, "rename", start_and_rename)
    run_file.remove_unless_locked(str(next(tmp_path.iterdir())))
    assert await list_running(reader) == ["shop"]


async def test_program_retries_if_its_file_is_deleted_before_the_lock(
    tmp_path, reader, announce, monkeypatch
):
    def delete_once(*_):
        monkeypatch.undo()
        run_file.remove_unless_locked(str(next(tmp_path.iterdir())))

    monkeypatch.setattr(run_file, "let_node_read", delete_once)
    announce()
    assert await list_running(reader) == ["shop"]


async def test_library_removes_only_old_files_of_ended_programs(tmp_path, reader, announce, monkeypatch):
    monkeypatch.setattr(run_file, "KEPT_FILES", 3)
    announce("running")
    announce("old").release()
    for path in tmp_path.iterdir():
        os.utime(path, (1, 1))
    announce("recent").release()
    announce("new")
    assert {each.service for each in await reader.list_programs()} == {"running", "recent", "new"}


def test_announcements_do_not_count_towards_the_quota(tmp_path, announce, monkeypatch):
    monkeypatch.setattr(spool, "DIRECTORY_FILES", 1)
    announce()
    spool.replace_file(str(tmp_path), "job.check-in", b"{}")
    assert sorted(each.suffix for each in tmp_path.iterdir()) == [".check-in", ".run"]
