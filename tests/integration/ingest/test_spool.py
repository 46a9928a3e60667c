"""The spool: every record of a dead client is counted once, and invalid files are removed."""

import fcntl
import io
import math
import os
import stat
import threading
from collections import Counter, defaultdict
from collections.abc import Sequence
from contextlib import nullcontext
from io import FileIO
from pathlib import Path
from unittest.mock import Mock, patch

import msgspec
import pytest
import trio
from structlog.testing import capture_logs

from node.clock import Slice
from node.identity import UNKNOWN_USER, user_behind
from node.ingest import spool as spools
from node.ingest.record_stream import RecordStream
from node.ingest.spool import FILE_BYTES
from node.store import StoreError, Trouble
from tests.integration.kit import FakeClock, Running, ingesting, title
from tests.sender import Map, error, frame, numbered

SESSION = b"s" * 16


def spool(directory: Path, records: list[Map], session: bytes = SESSION, tail: bytes = b"") -> Path:
    """A spool file as the client writes it."""
    (directory / "spool").mkdir(exist_ok=True)
    path = directory / "spool" / f"{session.hex()}.spool"
    path.write_bytes(b"".join(map(frame, [{"hello": 1, "session": session}, *records])) + tail)
    return path


async def drained(node: Running) -> None:
    """Wait until the node has processed all current files in the spool."""
    looked = node.ingest.spool.looks
    await node.until(lambda: node.ingest.spool.looks >= looked + 2)


async def test_a_spool_is_counted_and_removed(tmp_path: Path) -> None:
    path = spool(tmp_path, numbered([error(1), error(2), error(1)]))
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await drained(node)
        assert node.counts() == {title(1): 2, title(2): 1}
        assert not path.exists()


def test_an_entry_that_cannot_be_examined_hides_no_other_file(tmp_path: Path) -> None:
    path = spool(tmp_path, [])
    mount = Mock(stat=Mock(side_effect=PermissionError))  # like the FUSE mount of another user
    mount.name = "0" * 32 + ".spool"
    entries = [mount, *os.scandir(path.parent)]
    with patch("os.scandir", return_value=nullcontext(entries)):
        assert list(spools.find_spools([path.parent]).values()) == [[path]]


async def test_a_spool_of_json_lines_is_read_too(tmp_path: Path) -> None:
    path = spool(tmp_path, [])
    maps: list[Map] = [{"hello": 1, "session": SESSION.hex()}, *numbered([error(1), error(1)])]
    path.write_bytes(b"".join(msgspec.json.encode(each) + b"\n" for each in maps))
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await drained(node)
        assert node.counts() == {title(1): 2}


async def test_records_that_were_sent_before_they_were_spooled_count_once(tmp_path: Path) -> None:
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        talker = await node.talk()
        await talker.hello(SESSION)
        await talker.send(*numbered([error(1)] * 3))
        assert await talker.answer() == {"ack": 3}
        spool(tmp_path, numbered([error(1)] * 4, first=2))
        await drained(node)
        assert node.counts() == {title(1): 5}


async def test_a_spool_that_appears_again_counts_nothing(tmp_path: Path) -> None:
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        for _ in range(2):
            spool(tmp_path, numbered([error(1)] * 3))
            await drained(node)
        assert node.counts() == {title(1): 3}


async def test_missing_numbers_are_skipped(tmp_path: Path) -> None:
    spool(tmp_path, numbered([error(1)] * 2, first=10))
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await drained(node)
        assert node.counts() == {title(1): 2}


async def test_an_unfinished_last_record_is_ignored(tmp_path: Path) -> None:
    path = spool(tmp_path, numbered([error(1)] * 2), tail=frame(error(1))[:30])
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await drained(node)
        assert node.counts() == {title(1): 2}
        assert not path.exists()


async def test_a_spool_that_is_still_being_written_is_left_alone(tmp_path: Path) -> None:
    path = spool(tmp_path, numbered([error(1)]))
    with path.open("rb") as writer:
        fcntl.flock(writer, fcntl.LOCK_EX)
        async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
            await drained(node)
            assert node.counts() == {}
            assert path.exists()
            fcntl.flock(writer, fcntl.LOCK_UN)
            await drained(node)
            assert node.counts() == {title(1): 1}


async def test_a_spool_stays_while_the_store_fails(tmp_path: Path) -> None:
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        node.gate.trouble = StoreError(Trouble.FULL, tmp_path)
        path = spool(tmp_path, numbered([error(1)] * 3))
        await drained(node)
        assert path.exists()
        node.gate.trouble = None
        await drained(node)
        assert node.counts() == {title(1): 3}
        assert not path.exists()


