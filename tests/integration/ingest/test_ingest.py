"""The ingest socket of docs/internals/protocols.md: exact counts with a session, and clear reasons for refusals."""

import contextlib
import dataclasses
import os
import re
import socket
import stat
from pathlib import Path
from typing import cast

import msgspec
import pytest
import trio
import trio.lowlevel

from aggregator.base import limits
from aggregator.base.steps import finish
from aggregator.counts.affected import estimate
from aggregator.counts.tally import OTHER
from aggregator.records.record import ErrorRecord, decode
from node.api import client as api_client
from node.api.queries import Queries
from node.ingest import batcher, known_errors, receiver
from node.ingest.batcher import SERVICES, Losses
from node.ingest.known_errors import KnownError, KnownErrors
from node.ingest.messages import decode as decode_sent
from node.ingest.messages import decode_json
from node.ingest.sessions import Sessions
from node.ingest.sockets import SocketError, bind, bind_control
from node.store import Operation, StoreError, Trouble, open_store
from node.store.store import find_sessions, newest_samples
from tests.integration.kit import NOW, FakeClock, ingesting, places_in, title
from tests.integration.view import some_view
from tests.sender import error, frame, numbered

SESSION = b"s" * 16
CODECS = {True: (msgspec.json.encode, decode_json), False: (msgspec.msgpack.encode, decode_sent)}


