"""A running program reaches the node only through the spool, whose locks may not work. The tests supply its time."""

import errno
import fcntl
import os
from contextlib import asynccontextmanager
from unittest.mock import AsyncMock, Mock

import pytest

from aggregator.client import sender, spool
from aggregator.client.counters import Counters
from aggregator.client.settings import Settings
from aggregator.client.transport import PROBE_SECONDS, Transport
from node.ingest import spool as reader
from tests.integration.fake_node import PATIENCE, FakeNode, read_spool
from tests.integration.kit import ingesting, title
from tests.integration.programs import run
from tests.sender import error


class Program:
    def __init__(self, folder):
        self.directory = folder / "spool"
        self.settings = Settings({}, socket=str(folder / "other.sock"), spool=str(self.directory))
        self.transport = Transport(lambda: self.settings, Counters())
        self.outbox = self.transport.outbox
        self.now = 0.0

    def report(self, number):
        self.outbox.add(error(number))
        self.transport.exchange(self.now)

    def idle(self, seconds=PROBE_SECONDS):
        """Wake up only when the sender thread would."""
        end = self.now + seconds
        while self.now < end:
            self.now += self.transport.due(self.now)
            self.transport.exchange(self.now)

    def list_files(self):
        return sorted(path.suffix for path in self.directory.iterdir())


@pytest.fixture
def program(tmp_path):
    program = Program(tmp_path)
    yield program
    program.transport.close()


@pytest.fixture
def local_locks(monkeypatch):
    monkeypatch.setattr(fcntl, "flock", lambda *_: None)


@asynccontextmanager
async def reading(folder, monkeypatch):
    """Run a node that looks at its spool only when the test calls `look`."""
    monkeypatch.setattr(reader, "AGAIN", 0)
    monkeypatch.setattr(reader.SpoolReader, "run", AsyncMock())
    async with ingesting(folder) as node:
        yield node


async def look(node):
    await node.ingest.spool.read_waiting(PATIENCE)
    return node.counts()


def once_each(count):
    return {title(number): 1 for number in range(count)}


def lock_like_nfs(fd, kind, flock=fcntl.flock):
    if kind & fcntl.LOCK_EX and fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_ACCMODE == os.O_RDONLY:
        raise OSError(errno.EBADF, "Bad file descriptor")
    flock(fd, kind)


LOCKS = {
    "shared": fcntl.flock,
    "nfs": lock_like_nfs,
    "local": lambda *_: None,
    "unsupported": Mock(side_effect=OSError(errno.ENOSYS, "Function not implemented")),
}


@pytest.mark.parametrize("locks", LOCKS)
async def test_errors_arrive_while_the_program_runs(tmp_path, monkeypatch, program, locks):
    async with reading(tmp_path, monkeypatch) as node:
        monkeypatch.setattr(fcntl, "flock", LOCKS[locks])
        for number in range(2):
            program.report(number)
            for _ in range(2):
                program.idle()
                await look(node)
            assert node.counts() == once_each(number + 1)
            assert (program.outbox.held(), program.list_files()) == (0, [])
        assert program.now < 60
        assert node.ingest.statistics()["spool_files"] == 2


def test_a_week_without_a_reader_takes_two_files_and_the_socket_still_gets_everything(tmp_path, program):
    for number in range(28):
        program.report(number)
        program.now += 6 * 3600
    assert program.list_files() == [".check-in", ".spool"]
    with FakeNode(tmp_path / "other.sock") as node:
        program.transport.exchange(program.now)
        while program.transport.wait_answer(PATIENCE):
            program.transport.exchange(program.now)
    assert (len(node.records), program.list_files()) == (28, [])


async def test_a_full_file_in_a_full_directory_is_handed_over(tmp_path, monkeypatch, program):
    program.report(0)
    (path,) = program.directory.iterdir()
    monkeypatch.setattr(spool, "FILE_BYTES", path.stat().st_size + 10)
    monkeypatch.setattr(spool, "DIRECTORY_FILES", 1)
    program.report(1)
    assert program.outbox.count_in_memory() == 1
    async with reading(tmp_path, monkeypatch) as node:
        for _ in range(5):
            program.idle()
            await look(node)
        assert node.counts() == once_each(2)


