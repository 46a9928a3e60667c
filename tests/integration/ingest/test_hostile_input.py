"""Bad input gets a short answer with a reason, is counted by reason, and affects no other client."""

import contextlib
import itertools
import re
import socket
import struct
import time
import tracemalloc
from collections import Counter
from collections.abc import Callable
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import msgspec
import pytest
import trio
import trio.testing

from aggregator.base import limits
from aggregator.base.steps import Slowly
from aggregator.grouping.patterns.statement import read_statement
from aggregator.records.record import BadRecord, ErrorRecord
from aggregator.signature import s1
from node import clock
from node.ingest import batcher, known_errors, messages, receiver, sockets
from node.ingest.defences.fair_queue import FairQueue
from node.ingest.known_errors import GENERATION, KnownErrors
from node.ingest.receiver import HELD_BYTES
from node.ingest.sockets import Peer, adopt, bind, peer_of
from node.store.store import newest_samples
from tests.hostile import ANSWER_BYTES, BAD, HELLO, ODD, SENT, SESSION, Bad, line, raw
from tests.integration.kit import PATIENCE, Running, Talker, ingesting, places_in
from tests.sender import Map, error, frame, numbered

WHOLE = frame({"seq": 1, **error(1)})
NOISY, QUIET = 1000, 2000  # user ids
LINGER = 30  # seconds


async def last_word(talker: Talker, bad: Bad) -> str:
    answer = await (talker.line() if bad.data[:1] == b"{" else talker.answer())
    while "hello" in answer:
        answer = await talker.line()
    return str(answer)