async def test_records_of_a_session_are_counted_and_acknowledged_together(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        assert await talker.hello() == {
            "hello": 1,
            "node": "alice",
            "next": 1,
            "client": {"log_lines": 100, "stack_trace": True},
        }
        await talker.send(*numbered([error(1), error(2, count=5), error(1)]))
        assert await talker.answer() == {"ack": 3}
        assert node.counts() == {title(1): 2, title(2): 5}
        assert await node.store.read(lambda db: find_sessions(db, [SESSION])) == {SESSION: 4}


async def test_records_that_are_sent_again_are_acknowledged_and_not_counted_again(
    tmp_path: Path,
) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.hello()
        await talker.send(*numbered([error(1)] * 3))
        assert await talker.answer() == {"ack": 3}
        again = await node.talk()
        assert (await again.hello())["next"] == 4
        await again.send(*numbered([error(1)] * 5))
        assert await again.answer() == {"ack": 5}
        assert node.counts() == {title(1): 5}


async def test_record_before_a_repeated_number_is_stored_and_acknowledged(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker, (first, second) = await node.talk(), numbered([error(1)] * 2)
        await talker.hello()
        await talker.send(first)
        assert await talker.answer() == {"ack": 1}
        await talker.send(second, first)
        assert await talker.answer() == {"ack": 2}
        assert await node.store.read(lambda db: find_sessions(db, [SESSION])) == {SESSION: 3}


async def test_late_commit_of_a_forgotten_session_keeps_its_successor(tmp_path: Path) -> None:
    """A client repeats old records and reconnects before their commit."""
    async with open_store(tmp_path / "state.db") as store:
        sessions = Sessions(store)
        [old] = await sessions.open([(SESSION, 7)])
        sessions.leave(old)
        [new] = await sessions.open([(SESSION, 7)])
        sessions.settle(old, old.next)
        assert await sessions.open([(SESSION, 7)]) == [new]


async def test_session_continues_after_a_restart_of_the_node(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.hello()
        await talker.send(*numbered([error(1)] * 3))
        await talker.answer()
    async with ingesting(tmp_path) as node:
        assert node.counts() == {title(1): 3}
        talker = await node.talk()
        assert (await talker.hello())["next"] == 4
        await talker.send(*numbered([error(1)] * 2, first=3))
        assert await talker.answer() == {"ack": 4}
        assert node.counts() == {title(1): 4}


async def test_first_batch_of_a_session_counts_once_after_a_lost_acknowledgement(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.hello()
        await talker.send(*numbered([error(1)] * 3))
        # the record is on disk, but the answer is never read
        await node.until(lambda: node.counts() == {title(1): 3})
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        assert (await talker.hello())["next"] == 4
        await talker.send(*numbered([error(1)] * 3))
        assert await talker.answer() == {"ack": 3}
        assert node.counts() == {title(1): 3}


@pytest.mark.long
@pytest.mark.parametrize("first", [2, 100])
async def test_a_gap_is_refused_and_ends_the_connection(tmp_path: Path, first: int) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.hello()
        await talker.send(*numbered([error(1)], first=first))
        assert await talker.answer() == {"error": "gap", "next": 1}
        assert await talker.ended()
        assert node.counts() == {}


@pytest.mark.long
async def test_records_before_a_gap_are_acknowledged_before_the_error(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.hello()
        await talker.send({"seq": 1, **error(1)}, {"seq": 3, **error(1)})
        assert await talker.answer() == {"ack": 1}
        assert await talker.answer() == {"error": "gap", "next": 2}


async def test_refused_records_are_settled_with_their_reason_and_the_rest_is_counted(
    tmp_path: Path,
) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.hello()
        bad = [error(1, count=0), {"message": 5}, {"type": "no message"}, {"message": "x" * 9000}]
        await talker.send(
            *numbered([error(1), *bad, error(1)]), {"seq": 7, **error(1, count=limits.COUNT + 1)}
        )
        answer = await talker.answer()
        assert answer["ack"] == 7
        assert [each["seq"] for each in answer["refused"]] == [2, 3, 4, 5, 7]
        assert answer["refused"][0]["reason"] == "count is 0: expected 1 to 1000000"
        assert node.counts() == {title(1): 2}
        assert sum(node.refused().values()) == 5


@pytest.mark.long
async def test_dropped_errors_of_a_program_are_counted_once(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.hello()
        records = numbered(
            [error(1, dropped=14), error(1), error(1, count=0, dropped=3), error(1, dropped=-5)]
        )
        await talker.send(*records, *records)
        assert (await talker.answer())["ack"] == 4
        assert node.counted("dropped") == 17
        assert node.counts() == {title(1): 3}


async def test_lost_errors_are_counted_by_program(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.hello()
        bad = [error(1, count=0, service="shop"), {"message": 5, "service": "mail"}, {"message": ""}]
        await talker.send(*numbered([error(1, dropped=14, service="shop"), *bad]))
        assert (await talker.answer())["ack"] == 4
        found = {key: loss.count for key, loss in node.ingest.losses.items()}
    assert found == {
        ("shop", "dropped"): 14,
        ("shop", "count"): 1,
        ("mail", "malformed"): 1,
        ("", "message"): 1,
    }


def test_many_names_of_programs_are_counted_together() -> None:
    losses = Losses()
    for number in range(100):
        losses.add(f"program {number}", "count", 1, 0.0)
    losses.add("", "count", 1, 0.0)
    assert len(losses.found) == SERVICES + 2
    assert losses.found[OTHER, "count"].count == 100 - SERVICES


def test_a_program_with_a_name_that_is_too_long_is_counted_without_it() -> None:
    losses = Losses()
    losses.add("key=a;" * limits.NAME_CHARS, "service", 1, 0.0)
    assert set(losses.found) == {(OTHER, "service")}


async def test_an_unreadable_frame_uses_up_the_next_number(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.hello()
        await talker.send({"seq": 1, **error(1)})
        await talker.stream.send_all(b"\x00\x00\x00\x03\xc1\xc1\xc1" + frame({"seq": 3, **error(1)}))
        answers = [await talker.answer()]
        while answers[-1]["ack"] < 3:
            answers.append(await talker.answer())
        (refused,) = [each for answer in answers for each in answer.get("refused", [])]
        assert refused["seq"] == 2
        assert node.counts() == {title(1): 2}


@pytest.mark.long
async def test_frames_can_arrive_in_any_pieces(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        data = b"".join(
            map(frame, [{"hello": 1, "session": SESSION}, *numbered([error(n) for n in range(3)])])
        )
        for start in range(0, len(data), 7):
            await talker.stream.send_all(data[start : start + 7])
            await trio.lowlevel.checkpoint()
        assert (await talker.answer())["next"] == 1
        while (await talker.answer())["ack"] < 3:
            pass
        assert node.counts() == {title(n): 1 for n in range(3)}


async def test_a_client_can_ask_for_signature_and_issue(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.hello()
        await talker.send(*numbered([error(1), error(1, want=True)]))
        (known,) = (await talker.answer())["known"]
        assert known["seq"] == 2
        assert known["signature"] in node.counting.ledger
        assert known["issue"] == f"issue of {known['signature'][:6]}"


@pytest.mark.long
@pytest.mark.parametrize(
    ("version", "joiner", "is_confirmed"),
    [(2, "/", True), (1, " ", True), (1, "/", False), (3, " ", False), ("round", " ", False)],
)
async def test_the_node_confirms_a_shape_only_if_the_sender_finds_the_same_values(
    tmp_path: Path, version: object, joiner: str, is_confirmed: bool
) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.hello()
        record = {"message": f"[Errno 5] cannot save order{joiner}123", "want": True, "shape": version}
        await talker.send(*numbered([record]))
        (known,) = (await talker.answer())["known"]
        assert known.get("shape") == ({"free": [1], "reserved": []} if is_confirmed else None)


@pytest.mark.long
async def test_a_shell_can_report_with_one_line_of_json(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.stream.send_all(b'{"message":"disk full"}\n')
        answer = await talker.line()
        assert (answer["ack"], answer["signature"][:3]) == (1, "s1-")
        await talker.stream.send_all(b'{"message":"disk full"}')  # without a newline, as printf sends it
        await talker.stream.send_eof()
        assert (await talker.line())["ack"] == 1
        assert await talker.ended()
        assert node.counts() == {"Error: disk full": 2}


@pytest.mark.long
async def test_all_lines_of_a_client_that_reads_no_answers_are_counted(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        # more than a batch has room for
        await talker.stream.send_all(b'{"message": "disk full"}\n' * 3_000)
        await talker.stream.aclose()
        await node.until(lambda: node.counted("acknowledged") == 3_000)
        assert node.counts() == {"Error: disk full": 3_000}


@pytest.mark.long
async def test_records_without_a_session_are_answered_one_by_one_in_order(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.stream.send_all(b'{"message":"a"}\n{"message":""}\n\nnonsense\n{"message":"b"}\n')
        answers = [await talker.line() for _ in range(4)]
        assert [answer["ack"] for answer in answers] == [1, 0, 0, 1]
        assert answers[1]["refused"] == [{"reason": "message is empty: give a message or a type"}]
        assert node.counts() == {"Error: a": 1, "Error: b": 1}


@pytest.mark.long
async def test_sessions_work_with_json_lines(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.stream.send_all(b'{"hello":1,"session":"%s"}\n' % SESSION.hex().encode())
        assert (await talker.line())["next"] == 1
        await talker.stream.send_all(b'{"seq":1,"message":"a"}\n{"seq":2,"message":"a"}\n')
        while (await talker.line())["ack"] < 2:
            pass
        assert node.counts() == {"Error: a": 2}


@pytest.mark.long
@pytest.mark.parametrize("hello", [{"hello": 1, "session": b"short"}, {"hello": 2, "session": SESSION}])
async def test_a_bad_hello_is_answered_with_the_expected_values(
    tmp_path: Path, hello: dict[str, object]
) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.send(hello)
        assert re.search(
            "expected 16 bytes|this node supports only version 1", (await talker.answer())["error"]
        )
        assert await talker.ended()


@pytest.mark.long
async def test_a_frame_that_is_too_long_ends_the_connection_before_it_is_read(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.stream.send_all((limits.FRAME_BYTES + 1).to_bytes(4, "big"))
        assert "expected 1 to 262144" in (await talker.answer())["error"]
        assert await talker.ended()
        lines = await node.talk()
        await lines.stream.send_all(b'{"message": "' + b"x" * limits.FRAME_BYTES)
        assert "expected 1 to 262144" in (await lines.line())["error"]


@pytest.mark.long
async def test_largest_frame_is_accepted(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        record = error(1, logs=["x" * 1000] * 250)
        record["logs"].append("x" * (limits.FRAME_BYTES - len(frame(record)) - 1))
        await talker.send(record)
        assert (await talker.answer())["ack"] == 1


async def test_a_context_with_too_many_levels_is_cut_and_the_error_counts(tmp_path: Path) -> None:
    deep: object = 1
    for _ in range(100):
        deep = {"a": deep}
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        # the first record is decoded completely, a repeat is not
        await talker.send(*[error(1, context={"deep": deep})] * 2)
        answers = [await talker.answer() for _ in range(2)]
        assert [answer["ack"] for answer in answers] == [1, 1]
        assert node.counts() == {title(1): 2}
        kept = await node.store.read(lambda db: newest_samples(db, answers[0]["signature"]))
        assert {depth_of(msgspec.msgpack.decode(data)) for _, data in kept} == {limits.DEPTH}


def depth_of(value: object) -> int:
    """Nested levels of maps and lists."""
    if not isinstance(value, dict | list):
        return 0
    children = (
        cast("dict[str, object]", value).values()
        if isinstance(value, dict)
        else cast("list[object]", value)
    )
    return 1 + max(map(depth_of, children), default=0)


@pytest.mark.long
@pytest.mark.parametrize("pieces", [1, 2, 3, 5])
async def test_a_line_that_is_too_long_ends_the_connection_however_it_was_sent(
    tmp_path: Path, pieces: int
) -> None:
    line = b'{"message": "' + b"x" * limits.FRAME_BYTES + b'"}\n'
    step = len(line) // pieces + 1
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.stream.send_all(b'{"message": "before"}\n')
        assert (await talker.line())["ack"] == 1
        for start in range(0, len(line), step):
            with contextlib.suppress(trio.BrokenResourceError):  # the node need not wait for the end
                await talker.stream.send_all(line[start : start + step])
        assert "expected 1 to 262144" in (await talker.line())["error"]
        assert await talker.ended()
        assert node.counted("ended") == 1


async def test_longest_line_is_accepted(tmp_path: Path) -> None:
    line = b'{"message": "x", "more": "' + b"x" * (limits.FRAME_BYTES - 28) + b'"}'
    assert len(line) == limits.FRAME_BYTES
    async with ingesting(tmp_path) as node:
        for end in (b"\n", b""):
            talker = await node.talk()
            await talker.stream.send_all(line + end)
            await talker.stream.send_eof()
            assert (await talker.line())["ack"] == 1


async def test_numbers_larger_than_messagepack_holds_are_shown_as_text_or_refused(
    tmp_path: Path,
) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        large = "1" + "0" * 30
        for each in ('"context":{"id":%s}', '"exceptions":[{"type":"A","parent":%s}]'):
            await talker.stream.send_all(('{"message":"large",' + each % large + "}\n").encode())
        frames = '{"message":"large","exceptions":[{"type":"A","frames":[{"line":%s}]}]}\n'
        await talker.stream.send_all((frames % large).encode())
        answers = [await talker.line() for _ in range(3)]
        assert [answer["ack"] for answer in answers] == [1, 0, 0]
        ((_, data),) = await node.store.read(lambda db: newest_samples(db, answers[0]["signature"]))
        assert decode(data).context["id"] == large


async def test_secrets_are_removed_from_service_and_release(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        secret = "ghp_" + "a1B2" * 9
        await talker.send(error(1, service="https://bot:tr0ub4dor@git.example/shop", release=secret))
        await talker.answer()
        (total,) = [
            finish(node.counting.ledger.total([each])) for each in node.counting.ledger.signatures()
        ]
        assert total
        assert (dict(total.services), dict(total.releases)) == (
            {"https://bot:[redacted]@git.example/shop": 1},
            {"[redacted]": 1},
        )


async def test_environments_and_affected_users_are_counted(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        for number, place in enumerate(("production", "staging", "production")):
            talker = await node.talk()
            await talker.hello(bytes([number]) * 16)
            people = ("ann", "bob", "bob") if number else ("ann", "eve", "")
            await talker.send(*numbered([error(1, environment=place, user=user) for user in people]))
            assert (await talker.answer())["ack"] == 3
        (total,) = [
            finish(node.counting.ledger.total([each])) for each in node.counting.ledger.signatures()
        ]
        assert total
        assert total.environments == {"production": 6, "staging": 3}
        assert estimate(total.affected) == 3
        talker = await node.talk()
        await talker.hello()
        await talker.send({"seq": 1, **error(1, environment="staging", user="x" * 65)})
        (refused,) = (await talker.answer())["refused"]
        assert refused["reason"] == "user has 65 characters: at most 64"


@pytest.mark.parametrize("json", [True, False])
def test_repeat_with_other_local_variables_is_known(json: bool) -> None:
    known, (encode, read) = KnownErrors(), CODECS[json]
    found: list[KnownError] = []
    for record in (error(1), error(1), error(2)):
        for frame_ in record["exceptions"][0]["frames"]:
            frame_["variables"] = {"order": str(len(found))}
        data = encode(record)
        found.append(known.find(read(data), memoryview(data), json, user=7))
    assert found[0] is found[1]
    assert found[1] is not found[2]


async def test_a_record_whose_signature_fails_is_refused_and_others_count(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fails(record: ErrorRecord, service: str) -> None:
        raise ZeroDivisionError(record)

    async with ingesting(tmp_path) as node:
        with monkeypatch.context() as broken:
            broken.setattr(known_errors, "read_statement", fails)
            talker = await node.talk()
            await talker.send(error(1))
            assert "ZeroDivisionError" in (await talker.answer())["refused"][0]["reason"]
        await talker.send(error(1))
        assert (await talker.answer())["ack"] == 1


async def test_connections_beyond_the_limit_are_asked_to_retry(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "CONNECTIONS", 2)
    async with ingesting(tmp_path) as node:
        first, second = await node.talk(), await node.talk()
        await first.hello()
        await second.hello(b"t" * 16)
        third = await node.talk()
        assert await third.answer() == {"error": "busy", "retry": True}
        assert await third.ended()
        await first.send(*numbered([error(1)]))
        assert await first.answer() == {"ack": 1}


async def test_nothing_is_acknowledged_while_the_store_fails_and_resending_counts_once(
    tmp_path: Path,
) -> None:
    def run(statement: str) -> list[Operation]:
        return [lambda db: db.execute(statement)]

    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.hello()
        await talker.send(*numbered([error(1)]))
        assert await talker.answer() == {"ack": 1}
        await node.store.commit(
            run("CREATE TRIGGER no BEFORE UPDATE ON sessions BEGIN SELECT RAISE(ABORT, 'no'); END")
        )
        await talker.send(*numbered([error(1)] * 5, first=2))
        assert await talker.answer() == {"error": "storage", "retry": True}
        assert await talker.ended()
        assert node.counts() == {title(1): 1}
        await node.store.commit(run("DROP TRIGGER no"))
        again = await node.talk()
        assert (await again.hello())["next"] == 2
        await again.send(*numbered([error(1)] * 5, first=2))
        assert await again.answer() == {"ack": 6}
        assert node.counts() == {title(1): 6}


async def test_status_shows_how_many_records_were_acknowledged(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        queries = Queries(dataclasses.replace(some_view(tmp_path).services, ingest=node.ingest))
        talker = await node.talk()
        await talker.send(error(1), error(2), {"message": "x", "count": 0})
        for _ in range(3):
            await talker.answer()
        node.gate.trouble = StoreError(Trouble.FULL, tmp_path)
        await talker.send(error(3))
        await talker.answer()
        status = await queries.status()
    assert (status.received, status.acknowledged, status.refused) == (3, 2, {"count": 1})


async def test_times_in_the_future_or_long_ago_are_corrected(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        for time in (NOW - 100, NOW + 5000, 5.0, "2023-11-14T22:00:00Z", "nonsense"):
            await talker.send(error(1, time=time))
            await talker.answer()
        total = finish(node.counting.ledger.total(node.counting.ledger.signatures()))
        assert total is not None
        assert (total.first, total.last) == (NOW - 30 * 86_400, NOW)


async def test_two_samples_a_day_are_kept_without_secrets_and_with_their_sender(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        secret = "ghp_" + "A" * 36
        record = error(1, logs=[f"token={secret}"], context={"password": "hunter2hunter2"})
        await talker.send(*[record] * 50)
        answer = [await talker.answer() for _ in range(50)][-1]
        await node.ingest.batcher.drain()
        kept = await node.store.read(lambda db: newest_samples(db, answer["signature"]))
        total = finish(node.counting.ledger.total([answer["signature"]]))
        assert total is not None
        assert {each for each, _ in kept} >= set(total.samples)
        assert len(kept) == 2
        for _, data in kept:
            assert b"sender" in data
            assert secret.encode() not in data
            assert b"hunter2" not in data
    assert not any(secret.encode() in path.read_bytes() for path in (tmp_path / "state").iterdir())


async def test_settings_of_the_machine_leave_out_stack_trace_and_log_lines(tmp_path: Path) -> None:
    async with ingesting(tmp_path, client__include_stack_trace=False, client__max_log_lines=1) as node:
        talker = await node.talk()
        await talker.send(error(1, logs=["first", "last"]))
        answer = await talker.answer()
        await node.ingest.batcher.drain()
        ((_, sample),) = await node.store.read(lambda db: newest_samples(db, answer["signature"]))
        record = decode(sample)
        assert ([exception.frames for exception in record.exceptions], record.logs) == ([[]], ["last"])


@pytest.mark.long
async def test_samples_of_a_burst_are_kept_after_the_counting(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.hello()
        await talker.send(*numbered([error(n) for n in range(40)]))
        while (await talker.answer())["ack"] < 40:
            pass

        await node.ingest.batcher.drain()
    async with open_store(tmp_path / "state") as store:
        kept = await store.read(
            lambda db: db.execute("SELECT count(DISTINCT signature) FROM samples").fetchone()
        )
        assert kept == (40,)


async def test_datagrams_are_counted_without_an_answer(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
            sender.connect(str(node.places.datagram))
            sender.send(b'{"message":"a"}')
            sender.send(frame(error(1))[4:])
            sender.send(b"nonsense")
        await node.until(lambda: node.refused() == {"malformed": 1} and sum(node.counts().values()) == 2)
        assert node.counts() == {"Error: a": 1, title(1): 1}


async def test_only_owner_and_group_may_use_the_sockets(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        for path in (node.places.ingest, node.places.datagram):
            mode = path.stat().st_mode
            assert stat.S_ISSOCK(mode)
            assert stat.S_IMODE(mode) == 0o660
    assert not node.places.ingest.exists()
    assert not node.places.datagram.exists()


def test_a_socket_that_a_dead_node_left_is_replaced(tmp_path: Path) -> None:
    path = tmp_path / "ingest.sock"
    with socket.socket(socket.AF_UNIX) as left:
        left.bind(str(path))
    bound = bind(path, socket.SOCK_STREAM, 0o600)
    with socket.socket(socket.AF_UNIX) as probe:
        probe.connect(str(path))
    bound.close()


@pytest.mark.parametrize("left", ["nothing", "socket", "link", "broken link"])
def test_control_socket_is_a_link_out_of_the_directory_that_containers_mount(
    tmp_path: Path, left: str
) -> None:
    paths = dataclasses.replace(places_in(tmp_path / "run"), directory=tmp_path / ("long" * 40))
    paths.directory.mkdir()
    if left != "nothing":
        killed = (
            bind(paths.control, socket.SOCK_STREAM, 0o600) if left == "socket" else bind_control(paths)
        )
        killed.socket.close()
        os.close(cast("int", killed.lock))
    if left == "broken link":
        paths.control.resolve().unlink()
        with pytest.raises(api_client.Unreachable, match="run this command outside the container"):
            api_client.connect(paths.control)
    with contextlib.closing(bind_control(paths)), socket.socket(socket.AF_UNIX) as client:
        with pytest.raises(SocketError, match="another node is listening there"):
            bind_control(paths)
        client.connect(str(paths.control))
        assert paths.control.readlink().parent == paths.directory
        assert stat.S_IMODE(paths.control.stat().st_mode) == 0o600
    assert not paths.control.is_symlink()
    assert not any(paths.directory.iterdir())


def test_control_socket_in_a_directory_of_its_own_is_no_link(tmp_path: Path) -> None:
    paths = dataclasses.replace(
        places_in(tmp_path / "run"), directory=tmp_path, control=tmp_path / "own/c.sock"
    )
    with contextlib.closing(bind_control(paths)):
        assert stat.S_ISSOCK(paths.control.lstat().st_mode)


def test_a_socket_of_a_running_node_is_not_replaced(tmp_path: Path) -> None:
    path = tmp_path / "ingest.sock"
    bound = bind(path, socket.SOCK_STREAM, 0o600)
    with pytest.raises(SocketError, match="another node is listening there"):
        bind(path, socket.SOCK_STREAM, 0o600)
    bound.close()


def test_a_file_that_is_not_a_socket_is_not_replaced(tmp_path: Path) -> None:
    path = tmp_path / "ingest.sock"
    path.write_text("precious")
    with pytest.raises(SocketError, match="not a socket"):
        bind(path, socket.SOCK_STREAM, 0o600)
    assert path.read_text() == "precious"
    with pytest.raises(SocketError, match="too long"):
        bind(tmp_path / ("x" * 100), socket.SOCK_STREAM, 0o600)
    with pytest.raises(SocketError, match="no group"):
        bind(tmp_path / "other.sock", socket.SOCK_STREAM, 0o600, "no-such-group-here")


async def test_stopping_node_acknowledges_records_and_informs_all_clients(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker, other = await node.talk(), await node.talk()
        await talker.hello()
        await other.hello(b"t" * 16)
        await talker.send(*numbered([error(1)] * 10))
        await node.until(lambda: node.counted("records") == 10)
        node.talkers = []  # they outlive the node
        node.scope.cancel()
    async with talker.stream, other.stream:
        answers = [await talker.answer(), await talker.answer()]
        assert answers == [{"ack": 10}, {"error": "stopping", "retry": True}]
        assert await other.answer() == {"error": "stopping", "retry": True}
        assert await other.ended()


async def test_a_stopping_node_waits_a_moment_for_the_record_of_a_shell(
    tmp_path: Path, mock_clock: trio.testing.MockClock
) -> None:
    mock_clock.rate = 1.0
    async with ingesting(tmp_path) as node:
        shell, quiet = await node.talk(), await node.talk()
        await node.until(lambda: node.counted("connections") == 2)
        mock_clock.rate = 0.0  # the grace period for them lasts as long as the test needs
        node.scope.cancel()
        with trio.CancelScope(shield=True):
            # so that the connection is ending when the line arrives
            await trio.testing.wait_all_tasks_blocked(0.01)
            await shell.stream.send_all(msgspec.json.encode(error(1)) + b"\n")
            await shell.stream.send_eof()
            assert (await shell.line())["ack"] == 1
            mock_clock.jump(receiver.LAST_WORDS)
            assert await quiet.answer() == {"error": "stopping", "retry": True}
            shell.stream.socket.close()
    assert node.counts() == {title(1): 1}


async def test_a_client_that_does_not_finish_a_frame_is_disconnected(
    tmp_path: Path, mock_clock: trio.testing.MockClock
) -> None:
    async with ingesting(tmp_path) as node:
        talker, quiet = await node.talk(), await node.talk()
        await quiet.hello()
        await talker.stream.send_all(frame({"seq": 1, **error(1)})[:20])
        await node.until(lambda: node.counted("connections") == 2)
        await trio.testing.wait_all_tasks_blocked(0.01)
        mock_clock.jump(receiver.PATIENCE + 2 * receiver.SWEEP)
        assert "nothing arrived" in (await talker.answer())["error"]
        assert await talker.ended()
        await quiet.send(*numbered([error(1)]))  # this client only waits between two complete records
        assert await quiet.answer() == {"ack": 1}


async def test_a_client_that_waits_for_an_overloaded_node_is_not_disconnected(
    tmp_path: Path, mock_clock: trio.testing.MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(batcher, "ROOM", 10)
    async with ingesting(tmp_path) as node:
        busy = [await node.talk() for _ in range(2)]
        shell, stalled = await node.talk(), await node.talk()
        for number, talker in enumerate(busy):
            await talker.hello(bytes([number]) * 16)
        await node.until(lambda: node.counted("connections") == 4)
        node.gate.shut()
        # The node reads nothing more while one batch is being written and the next one is full.
        for talker in busy:
            await talker.send(*numbered([error(n) for n in range(10)]))
            await trio.testing.wait_all_tasks_blocked(0.01)
        await shell.stream.send_all(msgspec.json.encode(error(11)) + b"\n")
        mock_clock.jump(receiver.PATIENCE + 2 * receiver.SWEEP)
        try:
            assert "nothing arrived" in (await stalled.answer())["error"]
        finally:
            node.gate.open.set()
        assert (await shell.line())["ack"] == 1
        assert node.counts()[title(11)] == 1


@pytest.mark.long
async def test_the_node_reads_no_more_from_a_client_that_does_not_read_its_answers(
    tmp_path: Path,
) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        records = [{"message": "m" * 200} for _ in range(4000)]
        async with trio.open_nursery() as nursery:
            nursery.start_soon(talker.send, *records)
            for _ in range(len(records)):
                assert (await talker.answer())["ack"] == 1
        assert sum(node.counts().values()) == 4000


@pytest.mark.long
async def test_nothing_is_read_while_the_growing_batch_is_full(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(batcher, "ROOM", 10)
    async with ingesting(tmp_path) as node:
        talkers = [await node.talk() for _ in range(4)]
        for number, talker in enumerate(talkers):
            await talker.hello(bytes([number]) * 16)
        node.gate.shut()
        # the first batch is being written, the second is full, and the others must wait
        for talker in talkers:
            await talker.send(*numbered([error(n) for n in range(10)]))
            await trio.testing.wait_all_tasks_blocked(0.01)
        assert node.counted("records") == 20
        node.gate.open.set()
        for talker in talkers:
            assert await talker.answer() == {"ack": 10}
        assert node.counts() == {title(n): 4 for n in range(10)}


async def test_if_a_batch_fails_the_growing_one_is_refused_too(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        talker, other = await node.talk(), await node.talk()
        await talker.hello()
        await other.hello(b"t" * 16)
        node.gate.shut()
        await talker.send(*numbered([error(1)] * 5))
        await trio.testing.wait_all_tasks_blocked(0.01)
        await talker.send(*numbered([error(1)] * 5, first=6))
        await other.send(*numbered([error(2)]))
        await trio.testing.wait_all_tasks_blocked(0.01)
        node.gate.trouble = StoreError(Trouble.FULL, tmp_path)
        node.gate.open.set()
        for each in (talker, other):
            assert await each.answer() == {"error": "storage", "retry": True}
            assert await each.ended()
        node.gate.trouble = None
        again = await node.talk()
        assert (await again.hello())["next"] == 1
        await again.send(*numbered([error(1)] * 10))
        assert await again.answer() == {"ack": 10}
        assert node.counts() == {title(1): 10}


async def test_a_session_that_reconnects_during_a_commit_counts_once(
    tmp_path: Path,
) -> None:
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.hello()
        node.gate.shut()
        await talker.send(*numbered([error(1)] * 5))
        await trio.testing.wait_all_tasks_blocked(0.01)
        talker.stream.socket.close()
        again = await node.talk()
        # nothing is on disk yet, so nothing may be acknowledged
        assert (await again.hello())["next"] == 1
        await again.send(*numbered([error(1)] * 7))
        await trio.testing.wait_all_tasks_blocked(0.01)
        node.gate.open.set()
        assert await again.answer() == {"ack": 7}
        assert node.counts() == {title(1): 7}


async def test_record_of_a_client_that_gave_up_on_a_suspended_node_counts_once(tmp_path: Path) -> None:
    async with ingesting(tmp_path) as node:
        with socket.socket(socket.AF_UNIX) as sender:
            sender.connect(str(node.places.ingest))
            sender.sendall(frame({"hello": 1, "session": SESSION}))
            await trio.lowlevel.wait_readable(sender)
            # From here on the node does not run, until the client has gone.
            sender.sendall(frame(*numbered([error(1)])))
        again = await node.talk()
        await again.hello()
        await again.send(*numbered([error(1)] * 2))
        assert await again.answer() == {"ack": 2}
        assert node.counts() == {title(1): 2}


@pytest.mark.long
async def test_forgotten_errors_are_signed_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(known_errors, "GENERATION", 4)
    async with ingesting(tmp_path) as node:
        talker = await node.talk()
        await talker.hello()
        await talker.send(*numbered([error(n % 20) for n in range(100)]))
        while (await talker.answer())["ack"] < 100:
            pass
        assert node.counts() == {title(n): 5 for n in range(20)}


async def test_a_record_belongs_to_the_window_in_which_it_was_received(tmp_path: Path) -> None:
    clock = FakeClock()
    async with ingesting(tmp_path, clock) as node:
        talker = await node.talk()
        for _ in range(2):
            await talker.send(error(1, time=NOW))
            await talker.answer()
            clock.time += 900
        (signature,) = node.counting.ledger.signatures()
        windows = [key.window for key, _ in node.counting.ledger.tallies(signature)]
        assert windows == [NOW // 900 * 900, NOW // 900 * 900 + 900]