@pytest.mark.usefixtures("local_locks")
async def test_a_record_that_is_appended_just_before_the_removal_arrives(tmp_path, monkeypatch, program):
    remove = reader._remove_unless_changed

    def append_and_remove(*arguments):
        program.report(1)
        return remove(*arguments)

    monkeypatch.setattr(reader, "_remove_unless_changed", append_and_remove)
    program.report(0)
    async with reading(tmp_path, monkeypatch) as node:
        assert await look(node) == once_each(2)
    assert program.list_files() == []


@pytest.mark.usefixtures("local_locks")
@pytest.mark.parametrize("step", ["append", "confirm"])
async def test_a_record_counts_once_if_the_file_is_taken_during_the_write(
    tmp_path, monkeypatch, program, step
):
    program.report(0)
    (path,) = program.directory.iterdir()
    proceed, find = getattr(program.outbox.spool, step), reader.find_spools

    def take_and_proceed(*arguments):
        path.with_suffix(".taken").write_bytes(path.read_bytes())
        path.unlink()
        proceed(*arguments)

    def find_later_file_first(directories):
        return {user: sorted(paths) for user, paths in find(directories).items()}

    monkeypatch.setattr(program.outbox.spool, step, take_and_proceed)
    monkeypatch.setattr(reader, "find_spools", find_later_file_first)
    program.report(1)
    async with reading(tmp_path, monkeypatch) as node:
        assert await look(node) == once_each(2)


def test_a_record_that_was_sent_keeps_its_number_when_the_file_is_taken(program):
    program.report(0)
    (path,) = program.directory.iterdir()
    program.outbox.add(error(1))
    while program.outbox.next_frame():
        pass
    path.unlink()
    program.idle()
    assert [record["seq"] for record in read_spool(path)[1]] == [2]


def test_a_record_stays_in_memory_if_the_file_server_refuses_it(monkeypatch, program):
    program.report(0)
    with monkeypatch.context() as patched:
        patched.setattr(os, "dup", Mock(side_effect=OSError(errno.EDQUOT, "Disk quota exceeded")))
        program.report(1)
    assert program.outbox.count_in_memory() == 1
    program.idle()
    (path,) = program.directory.glob("*.spool")
    assert [record["seq"] for record in read_spool(path)[1]] == [1, 2]


def test_a_forked_child_leaves_the_probe_of_its_parent(monkeypatch, program):
    program.report(0)
    program.idle()
    with monkeypatch.context() as patched:
        patched.setattr(os, "getpid", lambda: 0)
        program.transport.close()
    assert program.list_files() == [".check-in", ".spool"]


@pytest.mark.long
def test_a_process_without_threads_unlocks_every_file_while_a_node_takes_them(tmp_path):
    done = run(tmp_path, f"""
        import fcntl, os, pathlib, aggregator
        from aggregator.client.hosts import uwsgi
        aggregator.install()
        uwsgi.forbids_threads = lambda: True
        for _ in range({sender.SPOOL_FILES + 2}):
            aggregator.report("no flour")
            (path,) = pathlib.Path(os.environ["AGGREGATOR_SPOOL"]).glob("*.spool")
            with path.open() as file:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            path.unlink()
    """)  # fmt: skip
    assert (done.returncode, done.stderr) == (0, "")


async def test_the_node_notes_what_it_cannot_read(tmp_path, monkeypatch, program):
    async with reading(tmp_path, monkeypatch) as node:
        program.directory.touch()
        await look(node)
        assert node.ingest.spool.unreadable == {program.directory: "Not a directory"}
        program.directory.unlink()
        await look(node)
        assert node.ingest.spool.unreadable == {}
        program.report(0)
        with monkeypatch.context() as patched:
            patched.setattr(os, "open", Mock(side_effect=OSError(errno.EACCES, "Permission denied")))
            await look(node)
        assert node.ingest.spool.denied_at == {program.directory: node.clock.now()}
