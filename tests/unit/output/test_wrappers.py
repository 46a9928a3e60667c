"""A log gives the same errors inside each wrapper."""

import json
import random
from collections import Counter
from datetime import UTC, datetime, timedelta
from functools import cache
from zoneinfo import ZoneInfo

import pytest

from aggregator.output import wrappers
from aggregator.output.failure import read_failure
from aggregator.output.lines import LINE_BYTES, LineSplitter
from aggregator.output.raised import flatten
from aggregator.output.stream import LogReader
from aggregator.output.wrappers import Line, Unwrapper, unwrap
from tests.names.fixture import load
from tests.unit.log_wrappers import NAMED, WRAPPERS

ZONES = (
    "UTC",
    "Europe/Berlin",
    "Asia/Kathmandu",
    "America/St_Johns",
    "Pacific/Guam",
    "America/Sao_Paulo",
)


def find_errors(lines):
    reader = LogReader()
    return Counter(
        (
            each.level,
            *(
                (raised.type, raised.message, *raised.frames)
                for raised, _, _ in flatten(each.trace.raised)
            ),
        )
        if each.trace
        else (each.level, each.message)
        for each in reader.feed(lines) + reader.flush()
    )


@cache
def list_logs():
    """Each log of the fixtures that has no wrapper, with its errors."""
    texts = [each.get("stdout", "") + each.get("stderr", "") for each in load("output") + load("trace")]
    logs = [LineSplitter().feed(text.rstrip("\n").encode(errors="replace") + b"\n") for text in texts]
    return [(log, find_errors(log)) for log in logs if [line.text for line in unwrap(log)] == log]


def wrap(wrapper, logs, chance):
    """The logs of several sources, interleaved. The clock passes the change to summer time, or New Year."""
    start = chance.choice(
        [datetime(2026, 3, 29, 0, 59, 58, tzinfo=UTC), datetime(2026, 12, 31, 23, 59, 58, tzinfo=UTC)]
    )
    zone = ZoneInfo(chance.choice(ZONES))
    turns = [who for who, log in enumerate(logs) for _ in log]
    chance.shuffle(turns)
    readers = [iter(log) for log in logs]
    times = ((start + timedelta(seconds=0.7 * step)).astimezone(zone) for step in range(len(turns)))
    return [
        line
        for who, at in zip(turns, times, strict=True)
        for line in wrapper(next(readers[who]), who, at)
    ]


# In CI, each wrapper gets its own eighth of the logs.
SHARES = [8, pytest.param(1, marks=pytest.mark.slow)]


@pytest.mark.long
@pytest.mark.parametrize("step", SHARES)
@pytest.mark.parametrize("name", WRAPPERS)
def test_a_log_gives_the_same_errors_in_each_wrapper_and_time_zone(name, step):
    chance = random.Random(name)
    assert sum(bool(errors) for _, errors in list_logs()) > 150
    for log, errors in list_logs()[chance.randrange(step) :: step]:
        lines = wrap(WRAPPERS[name], [log], chance)
        assert find_errors(lines) == errors, "\n".join(lines)


