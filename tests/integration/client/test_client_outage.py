"""The node hangs, is down, or loses its database. No error is lost or counted twice."""

import os
import shutil
import socket
import threading
import time
from collections.abc import Callable, Generator
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock, patch

import pytest

import aggregator
from aggregator.client import api, connection, outbox, queue, spool, transport, worker
from aggregator.client.counters import NO_ROOM
from aggregator.client.spool import Spool
from aggregator.client.transport import ERRORS_BEFORE_DROP
from tests.integration import programs
from tests.integration.fake_node import PATIENCE, FakeNode, read_spool
from tests.integration.forked_programs import run


@pytest.fixture
def node(tmp_path: Path) -> Generator[FakeNode]:
    with FakeNode(tmp_path / "ingest.sock") as node:
        yield node


@pytest.fixture
def client(tmp_path: Path) -> Generator[None]:
    """The client in this process, without hooks."""
    install(tmp_path)
    yield
    api.uninstall()


def install(folder: Path, **options: str) -> None:
    given = {"socket": str(folder / "ingest.sock"), "spool": str(folder / "spool"), **options}
    aggregator.install("test", hooks=(), **given)  # pyright: ignore[reportArgumentType] - on_absent is a str here


def spools(folder: Path) -> list[Path]:
    """All files except the announcement and the probe, which appears if a busy machine makes a test slow."""
    return sorted(
        path for path in (folder / "spool").glob("*") if path.suffix not in (".check-in", ".run")
    )


def report(first: int, last: int) -> None:
    """Report different errors, so that they are not added up."""
    for number in range(first, last):
        aggregator.report(f"message {number}", fingerprint=[str(number)])


def counts() -> dict[str, int]:
    return {name: value for name, value in aggregator.statistics().items() if isinstance(value, int)}


def dropped() -> dict[str, int]:
    found = aggregator.statistics()["dropped"]
    assert isinstance(found, dict)
    return found


def until(true: Callable[[], bool]) -> None:
    """Wait for an action of the sender thread that no event announces."""
    end = time.monotonic() + PATIENCE
    while not true():
        assert time.monotonic() < end, aggregator.statistics()
        time.sleep(0.01)


def assert_exactly(node: FakeNode, count: int) -> None:
    """Check that the node has counted messages 0 to `count` - 1, each once and in order."""
    node.wait_records(count)
    assert [record["message"] for record in node.records] == [
        f"message {number}" for number in range(count)
    ]


