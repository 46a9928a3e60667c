"""The fast path for repeats gives the same result as the ordinary path."""

import random
import re
from collections import Counter
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from aggregator.base import limits
from node.config.schema import Client
from node.ingest import known_errors, repeats
from node.ingest.batcher import Batch, Batcher
from node.ingest.record_stream import RecordStream
from node.ingest.sessions import Session
from tests.fuzz.ingest import Nobody
from tests.integration.kit import NOW, FakeClock
from tests.sender import error, frame, numbered

ENDLESS = SimpleNamespace(is_over=lambda: False, take=next)
FIELDS = {
    "time": [None, NOW + 9.0, NOW - 500, 5, -1.0, float("nan"), float("inf"), "2020-01-01", "soon"],
    "count": [0, -1, 7, limits.COUNT, limits.COUNT + 1, "many"],
    "user": ["a", "b", "u" * (limits.USER_CHARS + 1)],
    "service": ["web"],
    "release": ["2"],
    "environment": ["staging"],
    "severity": ["critical", "bad"],
    "fingerprint": [["a"]],
    "handled": [True],
    "ended": [True],
    "want": [True],
    "dropped": [2],
    "unless_since": [NOW - 50.0],
    "seq": [1],
    "logs": [["a line"] * 900],
    "exceptions": [
        [{"type": "A"}],
        [{"type": "B"}],
        [{"type": "A", "frames": [{"variables": {"a": "1"}}]}],
    ],
}


def storm(seed):
    draw, seq, data = random.Random(seed), 1, b""
    for _ in range(1_500):
        record = {**error(draw.randrange(3)), "time": NOW - 100 * draw.random(), "seq": seq}
        if draw.random() < 0.2:
            name = draw.choice(list(FIELDS))
            record[name] = draw.choice(FIELDS[name])
        seq += record["seq"] == seq
        data += frame(record)
    return data


@pytest.fixture
def make_batcher(monkeypatch):
    monkeypatch.setattr("secrets.SystemRandom", lambda: random.Random(1))
    return lambda: Batcher(Nobody(), Nobody(), FakeClock(), Client())


def batches_of(batcher, data, user=1, room=512):
    """What the node would commit and answer, if `data` arrived in pieces."""
    stream, found = RecordStream(batcher, {"uid": user}), []
    stream.resume(Session(b"s" * 16, user, 1, 1))
    while stream.reading and (data or stream.paused):
        buffer, data = bytearray(stream.rest + data[:9_001]), data[9_001:]
        batch = batcher.batch = Batch(batcher.batch.number + 1)
        batch.room = room
        stream.feed(buffer, len(buffer), ENDLESS)
        buffer[:] = bytes(len(buffer))  # the receiver uses its buffer again
        found.append(
            SimpleNamespace(
                seen=[replace(each.seen(), samples=()) for each in batch.errors],
                reservoirs=[(each.reservoir.passed, each.reservoir.due) for each in batch.errors],
                replies=[(each.ack, each.refused, len(each.wanted)) for each in batch.replies.values()],
                position=(batch.records, *batch.sessions.values(), stream.over),
            )
        )
    return found


@pytest.mark.long
@pytest.mark.parametrize("seed", range(4))
def test_both_paths_count_sample_refuse_and_answer_alike(make_batcher, monkeypatch, seed):
    data = storm(seed) + frame({**error(1), "seq": 9_999})
    fast = make_batcher()
    result = batches_of(fast, data)
    monkeypatch.setattr(repeats, "ROOM", 0)
    ordinary = make_batcher()
    assert result == batches_of(ordinary, data)
    assert (fast.losses.found, fast.counters) == (ordinary.losses.found, ordinary.counters)
    assert fast.repeats.heads_of(1)
    assert not ordinary.repeats.heads_of(1)


@pytest.mark.long
def test_a_storm_with_values_is_counted_sampled_and_refused_as_if_each_record_were_signed(
    make_batcher, monkeypatch
):
    draw = random.Random(1)
    data = re.sub(rb"step \d failed", lambda _: b"step %08d" % draw.randrange(900), storm(1))

    def run():
        batcher, counts, samples = make_batcher(), Counter(), []
        choose = batcher.sampler.choose
        batcher.sampler.choose = lambda *arguments: samples.append(arguments[3]) or choose(*arguments)
        batches = batches_of(batcher, data)
        seen = [each for batch in batches for each in batch.seen]
        for each in seen:
            counts[each.signature, each.service, each.severity, each.cause] += each.count
        refused = [each for batch in batches for reply in batch.replies for each in reply[1]]
        return len(seen), (counts, samples, refused, batcher.losses.found)

    few, result = run()
    monkeypatch.setattr(known_errors, "shape_of", lambda *_: None)
    many, expected = run()
    assert result == expected
    assert few < many / 2


@pytest.mark.long
@pytest.mark.parametrize("lines", [0, 100])
def test_a_storm_takes_the_fast_path_and_users_stay_apart(make_batcher, lines):
    batcher, calls = make_batcher(), []
    take = batcher.take
    batcher.take = lambda *arguments: calls.append(1) or take(*arguments)
    data = b"".join(map(frame, numbered([error(1, logs=["x" * 70] * lines)] * 500)))
    for user in (1, 2):
        seen = [each for batch in batches_of(batcher, data, user) for each in batch.seen]
        assert sum(each.count for each in seen if each.user == user) == 500
    assert len(calls) < 100


def test_the_fast_path_stops_when_the_batch_is_full(make_batcher):
    data = b"".join(map(frame, numbered([error(number % 10) for number in range(500)])))
    batches = batches_of(make_batcher(), data, room=4)
    assert max(len(batch.seen) for batch in batches) == 4
    assert sum(each.count for batch in batches for each in batch.seen) == 500


def test_heads_take_bounded_room_and_expire(make_batcher, monkeypatch):
    monkeypatch.setattr(repeats, "ROOM", 3 * repeats.ENTRY_BYTES)
    batcher = make_batcher()
    records = [{"message": f"number {number % 10}"} for number in range(50)]
    batches_of(batcher, b"".join(map(frame, numbered(records))))
    assert len(batcher.repeats.heads_of(1)) == 3
    batcher.repeats.expire(NOW + repeats.KEPT + 1)
    assert not batcher.repeats.heads_of(1)


def test_a_repeat_from_a_sender_that_drops_repeats_keeps_its_mark(make_batcher):
    data = b"".join(frame({**error(1), "seq": seq, "at_least": seq > 6}) for seq in range(1, 11))
    (batch,) = batches_of(make_batcher(), data)
    assert [(each.count, each.at_least) for each in batch.seen] == [(6, False), (4, True)]