@pytest.mark.long
@pytest.mark.parametrize("step", SHARES)
@pytest.mark.parametrize("name", NAMED)
def test_interleaved_logs_give_the_errors_of_each_source(name, step):
    chance = random.Random(name)
    shuffled = chance.sample(list_logs(), len(list_logs()) // step)
    for start in range(0, len(shuffled), 3):
        logs, errors = zip(*shuffled[start : start + 3], strict=True)
        lines = wrap(NAMED[name], logs, chance)
        assert find_errors(lines) == sum(errors, Counter()), "\n".join(lines)


@pytest.mark.parametrize("name", [name for name in WRAPPERS if name not in ("jenkins", "a plain time")])
@pytest.mark.long
def test_a_command_has_the_same_reason_in_each_wrapper_that_is_more_than_a_time(name):
    def explain(lines):
        reason, trace, _ = read_failure(lines)
        return (trace.raised.type, trace.raised.message, trace.raised.frames) if trace else reason

    chance = random.Random(name)
    for log, _ in chance.sample(list_logs(), 20):
        assert explain(wrap(WRAPPERS[name], [log], chance)) == explain(log), log


def test_lines_that_only_resemble_a_wrapper_stay_whole():
    lines = [
        "ERROR    | mill - jam",
        "error | jam",
        "12 | let sack = 3;",
        "Mar  3 10:00:00 ERROR mill: jam",
        "2026-03-03T10:00:00+01:00 backup failed: no tape",
        "2026-03-03T10:00:00.123456Z ERROR mill::stone: jam",
        "health check: no answer",
        '[1] "no rye"',
        '{"log": {"level": "error"}, "stream": "stdout"}',
        '{"log": "mill", "source": "stone.go", "level": "error"}',
    ]
    assert unwrap(lines) == [Line("", line) for line in lines]


def test_the_further_lines_of_a_syslog_entry_keep_their_source():
    head = "Mar 03 10:00:00 vm mill[71]: "
    expected = [Line("vm mill[71] ", text) for text in ("jam", "\tat stone")]
    assert unwrap([head + "jam#012#011at stone"]) == expected
    assert unwrap([head + "jam", " " * len(head) + "\tat stone"]) == expected


def test_each_file_of_tail_is_a_source():
    lines = unwrap(["==> a.log <==", "one", "==> b.log <==", "two"])
    assert lines == [Line("a.log ", "one"), Line("b.log ", "two")]


def test_the_priority_of_syslog_counts_where_a_line_has_no_level():
    head = "<11>Mar  3 10:00:00 vm mill[71]: "
    assert find_errors([head + "jam#012again", head + "INFO ready"]) == {("error", "jam"): 1}


def test_cut_lines_without_an_end_are_bounded_and_not_lost():
    unwrapper, part = Unwrapper(), "2026-03-03T10:00:00Z stdout P " + "x" * 16_000
    assert not any(unwrapper.feed(part) for _ in range(9))
    ended = [line for n in range(wrappers.CUT_LINES) for line in unwrapper.feed(part, f"pod{n}")]
    assert ended == [Line("stdout ", "x" * LINE_BYTES)]
    assert len(unwrapper.close()) == wrappers.CUT_LINES


@pytest.mark.parametrize(
    "label",
    ["mill-0 main ", "[mill] ", "Mill_API  | ", "3f2a9c1b7d4e ", "gpu-a: ", "10:00:00 ecs/mill/3f "],
)
def test_a_loggers_line_is_read_behind_an_unknown_name(label):
    lines = [
        '{"level":"error","msg":"jam"}',
        "E0303 10:00:00.120000 1 a.go:3] jam",
        "2026-03-03 10:00:00 ERROR jam",
    ]
    assert find_errors([label + line for line in lines]) == {("error", "jam"): 3}
    assert not find_errors(
        [quote + lines[0] for quote in ("received body ", "answer: ", "[INFO] ", label + "INFO ")]
    )


@pytest.mark.long
@pytest.mark.parametrize("body", ["rye " * 50_000, "x" * 200_000, [{"sack": 1}] * 20_000], ids=range(3))
def test_a_very_long_line_of_json_is_cut_and_still_counts(body):
    fields, now = {"level": "error", "msg": "jam"}, datetime(2026, 3, 3, tzinfo=UTC)
    early, late = json.dumps(fields | {"body": body}), json.dumps({"body": body} | fields)
    data = "\n".join([early, late, early[:8_000], *WRAPPERS["docker"](late, 0, now), late]).encode()
    splitter = LineSplitter()
    lines = [
        line
        for start in range(0, len(data), 9_999)
        for line in splitter.feed(data[start : start + 9_999])
    ]
    assert find_errors(lines + splitter.close()) == {("error", "jam"): 5}
