"""A failure that is logged and then wrapped counts once, also in a log and from a Sentry SDK."""

import traceback

import pytest
from sentry_sdk.utils import event_from_exception

from aggregator.base.limits import SEVERITIES
from aggregator.output.stream import LogReader
from tests.integration.kit import WINDOW
from tests.integration.sdk_port import sdk_port


def fail(depth, log):
    try:
        if depth:
            fail(depth - 1, log)
        raise OSError("the scale is off")
    except Exception as error:
        log(error)
        raise LookupError("no weight") from error


def play(describe):
    """Two failures that are logged on each level, and one that is logged only at the end."""
    logged = []
    for log in [lambda error: logged.append(describe(error))] * 2 + [id]:
        try:
            fail(1, log)
        except LookupError as error:
            logged.append(describe(error))
    return logged


def test_log_reader_finds_each_failure_once():
    texts = play(lambda error: "ERROR:root:failed\n" + "".join(traceback.format_exception(error)))
    reader = LogReader()
    found = reader.feed("".join(texts).splitlines()) + reader.flush()
    assert [each.trace.raised.type for each in found] == ["OSError", "OSError", "LookupError"]


def make_event(error, mechanism=None):
    event = event_from_exception(error, mechanism=mechanism)[0]
    for exception in event["exception"]["values"]:
        for frame in exception["stacktrace"]["frames"]:
            frame.pop("vars", None)
    return {**event, "platform": "python"}


@pytest.mark.long
async def test_events_count_each_failure_once_even_if_they_are_sent_twice(tmp_path):
    async with sdk_port(tmp_path) as (node, http, key):
        for number, event in enumerate(play(make_event), 1):
            for _ in range(2):
                body = {**event, "event_id": f"{number:032x}"}
                assert (await http.post(f"/api/1/store/?sentry_key={key}", json=body)).is_success
        assert sorted(node.counts().values()) == [1, 2]


@pytest.mark.long
@pytest.mark.parametrize("pause", [0, WINDOW])
async def test_wrapper_that_ends_the_program_makes_its_logged_cause_a_crash(tmp_path, pause):
    def log(error, kind="logging"):
        events.append(make_event(error, {"type": kind, "handled": kind == "logging"}))

    events = []
    with pytest.raises(LookupError) as caught:
        fail(0, log)
    log(caught.value, "excepthook")
    async with sdk_port(tmp_path) as (node, http, key):
        for event in events:
            assert (await http.post(f"/api/1/store/?sentry_key={key}", json=event)).is_success
            await node.ingest.batcher.drain()
            node.clock.time += pause
        ledger = node.counting.ledger
        brief = ledger.brief(ledger.signatures())
    # The page of a past window does not change any more.
    assert (brief.count, brief.ended, SEVERITIES[brief.severity]) == (
        (1, False, "low") if pause else (1, True, "high")
    )