@pytest.mark.long
@pytest.mark.usefixtures("client")
def test_acknowledged_errors_are_counted_and_removed(
    tmp_path: Path, node: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    # A sender that starts late would fill its memory before it connects, and would then use the spool.
    monkeypatch.setattr(outbox, "MEMORY_BYTES", 64 * 1024 * 1024)
    report(0, 300)
    assert aggregator.flush(PATIENCE)
    assert_exactly(node, 300)
    assert counts() == {"captured": 300, "sent": 300, "acknowledged": 300, "spooled": 0}
    assert spools(tmp_path) == []
    assert len({session for session, _ in node.seen}) == 1


@pytest.mark.usefixtures("client")
def test_an_error_counts_once_if_its_acknowledgement_is_lost(node: FakeNode) -> None:
    node.manners.lose_acks = 2
    for number in range(6):
        report(number, number + 1)
        aggregator.flush(1)
    assert aggregator.flush(PATIENCE)
    assert_exactly(node, 6)


@pytest.mark.usefixtures("client")
def test_a_broken_connection_loses_nothing(node: FakeNode) -> None:
    node.manners.drop_connections = 2
    report(0, 5)
    assert_exactly(node, 5)


@pytest.mark.usefixtures("client")
def test_errors_wait_on_disk_while_the_node_is_away(tmp_path: Path) -> None:
    report(0, 20)
    assert aggregator.flush(PATIENCE)  # the records are safe on disk
    (path,) = spools(tmp_path)
    assert path.stat().st_mode & 0o777 == 0o600
    session, records = read_spool(path)
    assert path.name == f"{session.hex()}.spool"
    assert [record["seq"] for record in records] == list(range(1, 21))
    report(20, 25)
    with FakeNode(tmp_path / "ingest.sock") as node:
        report(25, 30)
        assert aggregator.flush(PATIENCE)
        assert_exactly(node, 30)
        assert {session for session, _ in node.seen} == {session}
    assert spools(tmp_path) == []
    assert counts()["spooled"] >= 20


NODE_GROUP = 4242


@pytest.mark.parametrize(("mode", "file_mode"), [(0o3733, 0o640), (0o1733, 0o600)])
def test_the_node_may_read_spools_in_the_shared_directory(
    tmp_path: Path, mode: int, file_mode: int
) -> None:
    directory = tmp_path / "shared"
    directory.mkdir()
    chown_as_root(directory, 65534, NODE_GROUP)
    directory.chmod(mode)
    found = spooled_in(directory)
    assert found.st_mode & 0o777 == file_mode
    assert (found.st_gid == NODE_GROUP) is (file_mode == 0o640)


def test_nobody_else_may_read_spools_in_the_users_own_directory(tmp_path: Path) -> None:
    tmp_path.chmod(0o2770)
    assert spooled_in(tmp_path).st_mode & 0o777 == 0o600


def spooled_in(directory: Path) -> os.stat_result:
    made = Spool(str(directory), b"s" * 16, b"hello", 1)
    found = os.stat(made.path)
    made.remove()
    return found


def chown_as_root(path: Path, user: int, group: int) -> None:
    if os.geteuid() != 0:
        pytest.skip("only root can give a directory to the node's user")
    os.chown(path, user, group)


@pytest.mark.usefixtures("client")
def test_a_node_that_restarts_often_counts_everything_once(node: FakeNode) -> None:
    for turn in range(4):
        report(turn * 50, turn * 50 + 50)
        if turn % 2:
            aggregator.flush(1)
        node.stop()
        node.start()
    assert aggregator.flush(PATIENCE)
    assert_exactly(node, 200)


@pytest.mark.usefixtures("client")
def test_a_node_that_lost_its_database_gets_a_new_session(tmp_path: Path, node: FakeNode) -> None:
    report(0, 5)
    assert aggregator.flush(PATIENCE)
    node.stop()
    report(5, 10)
    assert aggregator.flush(PATIENCE)
    node.forget_sessions()
    node.start()
    assert_exactly(node, 10)
    assert aggregator.flush(PATIENCE)
    assert spools(tmp_path) == []


@pytest.mark.usefixtures("client")
def test_a_closed_idle_connection_is_replaced_at_once(tmp_path: Path, node: FakeNode) -> None:
    report(0, 1)
    assert aggregator.flush(PATIENCE)
    node.stop()
    node.start()
    report(1, 2)
    assert aggregator.flush(PATIENCE)
    assert_exactly(node, 2)
    assert counts()["spooled"] == 0


@pytest.mark.usefixtures("client")
def test_refused_errors_are_counted_by_reason(node: FakeNode) -> None:
    node.manners.refuse = "count is 0"
    report(0, 3)
    assert not aggregator.flush(PATIENCE)
    assert aggregator.statistics()["refused"] == {"count is 0": 3}
    assert counts()["acknowledged"] == 0


@pytest.mark.usefixtures("client")
def test_busy_node_receives_the_errors_later(node: FakeNode) -> None:
    node.manners.error = {"error": "busy", "retry": True}
    report(0, 3)
    assert aggregator.flush(PATIENCE)
    assert (counts()["spooled"], node.records) == (3, [])
    node.manners.error = None
    assert_exactly(node, 3)


@pytest.mark.usefixtures("client")
def test_a_record_that_always_fails_does_not_block_the_others(node: FakeNode) -> None:
    node.manners.error, node.manners.errors = {"error": "bad frame"}, ERRORS_BEFORE_DROP
    report(0, 2)
    until(lambda: node.manners.errors == 0)
    assert not aggregator.flush(PATIENCE)
    assert aggregator.flush(PATIENCE)  # nothing was dropped in the meantime
    assert [record["message"] for record in node.wait_records(1)] == ["message 1"]
    assert dropped() == {"node: bad frame": 1}


@pytest.mark.usefixtures("client")
def test_node_receives_the_number_of_dropped_errors_after_it_hung(
    tmp_path: Path, node: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(outbox, "MEMORY_RECORDS", 10)
    monkeypatch.setattr(queue, "RECORDS", 40)
    monkeypatch.setattr(transport, "ANSWER_SECONDS", 0.2)
    node.manners.hang = True
    install(tmp_path, on_absent="drop")
    report(0, 200)
    assert not aggregator.flush(0.2)
    lost = dropped()[NO_ROOM]
    assert lost >= 200 - 10 - 2 * 40  # some records may have been accepted while others waited
    assert spools(tmp_path) == []
    node.manners.hang = False
    until(lambda: aggregator.flush(PATIENCE))
    assert (dropped(), counts()["acknowledged"]) == ({NO_ROOM: lost}, 200 - lost)
    assert sum(record.get("dropped", 0) for record in node.records) == lost


@pytest.mark.long
@pytest.mark.usefixtures("client")
def test_errors_go_to_disk_if_the_node_hangs(
    tmp_path: Path, node: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(outbox, "MEMORY_RECORDS", 10)
    monkeypatch.setattr(worker, "GRACE_SECONDS", PATIENCE)  # a busy machine needs longer to write
    node.manners.hang = True
    report(0, 100)
    assert aggregator.flush(0.2)
    assert counts()["spooled"] == 100
    assert len(read_spool(spools(tmp_path)[0])[1]) == 100


@pytest.mark.usefixtures("client")
def test_the_client_reconnects_if_the_node_is_silent(
    tmp_path: Path, node: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(transport, "ANSWER_SECONDS", 0.2)
    node.manners.hold_acks = True
    report(0, 3)
    node.wait(lambda: node.connections >= 2)
    node.manners.hold_acks = False
    until(lambda: aggregator.flush(PATIENCE))
    assert_exactly(node, 3)


@pytest.mark.long
@pytest.mark.usefixtures("client")
def test_errors_wait_in_memory_while_the_spool_is_full(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(outbox, "MEMORY_RECORDS", 5)
    monkeypatch.setattr(spool, "FILE_BYTES", 20_000)
    report(0, 100)
    assert not aggregator.flush(PATIENCE)
    _, records = read_spool(spools(tmp_path)[0])
    assert 0 < len(records) < 50
    for _ in range(1_000):
        report(99, 100)
    assert not aggregator.flush(PATIENCE)
    with FakeNode(tmp_path / "ingest.sock") as node:
        assert aggregator.flush(PATIENCE)
        counted = {record["message"]: 0 for record in node.records}
        for record in node.records:
            counted[record["message"]] += record.get("count", 1)
    assert counted == {f"message {number}": 1 for number in range(99)} | {"message 99": 1_001}
    assert dropped() == {}


@pytest.mark.long
@pytest.mark.usefixtures("client")
def test_a_flush_tries_a_full_disk_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(outbox, "MEMORY_RECORDS", 5)
    monkeypatch.setattr(transport, "SPILL_RETRY_SECONDS", 3_600)
    in_the_way = tmp_path / "spool"
    shutil.rmtree(in_the_way, ignore_errors=True)
    in_the_way.touch()
    report(0, 100)
    assert not aggregator.flush(PATIENCE)
    in_the_way.unlink()
    assert aggregator.flush(PATIENCE)
    assert len(read_spool(spools(tmp_path)[0])[1]) == 100


@pytest.mark.usefixtures("client")
def test_a_flush_writes_everything_to_disk_if_the_connection_ends_meanwhile(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(outbox, "MEMORY_RECORDS", 5)
    monkeypatch.setattr(transport, "ANSWER_SECONDS", 3_600)

    def end_patience(_: object) -> None:
        monkeypatch.setattr(transport, "ANSWER_SECONDS", 0)

    monkeypatch.setattr(transport.Transport, "retry_now", end_patience)  # a flush calls it first
    with socket.create_server(str(tmp_path / "silent.sock"), family=socket.AF_UNIX) as silent:
        silent.settimeout(PATIENCE)
        install(tmp_path, socket=silent.getsockname())
        report(0, 1)
        with silent.accept()[0]:
            report(1, 100)
            assert aggregator.flush(PATIENCE)
    assert len(read_spool(spools(tmp_path)[0])[1]) == 100


@pytest.mark.long
def test_a_program_that_ends_with_a_full_spool_loses_nothing(tmp_path: Path) -> None:
    """A program that fails once a minute fills its spool within a day."""
    done = run(tmp_path, """
        import aggregator
        from aggregator.client import outbox, spool, worker
        outbox.MEMORY_RECORDS, spool.FILE_BYTES, worker.END_SECONDS = 5, 20_000, 100
        aggregator.install()
        for number in range(100):
            aggregator.report("failed", fingerprint=[str(number)])
        print(aggregator.flush(60))
    """)  # fmt: skip
    assert done.stdout == "False\n"
    assert len(read_spool(spools(tmp_path)[0])[1]) == 100


@pytest.mark.long
def test_a_failing_program_leaves_its_errors_on_disk(tmp_path: Path) -> None:
    code = """
        import aggregator
        aggregator.install()
        1 / 0
    """
    assert run(tmp_path, code, patient=False).returncode == 1
    with FakeNode(tmp_path / "ingest.sock") as node:
        node.manners.hang = True
        assert run(tmp_path, code, patient=False).returncode == 1
    records = [read_spool(path)[1] for path in spools(tmp_path)]
    assert [[record["type"] for record in one] for one in records] == [["ZeroDivisionError"]] * 2


@pytest.mark.long
def test_a_program_that_ends_after_many_errors_loses_none(tmp_path: Path) -> None:
    done = run(tmp_path, """
        import time, aggregator
        from aggregator.client import worker
        from aggregator.client.build import Builder
        worker.END_SECONDS = 100
        build = Builder.record
        def slowly(self, capture):  # as on a busy machine
            time.sleep(0.01)
            return build(self, capture)
        Builder.record = slowly
        aggregator.install(log_lines=0)
        for number in range(200):
            aggregator.report("failed", fingerprint=[str(number)])
    """, patient=False)  # fmt: skip
    assert done.stderr == ""
    assert len(read_spool(spools(tmp_path)[0])[1]) == 200


@pytest.mark.long
def test_ending_program_without_a_spool_waits_for_a_slow_node(tmp_path: Path, node: FakeNode) -> None:
    run(tmp_path, """
        import aggregator
        from aggregator.client import client, sender
        client.WAIT_SECONDS, sender.LAST_SECONDS = 0, 100  # so every node is too slow for the first wait
        aggregator.install(spool="/proc/none")
        aggregator.report("the end")
    """, patient=False)  # fmt: skip
    assert [record["message"] for record in node.records] == ["the end"]


def test_client_tries_again_while_the_queue_of_new_connections_is_full(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = str(tmp_path / "ingest.sock")
    with socket.socket(socket.AF_UNIX) as listener, socket.socket(socket.AF_UNIX) as other:
        listener.bind(path)
        listener.listen(0)
        other.connect(path)

        def make_room(_: float) -> None:
            listener.accept()[0].close()

        clock = SimpleNamespace(monotonic=lambda: 0.0, sleep=make_room)
        monkeypatch.setattr(connection, "time", clock)
        connected = connection.connect([path], connection.JsonLines())
        assert connected
        connected.close()


def test_files_of_other_users_take_no_room_in_the_spool(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with (tmp_path / "huge").open("wb") as file:
        file.truncate(spool.DIRECTORY_BYTES)
    with pytest.raises(OSError, match="full"):
        Spool(str(tmp_path), bytes(16), b"hello", 1)
    monkeypatch.setattr(os, "geteuid", lambda: os.getuid() + 1)
    Spool(str(tmp_path), bytes(16), b"hello", 1).close()


def test_hard_link_takes_no_room_in_the_spool(tmp_path: Path) -> None:
    with (tmp_path / "huge").open("wb") as file:
        file.truncate(spool.DIRECTORY_BYTES)
    (tmp_path / "spool").mkdir()
    (tmp_path / "spool" / "link").hardlink_to(tmp_path / "huge")
    Spool(str(tmp_path / "spool"), bytes(16), b"hello", 1).close()


@pytest.mark.usefixtures("client")
def test_errors_go_to_disk_if_the_sender_fails(
    tmp_path: Path, node: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delattr(transport.Transport, "_on_answer")
    report(0, 1)
    until(lambda: "sender failed" in dropped())
    assert [record["message"] for record in read_spool(spools(tmp_path)[0])[1]] == ["message 0"]


@pytest.mark.long
def test_spool_can_be_disabled(tmp_path: Path) -> None:
    run(tmp_path, "import aggregator; aggregator.install(on_absent='drop'); 1 / 0", patient=False)
    assert not (tmp_path / "spool").exists()


@pytest.mark.long
def test_a_file_in_place_of_the_socket_is_not_used(tmp_path: Path) -> None:
    (tmp_path / "ingest.sock").write_text("a file")
    run(tmp_path, "import aggregator; aggregator.install(); 1 / 0", patient=False)
    assert (tmp_path / "ingest.sock").read_text() == "a file"
    assert len(spools(tmp_path)) == 1


@pytest.mark.usefixtures("client")
def test_a_link_in_the_spool_directory_is_not_followed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "spool").mkdir(exist_ok=True)
    (tmp_path / "victim").write_text("precious")
    monkeypatch.setattr("os.urandom", bytes)  # of this many zeros
    (tmp_path / "spool" / f".{'00' * 16}.new").symlink_to(tmp_path / "victim")
    report(0, 1)
    aggregator.flush(1)
    assert (tmp_path / "victim").read_text() == "precious"


@pytest.mark.long
def test_a_program_that_closes_all_descriptors_keeps_its_files_clean(
    tmp_path: Path, node: FakeNode
) -> None:
    programs.run(tmp_path, f"""
        import os, aggregator
        aggregator.install()
        aggregator.report("message 0")
        aggregator.flush(60)
        os.closerange(3, 64)
        files = [open(f"{tmp_path}/file{{number}}", "w") for number in range(8)]
        aggregator.report("message 1")
        aggregator.flush(60)
        for file in files: file.close()
    """)  # fmt: skip
    assert_exactly(node, 2)
    assert [(tmp_path / f"file{number}").read_bytes() for number in range(8)] == [b""] * 8


@pytest.mark.long
@pytest.mark.usefixtures("client")
def test_a_storm_becomes_few_records(node: FakeNode) -> None:
    for _ in range(5_000):
        aggregator.report("the same")
    assert aggregator.flush(PATIENCE)
    assert sum(record.get("count", 1) for record in node.records) == 5_000
    assert len(node.records) < 5_000


@pytest.mark.long
@pytest.mark.usefixtures("client")
def test_a_storm_while_the_node_is_away_needs_little_disk_space(tmp_path: Path) -> None:
    for number in range(3_000):
        aggregator.report("the same")
        if number % 100 == 0:
            time.sleep(0.01)  # many rounds of the sender, none of them a storm by itself
    assert aggregator.flush(PATIENCE)
    # the records from before the client noticed the outage, and a few more
    assert len(read_spool(spools(tmp_path)[0])[1]) < 200
    with FakeNode(tmp_path / "ingest.sock") as node:
        assert aggregator.flush(PATIENCE)
        assert sum(record.get("count", 1) for record in node.records) == 3_000


@pytest.mark.long
@pytest.mark.usefixtures("client")
def test_errors_of_many_threads_are_all_counted(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(transport, "IDLE_SECONDS", 0.001)

    def work(name: int) -> None:
        for number in range(50):
            aggregator.report(f"thread {name} number {number}", fingerprint=[str(name), str(number)])
            if number % 10 == 0:
                time.sleep(0.002)

    threads = [threading.Thread(target=work, args=(name,)) for name in range(6)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert aggregator.flush(PATIENCE)
    messages = [record["message"] for record in node.records for _ in range(record.get("count", 1))]
    assert sorted(messages) == sorted(
        f"thread {name} number {number}" for name in range(6) for number in range(50)
    )


@pytest.mark.parametrize(
    ("blocks", "files", "has_room"), [(500, 500, True), (5, 500, False), (500, 5, False)]
)
def test_shared_spool_does_not_fill_the_disk(
    tmp_path: Path, blocks: int, files: int, has_room: bool
) -> None:
    disk = Mock(f_frsize=4096, f_blocks=1_000, f_bavail=blocks, f_files=1_000, f_favail=files)
    outcome = nullcontext() if has_room else pytest.raises(OSError, match="nearly full")
    with (
        patch("os.scandir", side_effect=PermissionError),
        patch("os.statvfs", return_value=disk),
        outcome,
    ):
        Spool(str(tmp_path), bytes(16), b"hello", 1).close()
