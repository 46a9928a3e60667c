"""Fuzzes the ingest socket and the spool, up to the resulting pages and samples."""

from pathlib import Path
from typing import Any, cast

import msgspec

from aggregator.base.steps import finish
from aggregator.counts.page import Origin, read_body
from aggregator.counts.writer import PageWriter
from aggregator.records.record import BadRecord, decode, encode
from aggregator.records.sample import redact_in_steps
from aggregator.records.sentry import read_event
from aggregator.records.stamp import add_stamp, read_stamp
from aggregator.signature import sign
from node.clock import Slice
from node.config.schema import Client
from node.ingest import messages
from node.ingest.batcher import Batch, Batcher
from node.ingest.envelope import BadRequest
from node.ingest.record_stream import RecordStream
from node.ingest.sentry import decode_map
from node.ingest.sessions import Session
from tests.fuzz.laws import short
from tests.hostile import BAD, ODD, SESSION
from tests.integration.kit import NOW, WINDOW, FakeClock
from tests.sender import error, frame, numbered

EVENTS = tuple(
    path.read_bytes().splitlines()[2]
    for path in sorted((Path(__file__).parents[1] / "unit/data/sentry").iterdir())
)
ORIGIN = Origin("alice", "r" * 16)
LIMIT = 2**63  # the largest number of SQLite
SEEDS = (
    *(bad.data[:5000] for bad in BAD),
    *ODD,
    b"".join(map(frame, [{"hello": 1, "session": SESSION}, *numbered([error(1), error(2, count=5)])])),
    frame(
        error(
            1,
            service="web",
            release="1",
            time=NOW,
            logs=["a"],
            context={"a": [1, {"b": None}]},
            want=True,
        )
    ),
    frame(
        {
            "message": "m",
            "messages": ["b"],
            "fingerprint": ["a"],
            "exceptions": [{"type": "A"}, {"type": "B"}],
        }
    ),
)


class Nobody:
    origin = ORIGIN


def conversation(data: bytes) -> None:
    """The first byte selects how the rest is split into pieces."""
    _converse(data[1:], pieces=1 + (data[0] if data else 0) * 7, only_writer=False)


def spool(data: bytes) -> None:
    """A spool file that is read at once."""
    _converse(data, pieces=len(data) + 1, only_writer=True)


def event(data: bytes) -> None:
    """An event of a Sentry SDK."""
    try:
        record = read_event(decode_map(data), "web", b"salt")
    except (BadRequest, BadRecord) as error:
        short(str(error))
        return
    assert record.check().cut() == record
    record = decode(msgspec.json.encode(record), json=True)
    sign(record)
    redacted = finish(redact_in_steps(record, {"uid": 1}))
    assert decode(encode(redacted)) == redacted


def _converse(data: bytes, pieces: int, *, only_writer: bool) -> None:
    nobody = cast("Any", Nobody())
    batcher = Batcher(nobody, nobody, FakeClock(), Client())
    batcher.batch.room = LIMIT  # nothing commits the records
    stream = RecordStream(batcher, {"uid": 1}, only_writer=only_writer)
    for start in range(0, len(data), pieces):
        _feed(stream, data[start : start + pieces])
    stream.finish()
    _feed(stream, b"")
    _check_answers(stream, batcher.batch)
    _check_counts(batcher.batch)
    while batcher.sampler.waiting:
        for sample in batcher.sampler.redact():
            assert (
                add_stamp(encode(decode(sample.record)), read_stamp(sample.record, sample.day))
                == sample.record
            )


def _feed(stream: RecordStream, data: bytes) -> None:
    while stream.reading and (data or stream.paused):
        buffer = bytearray(stream.rest + data)
        data = b""
        stream.feed(buffer, len(buffer), Slice())
        if stream.hello:
            session = Session(stream.hello, 1)
            session.next = session.settled = 1
            stream.resume(session)


def _check_answers(stream: RecordStream, batch: Batch) -> None:
    answers: list[dict[str, Any]] = [stream.over] if stream.over else []
    for reply in batch.replies.values():
        answers += [{"seq": seq, "reason": reason} for seq, reason in reply.refused]
        answers += [{"reason": each} for each in reply.single if isinstance(each, str)]
        answers += [{"signature": error.template.signature, "seq": seq} for seq, error in reply.wanted]
    for answer in answers:
        messages.encode(answer, json=stream.json is True)
        for text in (answer.get("reason"), answer.get("error")):
            if text is not None:
                short(text)
                assert not text.startswith("naming failed"), text


def _check_counts(batch: Batch) -> None:
    assert all(0 < following < LIMIT for following in batch.sessions.values())
    occurrences = [error.seen() for error in batch.errors]
    assert all(seen.count > 0 for seen in occurrences)
    for page, tallies in PageWriter(ORIGIN, WINDOW).write(occurrences, NOW, lambda _: False):
        assert read_body(page.body) == tallies