async def test_every_bad_message_gets_a_short_reason_and_is_counted(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        wrong: dict[str, str] = {}
        for bad in BAD:
            talker = await node.talk()
            await talker.stream.send_all(bad.data)
            received = await last_word(talker, bad)
            if not re.search(bad.reason, received) or len(received) > ANSWER_BYTES:
                wrong[bad.name] = received[:500]
            if bad.counted == SENT:
                assert await talker.ended()
        assert wrong == {}
        expected = Counter(bad.counted for bad in BAD)
        assert node.counted("ended") == expected.pop(SENT)
        assert node.refused() == expected
        assert node.counts() == {}


async def test_connection_continues_after_a_bad_record(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        for bad in BAD:
            if bad.counted != SENT and bad.data[:1] != b"{":
                await talker.stream.send_all(bad.data)
                assert (await talker.answer())["ack"] == 0
        await talker.send(error(1))
        assert (await talker.answer())["ack"] == 1


@pytest.mark.long
@pytest.mark.parametrize("data", [b"\x00\x00", WHOLE[:4], WHOLE[:-3], b'{"message":"half'])
async def test_an_unfinished_record_is_refused_and_counted(tmp_path: Path, data: bytes) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.stream.send_all(data)
        await talker.stream.send_eof()
        (refused,) = (await (talker.line() if data[:1] == b"{" else talker.answer()))["refused"]
        assert refused["reason"].startswith("not a record")
        assert await talker.ended()
        assert node.refused() == {"malformed": 1}


@pytest.mark.parametrize("form", [frame, line], ids=["frames", "lines"])
async def test_an_unfinished_record_of_a_session_can_be_sent_again(
    tmp_path: Path, form: Callable[[Map], bytes]
) -> None:
    first, second = (form({"seq": seq, **error(seq)}) for seq in (1, 2))
    hello = frame({"hello": 1, "session": SESSION}) if form is frame else line(HELLO)
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        answer = talker.line if form is line else talker.answer
        await talker.stream.send_all(hello + first + second[:-3])
        await talker.stream.send_eof()
        assert (await answer())["next"] == 1
        assert await answer() == {"ack": 1}
        assert await answer() == {"error": f"not a record: cut off after {len(second) - 3} bytes"}
        assert await talker.ended()
        assert node.refused() == {"malformed": 1}
        again = await node.talk()
        answer = again.line if form is line else again.answer
        await again.stream.send_all(hello + second)
        assert (await answer())["next"] == 2
        assert await answer() == {"ack": 2}
        assert sum(node.counts().values()) == 2


async def test_an_unfinished_record_is_counted_if_the_client_has_gone(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.send({"hello": 1, "session": SESSION})
        await trio.lowlevel.wait_readable(talker.stream.socket)
        await talker.stream.send_all(WHOLE[:-3])
        # the node's answer was never read, so the end of the connection is an error
        await talker.stream.aclose()
        await node.until(lambda: node.refused() == {"malformed": 1})


@pytest.mark.long
async def test_unusual_but_valid_records_are_counted(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        for data in ODD:
            talker = await node.talk()
            await talker.stream.send_all(data)
            assert (await (talker.line() if data[:1] == b"{" else talker.answer()))["ack"] == 1
        assert sum(node.counts().values()) == len(ODD)


async def test_bad_datagrams_are_counted_by_reason(tmp_path: Path) -> None:
    some = [bad for bad in BAD if bad.counted != SENT and len(bad.data) < 100_000]
    async with ingesting(tmp_path) as node:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
            sender.connect(str(node.places.datagram))
            for number, bad in enumerate(some, 1):
                sender.send(bad.data if bad.data[:1] == b"{" else bad.data[4:])
                await node.until(lambda number=number: sum(node.refused().values()) == number)
        assert node.refused() == Counter(bad.counted for bad in some)


async def test_a_spool_with_every_bad_record_in_it_keeps_the_good_ones(tmp_path: Path) -> None:
    bad = [each.data[4:] for each in BAD if each.counted != SENT and each.data[:1] != b"{"]
    path = tmp_path / "spool" / f"{SESSION.hex()}.spool"
    path.parent.mkdir()
    content = [numbered_body(body, seq) for seq, body in enumerate([*bad, frame(error(1))[4:]], 1)]
    path.write_bytes(b"".join([frame({"hello": 1, "session": SESSION}), *map(raw, content)]))
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await node.until(lambda: not path.exists())
        assert sum(node.counts().values()) == 1
        assert sum(node.refused().values()) == len(bad)


@pytest.mark.long
@pytest.mark.parametrize("number", [2**53, 2**63 - 1, 2**64 - 1, -1])
async def test_a_spool_with_an_impossible_number_is_removed(tmp_path: Path, number: int) -> None:
    path = tmp_path / "spool" / f"{SESSION.hex()}.spool"
    path.parent.mkdir()
    path.write_bytes(frame({"hello": 1, "session": SESSION}) + frame({"seq": number, **error(1)}))
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        await node.until(lambda: not path.exists())
        assert node.counted("failed_batches") == 0


def numbered_body(body: bytes, seq: int) -> bytes:
    """Add a number to `body` if it is a map."""
    try:
        return msgspec.msgpack.encode({"seq": seq, **msgspec.msgpack.decode(body)})
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError, TypeError:
        return body


async def crowding(node: Running, data: bytes, size: int, patience: float = PATIENCE) -> list[Talker]:
    """`size` connections that have each sent `data`, as far as the node reads it within `patience` seconds."""
    talkers = [await node.talk() for _ in range(size)]
    for talker in talkers:
        with trio.move_on_after(patience):
            await talker.stream.send_all(data)
    return talkers


def from_users(monkeypatch: pytest.MonkeyPatch, users: list[int]) -> None:
    """Assign the next connections to these users, and all later ones to the last user."""

    def peer(sock: socket.socket) -> Peer:
        return peer_of(sock)._replace(uid=users.pop(0) if len(users) > 1 else users[0])

    monkeypatch.setattr(receiver, "peer_of", peer)


async def test_incomplete_frames_of_a_user_use_bounded_memory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(receiver, "HELD_BYTES", 1_000_000)
    async with ingesting(tmp_path) as node:
        quiet = await node.talk()
        await quiet.hello()
        await crowding(node, b"\x00\x04\x00\x00" + b"x" * 200_000, 10)
        await node.until(lambda: node.counted("full") >= 6)
        await quiet.send(*numbered([error(1)]))
        assert await quiet.answer() == {"ack": 1}


@pytest.mark.long
async def test_incomplete_frames_of_one_user_affect_no_other(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(receiver, "HELD_BYTES", 1_000_000)
    from_users(monkeypatch, [QUIET, NOISY])
    large = frame(error(1, logs=["x" * 1000] * 240))
    async with ingesting(tmp_path) as node:
        quiet = await node.talk()
        await quiet.stream.send_all(large[:-10])
        await crowding(node, large[:-100_000], 10)
        await node.until(lambda: node.counted("full") >= 1)
        await quiet.stream.send_all(large[-10:])
        assert (await quiet.answer())["ack"] == 1


@pytest.mark.long
async def test_unread_answers_use_bounded_memory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(receiver, "HELD_BYTES", 300_000)
    async with ingesting(tmp_path) as node:
        await crowding(node, b'{"message":"x"}\n' * 12_000, 3, patience=1)
        await node.until(lambda: node.counted("full") >= 1)
        talker = await node.talk()
        await talker.send(error(1))
        assert (await talker.answer())["ack"] == 1


async def test_only_the_user_with_too_many_connections_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    from_users(monkeypatch, [NOISY, NOISY, NOISY, QUIET])
    monkeypatch.setattr(limits, "CONNECTIONS", 2)
    async with ingesting(tmp_path) as node:
        for number in range(2):
            await (await node.talk()).hello(bytes([number]) * 16)
        late = await node.talk()
        assert await late.answer() == {"error": "busy", "retry": True}
        assert await late.ended()
        assert (await (await node.talk()).hello())["next"] == 1
        assert node.counted("busy") == 1


@pytest.mark.long
async def test_user_is_answered_while_another_one_floods_the_node(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(clock, "SECONDS", 0.0)  # the smallest possible time slices
    monkeypatch.setattr(clock, "LEAST", 0.0)
    from_users(monkeypatch, [NOISY, QUIET])
    flood = b"".join(b'{"message":"%d"}\n' % number for number in range(5_000))
    async with ingesting(tmp_path) as node:
        noisy = await node.talk()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(noisy.stream.send_all, flood)
            await node.until(lambda: node.counted("records") > 0)
            quiet = await node.talk()
            await quiet.hello()
            for number in range(1, 4):
                await quiet.send({"seq": number, **error(number)})
                assert await quiet.answer() == {"ack": number}
            assert node.counted("records") < 5_000
            for _ in range(5_000):
                assert (await noisy.line())["ack"] == 1
        assert sum(node.counts().values()) == 5_003


async def all_answered_beside_a_flood(node: Running, errors: int, at_once: int) -> None:
    """The last of five connections reports new errors. The others repeat one error, `at_once` records at a time."""
    talkers = [await node.talk() for _ in range(5)]
    for number, talker in enumerate(talkers):
        await talker.hello(bytes([number]) * 16)
    noisy, busy = talkers[:-1], talkers[-1]

    async def never_stop(talker: Talker) -> None:
        for first in itertools.count(1, at_once):
            await talker.send(*({"seq": seq, **error(0)} for seq in range(first, first + at_once)))

    async def fetch(talker: Talker) -> None:
        while True:
            await talker.stream.receive_some(65536)

    async with trio.open_nursery() as nursery:
        for talker in noisy:
            nursery.start_soon(never_stop, talker)
            nursery.start_soon(fetch, talker)
        await node.until(lambda: node.counted("records") > 0)
        await busy.send(*numbered([error(number) for number in range(1, errors + 1)]))
        with trio.fail_after(PATIENCE):
            while (await busy.answer())["ack"] < errors:
                pass
        nursery.cancel_scope.cancel()


@pytest.mark.parametrize("users", [[1, 1, 2, 2, 3], [3, 3, 2, 2, 1]])
@pytest.mark.long
async def test_busy_users_take_turns(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, users: list[int]
) -> None:
    monkeypatch.setattr(clock, "SECONDS", 0.0)
    monkeypatch.setattr(clock, "LEAST", 0.0)
    from_users(monkeypatch, [*users])
    async with ingesting(tmp_path) as node:
        await all_answered_beside_a_flood(node, 500, at_once=1_000)


@pytest.mark.long
async def test_busy_user_gets_its_turn_beside_one_that_never_stops(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    from_users(monkeypatch, [*[NOISY] * 4, QUIET])
    async with ingesting(tmp_path) as node:
        signed: list[ErrorRecord] = []

        def sign(record: ErrorRecord, service: str) -> Slowly[object]:
            signed.append(record)
            return read_statement(record, service)

        class ThreeErrors:
            """A slice of time that ends after three new errors."""

            def __init__(self) -> None:
                self._end = len(signed) + 3

            def is_over(self) -> bool:
                return len(signed) >= self._end

        monkeypatch.setattr(known_errors, "read_statement", sign)
        monkeypatch.setattr(receiver, "Slice", ThreeErrors)
        await all_answered_beside_a_flood(node, 200, at_once=1)


@pytest.mark.long
async def test_a_large_sample_is_redacted_in_slices(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(clock, "SECONDS", 0.0)
    monkeypatch.setattr(clock, "LEAST", 0.0)
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.send(error(1, logs=["token=hunter2hunter2"] * 60))
        signature = (await talker.answer())["signature"]
        passes = 0
        while node.ingest.batcher.sampler.waiting:
            passes += 1
            await trio.lowlevel.checkpoint()
        assert passes > 100  # other tasks ran between the lines
        await node.ingest.batcher.drain()
        ((_, data),) = await node.store.read(lambda db: newest_samples(db, signature))
        assert b"hunter2" not in data


@pytest.mark.long
@pytest.mark.parametrize("way", ["session", "last line", "closed early", "datagram", "spool"])
async def test_a_record_with_long_messages_is_signed_in_slices_and_counts_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, way: str
) -> None:
    record = {
        "message": way,
        "messages": [f"{way} {cause} " * 100 for cause in "abcd"],
        "exceptions": [{"type": "E"}, *[{"type": "E", "link": "cause", "parent": n} for n in range(4)]],
        "dropped": 3,
    }
    session = frame({"hello": 1, "session": SESSION}) + frame({"seq": 1, **record})
    rounds = []  # Each entry names the task that read a message, and how often that task had yielded before.

    def read_message(record: ErrorRecord, index: int) -> str:
        task = trio.lowlevel.current_task()
        rounds.append((task, task._schedule_points))
        return record.message_of(index)

    monkeypatch.setattr(clock, "SECONDS", 0.0)
    monkeypatch.setattr(clock, "LEAST", 0.0)
    monkeypatch.setattr(s1, "template_of", read_message)
    (tmp_path / "spool").mkdir()
    async with ingesting(tmp_path, ingest__spool_interval=0.01) as node:
        talker = await node.talk()
        if way == "session":
            await talker.stream.send_all(session)
        elif way == "last line":
            await talker.stream.send_all(line(record).strip())
            await talker.stream.send_eof()
            assert (await talker.line())["ack"] == 1
        elif way == "closed early":  # with an unread answer, so the end of the connection is an error
            await talker.stream.send_all(b"{}\n" + line(record).strip())
            await trio.lowlevel.wait_readable(talker.stream.socket)
            await talker.stream.aclose()
        elif way == "datagram":
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
                sender.sendto(line(record), str(node.places.datagram))
        else:
            (tmp_path / "new").write_bytes(session)
            (tmp_path / "new").rename(tmp_path / "spool" / f"{SESSION.hex()}.spool")
        await node.until(lambda: node.counts() == {f"E: {way}": 1})
        assert node.ingest.batcher.losses.found["", "dropped"].count == 3
    assert len(rounds) == len(set(rounds)) == 5


async def test_other_tasks_get_as_much_time_after_a_long_step(
    monkeypatch: pytest.MonkeyPatch, autojump_clock: object
) -> None:
    monkeypatch.setattr(clock, "LEAST", 0.0)
    computed = [0.0]  # seconds of each step
    passed = partial(sum, computed)
    monkeypatch.setattr(clock, "time", SimpleNamespace(perf_counter=passed, thread_time=passed))

    def steps() -> Slowly[None]:
        for seconds in (0.25, 0.5, 0.004):
            computed.append(seconds)
            yield

    began = trio.current_time()
    await clock.run_in_slices(steps())
    assert trio.current_time() - began == pytest.approx(0.75 + clock.PAUSE)


@pytest.mark.long
def test_memory_for_a_known_error_does_not_grow_with_its_texts() -> None:
    def remembered(size: int) -> int:
        repeats = KnownErrors()
        tracemalloc.start()
        for number in range(100):
            text = chr(0x1F600 + number) * size
            body = msgspec.msgpack.encode(
                {
                    "message": str(number),
                    "type": text,
                    "service": text,
                    "release": text,
                    "fingerprint": [text] * 8,
                }
            )
            repeats.find(messages.decode(body), memoryview(body), json=False, user=0)
        used = tracemalloc.get_traced_memory()[0]
        tracemalloc.stop()  # tracing slows down all following tests
        return used

    remembered(250)  # fills caches of a fixed size
    assert remembered(250) < remembered(1) + 100 * 2_000


@pytest.mark.long
def test_the_count_of_a_known_error_is_always_checked() -> None:
    repeats = KnownErrors()

    def find(message: str, count: int = 1) -> None:
        body = msgspec.json.encode({"message": message, "count": count})
        repeats.find(messages.decode_json(body), memoryview(body), json=True, user=0)

    find("first")
    for number in range(GENERATION):
        find(str(number))
    for count in (0, -(10**12), 10**30):  # the last one cannot be written to a page
        with pytest.raises(BadRecord, match="count"):
            find("first", count)


@pytest.mark.long
async def test_a_quiet_connection_is_answered_beside_one_that_never_stops(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        noisy, quiet = await node.talk(), await node.talk()
        flood = b'{"message":"again and again"}\n' * 2000
        async with trio.open_nursery() as nursery:

            async def fetch() -> None:
                while True:
                    await noisy.stream.receive_some(65536)

            async def never_stop() -> None:
                while True:
                    await noisy.stream.send_all(flood)

            nursery.start_soon(fetch)
            nursery.start_soon(never_stop)
            await quiet.hello()
            for number in range(1, 6):
                await quiet.send({"seq": number, **error(1)})
                assert await quiet.answer() == {"ack": number}
            nursery.cancel_scope.cancel()


@pytest.mark.parametrize("passed", [False, True], ids=["own", "passed"])
@pytest.mark.parametrize("kind", [socket.SOCK_STREAM, socket.SOCK_DGRAM])
def test_passed_descriptors_cannot_block_the_node(
    tmp_path: Path, kind: socket.SocketKind, passed: bool
) -> None:
    path = tmp_path / "socket"
    if passed:
        theirs = socket.socket(socket.AF_UNIX, kind)
        theirs.bind(str(path))
        if kind == socket.SOCK_STREAM:
            theirs.listen()
        bound = adopt(theirs, path)
    else:
        bound = bind(path, kind, 0o600)
    with contextlib.closing(bound), socket.socket(socket.AF_UNIX, kind) as client:
        try:
            bound.socket.getsockopt(socket.SOL_SOCKET, 83)
        except OSError:
            pytest.skip("Linux before 6.16 cannot refuse them")
        client.connect(str(path))
        with pytest.raises(PermissionError):
            socket.send_fds(client, [b"x"], [client.fileno()])
        assert client.send(b"x") == 1


async def test_clients_that_connect_before_the_node_starts_cannot_pass_descriptors_later(
    tmp_path: Path,
) -> None:
    path = places_in(tmp_path).ingest
    with socket.socket(socket.AF_UNIX) as client, socket.socket(socket.AF_UNIX) as theirs:
        theirs.bind(str(path))
        theirs.listen()
        client.connect(str(path))
        async with ingesting(tmp_path, passed={"ingest": adopt(theirs, path)}) as node:
            client.send(b'{"message":"early"}\n')
            await node.until(lambda: node.counts() == {"Error: early": 1})
            try:
                client.getsockopt(socket.SOL_SOCKET, 83)
            except OSError:
                pytest.skip("Linux before 6.16 cannot refuse them")
            with pytest.raises(PermissionError):
                socket.send_fds(client, [b"x"], [client.fileno()])


async def test_a_passed_socket_that_lingers_does_not_block_the_node(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sockets, "_SO_PASSRIGHTS", -1)  # as before Linux 6.16
    monkeypatch.setattr(limits, "CONNECTIONS", 1)
    began = time.monotonic()
    async with ingesting(tmp_path) as node:
        with contextlib.ExitStack() as stack:
            for number, place in enumerate(
                [node.places.ingest, node.places.ingest, node.places.datagram]
            ):
                kind = socket.SOCK_DGRAM if place == node.places.datagram else socket.SOCK_STREAM
                client = stack.enter_context(socket.socket(socket.AF_UNIX, kind))
                client.connect(str(place))
                with lingering_socket(stack) as passed:
                    socket.send_fds(client, [b'{"message":"with a socket"}\n'], [passed.fileno()])
                if number == 1:  # the node closes the socket without reading it
                    await node.until(lambda: node.counted("busy") == 1)
            await node.until(lambda: node.counts() == {"Error: with a socket": 2})
    assert time.monotonic() - began < LINGER


def lingering_socket(stack: contextlib.ExitStack) -> socket.socket:
    """Closing its last descriptor takes `LINGER` seconds."""
    server = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
    client = socket.create_connection(server.getsockname())
    client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, LINGER))
    client.setblocking(False)
    with contextlib.suppress(BlockingIOError):
        while True:
            client.send(bytes(65536))
    return client


def test_held_bytes_stay_below_the_memory_limit() -> None:
    assert HELD_BYTES * 3 <= 48 * 1024 * 1024


def test_users_take_turns_whatever_the_number_of_their_connections() -> None:
    turns: FairQueue[str] = FairQueue()
    for number in range(3):
        turns.add(NOISY, f"noisy {number}")
    turns.add(QUIET, "quiet")
    taken = [turns.take() for _ in range(4)]
    assert taken == ["noisy 0", "quiet", "noisy 1", "noisy 2"]
    assert not turns


async def test_user_who_fills_every_batch_does_not_starve_a_postponed_user(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(batcher, "ROOM", 8)
    monkeypatch.setattr(clock, "LEAST", 0)
    from_users(monkeypatch, [QUIET, NOISY])
    async with ingesting(tmp_path) as node:
        quiet, noisy = await node.talk(), await node.talk()
        monkeypatch.setattr(clock, "SECONDS", 0)  # so the first record uses up a slice
        await quiet.send(error(1))
        await quiet.answer()
        monkeypatch.setattr(clock, "SECONDS", PATIENCE)
        await noisy.send(*[{"message": "m"}] * 600)
        await quiet.send(error(1))
        await quiet.answer()
        assert node.counted("records") < 300


@pytest.mark.long
async def test_quiet_user_is_answered_before_the_next_slow_record_of_another_user(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    waiting: list[int] = []  # users who were waiting for an answer when a slow record began

    def sign_slowly(record: ErrorRecord, service: str) -> Slowly[object]:
        if record.type == "Slow":
            waiting.extend(client.user for client in node.ingest.batcher.batch.replies)
            end = time.thread_time() + clock.LEAST
            while time.thread_time() < end:
                pass
        return read_statement(record, service)

    monkeypatch.setattr(clock, "LEAST", 0.03)  # only a slow record uses up a slice
    monkeypatch.setattr(known_errors, "read_statement", sign_slowly)
    from_users(monkeypatch, [QUIET, NOISY])
    async with ingesting(tmp_path) as node:
        quiet, noisy = await node.talk(), await node.talk()
        await quiet.send(error(1))  # the first one compiles expressions
        await quiet.answer()
        await node.until(lambda: not node.ingest.batcher.load.is_heavy(QUIET))
        await noisy.send(*[{"type": "Slow", "message": str(number)} for number in range(20)])
        await noisy.answer()
        for _ in range(10):
            await quiet.send(error(1))
            await quiet.answer()
        await node.until(lambda: node.counted("records") == 31)
    assert QUIET not in waiting


async def test_descriptor_that_another_user_left_in_the_queue_is_not_served_twice(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    class StaleQueue(FairQueue[int]):
        def add(self, user: int, entry: int, *, first: bool = False) -> None:
            super().add(user, entry, first=first)
            if user == QUIET:
                super().add(NOISY, entry)

    monkeypatch.setattr(receiver, "FairQueue", StaleQueue)
    from_users(monkeypatch, [QUIET])
    async with ingesting(tmp_path) as node:
        quiet = await node.talk()
        await quiet.hello()
        await quiet.send(*numbered([error(1)]))
        assert await quiet.answer() == {"ack": 1}


def test_only_a_long_step_starts_a_break(monkeypatch: pytest.MonkeyPatch) -> None:
    computed = [0.0]  # seconds of each step
    passed = partial(sum, computed)
    monkeypatch.setattr(clock, "time", SimpleNamespace(monotonic=passed, thread_time=passed))
    load = clock.Load()
    for step, expected in ((0.004, 0.0), (0.5, 0.25), (0.004, 0.246)):
        with load.step():
            computed.append(step)
        assert load.break_left == pytest.approx(expected)


async def test_a_pause_follows_each_step_while_requests_arrive(
    monkeypatch: pytest.MonkeyPatch, autojump_clock: trio.testing.MockClock
) -> None:
    """It is no break, because steps that go on during breaks would then keep heavy users waiting for ever."""
    computed = [0.0]
    passed = partial(sum, computed)
    monkeypatch.setattr(clock, "time", SimpleNamespace(monotonic=passed, thread_time=passed))
    load = clock.Load()
    load.on_request()
    for idle, expected in ((0.0, 0.004), (clock.NEXT_REQUEST, 0.0)):
        computed.append(idle)
        with load.step():
            computed.append(0.004)
        start = trio.current_time()
        await load.pause_for_requests()
        assert (trio.current_time() - start, load.break_left) == (pytest.approx(expected), 0)


@pytest.mark.parametrize(("timeout", "sleeps"), [(0.0, 3), (1.0, 0)])
def test_a_loop_that_never_waits_sleeps_for_threads(
    monkeypatch: pytest.MonkeyPatch, timeout: float, sleeps: int
) -> None:
    fake, instrument = Mock(), clock.YieldToThreads()
    monkeypatch.setattr(clock, "time", fake)
    for number in range(9):
        fake.monotonic.return_value = number * 0.6 * clock.PAUSE
        instrument.before_io_wait(timeout)
    assert fake.sleep.call_count == sleeps


def test_user_is_heavy_while_they_take_more_than_their_share(monkeypatch: pytest.MonkeyPatch) -> None:
    now = 0.0
    monkeypatch.setattr(clock, "time", SimpleNamespace(monotonic=lambda: now))
    load = clock.Load()
    for _ in range(1_000):
        now += 0.01
        load.add(QUIET, 0.0004)
        load.add(NOISY, 0.002)
    assert (load.is_heavy(QUIET), load.is_heavy(NOISY)) == (False, True)
    now += clock.LONGEST_DEBT
    assert not load.is_heavy(NOISY)


def test_postponed_users_go_last_and_keep_their_order() -> None:
    turns: FairQueue[int] = FairQueue()
    for user in (3, 1, 2):
        turns.add(user, user)
    turns.postpone(lambda user: user != 2)
    assert [turns.take() for _ in range(3)] == [2, 3, 1]