@pytest.mark.long
async def test_a_large_spool_is_read_in_pieces(tmp_path: Path) -> None:
    spool(tmp_path, numbered([error(n % 7, logs=["x" * 900]) for n in range(2000)]))
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await node.until(lambda: sum(node.counts().values()) == 2000)


async def test_symbolic_links_are_removed_and_not_followed(tmp_path: Path) -> None:
    precious = spool(tmp_path, numbered([error(1)])).rename(tmp_path / "precious")
    other = tmp_path / "other"
    other.write_bytes(precious.read_bytes())
    symbolic = tmp_path / "spool" / f"{'a' * 32}.spool"
    symbolic.symlink_to(precious)
    hard = tmp_path / "spool" / f"{SESSION.hex()}.spool"
    os.link(other, hard)
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await drained(node)
        assert node.counts() == {}
        assert precious.exists()
        assert other.exists()
        assert not symbolic.is_symlink()
        assert not hard.exists()


def test_files_that_stay_cannot_hide_the_other_files_of_their_owner(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(spools, "FILES", 2)
    paths = {spool(tmp_path, [], session=bytes([number]) * 16) for number in range(4)}
    looks = [spools.find_spools([min(paths).parent])[user_behind(os.getuid())] for _ in range(60)]
    assert {len(look) for look in looks} == {2}
    assert {path for look in looks for path in look} == paths


def test_hard_links_take_no_places_from_the_files_of_their_owner(tmp_path: Path) -> None:
    """Anybody can link to a file that everybody may write to."""
    real = spool(tmp_path, numbered([error(1)]))
    (tmp_path / "lock").touch()
    for number in range(spools.FILES):
        os.link(tmp_path / "lock", real.with_stem(f"{number:032x}"))
    assert spools.find_spools([real.parent])[user_behind(os.getuid())] == [real]


@pytest.mark.long
@pytest.mark.parametrize(
    "data",
    [
        # the name of another session
        frame({"hello": 1, "session": b"t" * 16}) + frame({"seq": 1, **error(1)}),
        frame({"seq": 1, **error(1)}),  # no hello
        frame({"hello": 1, "session": SESSION}) + b"\xff\xff\xff\xff",  # no length
        frame({"hello": 1, "session": b"short"}),
    ],
)
async def test_files_that_cannot_be_read_are_removed_and_count_nothing(
    tmp_path: Path, data: bytes
) -> None:
    path = spool(tmp_path, [])
    path.write_bytes(data)
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await drained(node)
        assert node.counts() == {}
        assert not path.exists()


async def test_a_file_that_is_too_large_or_no_file_is_not_read(tmp_path: Path) -> None:
    path = spool(tmp_path, [])
    os.truncate(path, FILE_BYTES + 1)
    os.mkfifo(tmp_path / "spool" / f"{'b' * 32}.spool")
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await drained(node)
        assert not path.exists()


async def test_a_spool_that_is_older_than_the_sessions_is_not_counted(tmp_path: Path) -> None:
    path = spool(tmp_path, numbered([error(1)]))
    clock = FakeClock(path.stat().st_ctime + 30 * 86_400)
    async with ingesting(tmp_path, clock, ingest__spool_interval=0.01) as node:
        await drained(node)
        assert node.counts() == {}
        assert not path.exists()


@pytest.mark.long
async def test_users_take_turns_whatever_the_number_of_their_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    quiet = bytes([2]) * 16
    opened: list[str] = []

    def find_spools(directories: Sequence[Path]) -> dict[int, list[Path]]:
        """Only root could create files for several users, so the name contains the owner."""
        found: dict[int, list[Path]] = defaultdict(list)
        for path in sorted(directories[0].iterdir()):
            found[int(path.name[:2], 16)].append(path)
        return found

    def open_spool(path: Path, _user: int, oldest: float) -> FileIO:
        opened.append(path.stem)
        return original(path, user_behind(os.getuid()), oldest)

    original = spools.open_spool
    monkeypatch.setattr(spools, "open_spool", open_spool)
    monkeypatch.setattr(spools, "find_spools", find_spools)
    for number in range(30):
        spool(tmp_path, numbered([error(1)]), session=b"\x01" + bytes([number]) * 15)
    spool(tmp_path, numbered([error(2)]), session=quiet)
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await node.until(lambda: node.counts() == {title(1): 30, title(2): 1})
        assert opened.index(quiet.hex()) <= 1


@pytest.mark.long
async def test_other_names_in_the_directory_hide_no_spool(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(spools, "PAUSE_EVERY", 2)
    for number in range(10):
        spool(tmp_path, numbered([error(number)]), bytes([number]) * 16)
        for name in range(10):
            (tmp_path / "spool" / f"{number}-{name}").touch()
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await node.until(lambda: len(node.counts()) == 10)


async def test_invalid_entries_are_removed_and_logged(tmp_path: Path) -> None:
    directory = spool(tmp_path, numbered([error(1)])).parent
    for number in range(10):
        (directory / f"{number:032x}.spool").symlink_to("/etc/hostname")
        (directory / f"{number + 10:032x}.spool").mkdir()
        # a socket cannot be opened as a file
        os.mknod(directory / f"{number + 20:032x}.spool", stat.S_IFSOCK)
    full = directory / f"{'f' * 32}.spool"
    full.mkdir()
    (full / "file").touch()
    with capture_logs() as events:
        async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
            await drained(node)
            assert node.counts() == {title(1): 1}
    assert list(directory.iterdir()) == [full]  # only its owner can remove it
    logged: Counter[str] = Counter()
    for event in events:
        logged[event["event"]] += event.get("files", 0)
    assert +logged == {"spool files not removed": 1, "spool files removed": 31}


@pytest.mark.long
@pytest.mark.parametrize("step", ["os.fstat", "fcntl.flock"])
async def test_the_next_spool_of_a_session_survives_if_the_writer_replaces_the_one_being_opened(
    tmp_path, monkeypatch, step
):
    first, second = numbered([error(1), error(2)])
    path = spool(tmp_path, [first])
    function = {"os.fstat": os.fstat, "fcntl.flock": fcntl.flock}[step]

    def replace_and_call(handle, *rest):
        if isinstance(handle, int) and Path(f"/proc/self/fd/{handle}").readlink() == path:
            monkeypatch.setattr(step, function)
            path.unlink()
            spool(tmp_path, [second])
        return function(handle, *rest)

    monkeypatch.setattr(step, replace_and_call)
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await drained(node)
        await drained(node)
        assert node.counts()[title(2)] == 1
        assert "spool_files_refused" not in node.ingest.statistics()


class NodeKilled(BaseException):
    """Ends the node in the middle of its work."""


@pytest.mark.long
@pytest.mark.parametrize("end", [NodeKilled, RuntimeError])
async def test_only_the_file_that_crashes_the_node_twice_is_set_aside(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, end: type[BaseException]
) -> None:
    feed = RecordStream.feed

    def fail(stream: RecordStream, buffer: bytearray, size: int, time: Slice) -> None:
        if b"poison" in buffer:
            raise end
        feed(stream, buffer, size, time)

    monkeypatch.setattr(RecordStream, "feed", fail)
    poison = spool(tmp_path, numbered([{"message": "poison"}, error(1)]), session=b"p" * 16)
    for _ in range(2):
        with pytest.raises(BaseExceptionGroup):
            async with ingesting(tmp_path, ingest__spool_interval=0.01):
                await trio.sleep_forever()
    assert poison.exists()
    harmless = spool(tmp_path, numbered([error(2)]))
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await drained(node)
        assert node.counts() == {title(2): 1}
        assert not harmless.exists()
        aside = poison.with_suffix(".aside")
        assert aside.exists()
        monkeypatch.setattr(RecordStream, "feed", feed)  # the bug is fixed
        aside.rename(poison)
        await drained(node)
        assert node.counts() == {title(1): 1, title(2): 1, "Error: poison": 1}


@pytest.mark.long
@pytest.mark.parametrize(("kills", "counts"), [(1, {title(1): 3}), (4, {title(1): 3}), (5, {})])
async def test_a_file_is_read_again_unless_the_node_was_killed_five_times_while_reading_it(
    tmp_path, monkeypatch, kills, counts
):
    path = spool(tmp_path, numbered([error(1)] * 3))
    marker = tmp_path / "state" / "spool-reading"
    for _ in range(kills):
        reading = trio.Event()

        async def hang(*_, reading=reading):
            reading.set()
            await trio.sleep_forever()

        with monkeypatch.context() as patched:
            patched.setattr(spools.SpoolReader, "_take_turn", hang)
            async with ingesting(tmp_path, ingest__spool_interval=0.01):
                await reading.wait()
                left_by_a_kill = marker.read_bytes()
        marker.write_bytes(left_by_a_kill)
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await drained(node)
        assert node.counts() == counts
    assert list(path.parent.iterdir()) == ([] if counts else [path.with_suffix(".aside")])
    assert not marker.exists()


async def test_a_marker_that_a_kill_left_empty_is_ignored(tmp_path):
    spool(tmp_path, numbered([error(1)]))
    (tmp_path / "state").mkdir()
    (tmp_path / "state" / "spool-reading").touch()
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await drained(node)
        assert node.counts() == {title(1): 1}


async def test_slow_disk_does_not_block_the_node_while_it_notes_a_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    spool(tmp_path, numbered([error(1)]))
    write, threads = Path.write_bytes, set[threading.Thread]()

    def write_bytes(path: Path, data: bytes) -> int:
        if path.name == "spool-reading":
            threads.add(threading.current_thread())
        return write(path, data)

    monkeypatch.setattr(Path, "write_bytes", write_bytes)
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await drained(node)
    assert threads
    assert threading.current_thread() not in threads


async def test_slow_disk_does_not_block_the_node_while_it_closes_a_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    threads = set[threading.Thread]()

    class File(io.FileIO):
        def close(self) -> None:
            if not self.closed:
                threads.add(threading.current_thread())
            super().close()

    monkeypatch.setattr(spools, "FileIO", File)
    spool(tmp_path, numbered([error(1)]))
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await drained(node)
    assert threads
    assert threading.current_thread() not in threads


async def test_file_that_others_can_write_counts_for_nobody_in_a_shared_directory(
    tmp_path: Path,
) -> None:
    spool(tmp_path, numbered([error(1)]))
    (path,) = (tmp_path / "spool").iterdir()
    path.chmod(0o664)
    path.parent.chmod(0o3733)
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await drained(node)
        assert node.counts() == {}


async def test_other_files_are_left_alone(tmp_path: Path) -> None:
    path = spool(tmp_path, numbered([error(1)])).rename(tmp_path / "spool" / f".{SESSION.hex()}.new")
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await drained(node)
        assert path.exists()


async def test_file_that_is_replaced_after_a_look_counts_for_its_own_owner(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = spool(tmp_path, numbered([error(1)]))
    looks, find = [{os.getuid() + 1: [path]}], spools.find_spools

    def find_other_owner_first(directories: Sequence[Path]) -> dict[int, list[Path]]:
        return looks.pop() if looks else find(directories)

    monkeypatch.setattr(spools, "find_spools", find_other_owner_first)
    with patch.object(spools, "RecordStream", wraps=RecordStream) as read:
        async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
            await node.until(lambda: node.counts() == {title(1): 1})
    assert {call.args[1]["uid"] for call in read.call_args_list} == {os.getuid()}


def test_hard_links_take_no_turns_from_the_owner_of_the_file(tmp_path: Path) -> None:
    own = spool(tmp_path, numbered([error(1)]))
    (tmp_path / "other").touch()
    link = own.with_stem("f" * 32)
    link.hardlink_to(tmp_path / "other")
    found = spools.find_spools([own.parent])
    assert found == {user_behind(os.getuid()): [own], UNKNOWN_USER: [link]}


async def test_catch_up_counts_a_file_before_the_next_look(tmp_path: Path) -> None:
    async with ingesting(tmp_path, ingest__spool_interval=3600) as node:
        await node.until(lambda: node.ingest.spool.looks == 1)
        spool(tmp_path, numbered([error(1)]))
        assert await node.ingest.spool.catch_up(math.inf)
        assert node.counts() == {title(1): 1}


async def test_catch_up_counts_more_files_than_one_look_finds(tmp_path: Path) -> None:
    async with ingesting(tmp_path, ingest__spool_interval=3600) as node:
        await node.until(lambda: node.ingest.spool.looks == 1)
        for session in range(1, 6):
            spool(tmp_path, numbered([error(1)]), session=bytes([session]) * 16)
        with patch.object(spools, "FILES", 2):
            assert await node.ingest.spool.catch_up(math.inf)
        assert node.counts() == {title(1): 5}


async def test_catch_up_knows_of_unread_files_before_the_reader_runs(tmp_path: Path) -> None:
    path = spool(tmp_path, numbered([error(1)]))
    reader = spools.SpoolReader([path.parent], tmp_path / "marker", None)
    assert not await reader.catch_up(0.05)
    path.unlink()
    assert await reader.catch_up(math.inf)


async def test_reading_continues_after_catch_up_has_stopped_waiting(tmp_path: Path) -> None:
    may_open, original = threading.Event(), spools.open_spool

    def open_spool(path: Path, user: int, oldest: float) -> FileIO:
        may_open.wait()
        return original(path, user, oldest)

    spool(tmp_path, numbered([error(1)]))
    with patch.object(spools, "open_spool", open_spool):
        async with ingesting(tmp_path, ingest__spool_interval=3600) as node:
            try:
                assert not await node.ingest.spool.catch_up(0.01)
            finally:
                may_open.set()
            await node.until(lambda: node.counts() == {title(1): 1})
