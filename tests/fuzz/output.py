"""Fuzzes the reader of what commands print."""

from collections import Counter
from datetime import UTC, datetime
from pathlib import Path

from aggregator.base import limits
from aggregator.ci.logs.analyze import Analyzer
from aggregator.output.entries import remove_data
from aggregator.output.failure import read_failure, read_mixed
from aggregator.output.lines import LineSplitter
from aggregator.output.stream import LogReader
from aggregator.output.traces import shorten
from aggregator.output.wrappers import Unwrapper
from aggregator.records.record import ErrorRecord, decode, encode
from aggregator.reporters.ending import describe
from tests.unit.log_wrappers import WRAPPERS

DATA = Path(__file__).parents[1] / "unit/data"


def split(*pieces: bytes) -> list[str]:
    splitter = LineSplitter()
    return [line for piece in pieces for line in splitter.feed(piece)] + splitter.close()


def output(data: bytes) -> None:
    """Any output gives a record that the node takes, and no finding comes twice."""
    lines = split(data)
    assert split(data[:1], data[1 : len(data) // 2 + 1], data[len(data) // 2 + 1 :]) == lines
    for failure in (read_failure(lines), read_failure([], lines), read_mixed(lines)):
        kind, message = describe("job", 1, failure.logs, reason=failure.reason)
        trace = "\n".join(shorten(failure.trace.lines if failure.trace else lines))
        assert len(trace) <= limits.STACK_TRACE_CHARS
        decode(
            encode(ErrorRecord(message=message[: limits.MESSAGE_CHARS], type=kind, stack_trace=trace))
        )
    reader = LogReader()
    found = reader.feed(lines) + reader.flush()
    assert all(1 <= each.number <= each.last <= len(lines) for each in found)
    # A wrapper may hold several lines in one.
    unwrapper = Unwrapper()
    sizes = Counter({number: len(unwrapper.feed(line)) for number, line in enumerate(lines, 1)})
    sizes[len(lines)] += len(unwrapper.close())
    assert Counter(each.number for each in found) <= sizes
    for each in found:
        assert 0 <= each.own <= len(each.logs)
        "".join([each.message, *remove_data(each.logs)]).encode()
    analyzer = Analyzer()
    analyzer.feed(data)
    analyzer.finish()


TRACES = (DATA / "tracebacks.txt").read_bytes().split(b"\n#### ")[1::2]
LOG = (
    "2026-03-03 10:00:00.120 CET [71] mill@grain ERROR:  jam",
    "2026-03-03 10:00:00.120 CET [71] mill@grain STATEMENT:  select 1",
    "[2026-03-03 10:00:00 +0100] [7] [CRITICAL] WORKER TIMEOUT (pid:12)",
    '{"level":"error","exception":[{"exc_type":"E","frames":[{"filename":"a","lineno":1,"name":"f"}]}]}',
    "Out of memory: Killed process 4 (mill)",
    "fail: Mill[0]",
    "      jam",
    "10:00:00 DEBUG dust",
    "mill.JamException: stuck",
    "\tat mill.Stone.turn(Stone.java:3)",
)
NOON = datetime(2026, 3, 3, 12, tzinfo=UTC)
SEEDS = (
    *(
        "\n".join(part for line in LOG for part in wrap(line, 1, NOON)).encode()
        for wrap in WRAPPERS.values()
    ),
    *TRACES,
    *(trace.replace(b"\n", b"\n[rank1]: ") for trace in TRACES[::5]),
    *(path.read_bytes() for path in sorted((DATA / "pretty").iterdir())),
    b'level=error msg="no key" err="x"\n{"level":50,"err":{"stack":"Error: x\\n    at f (/a.js:1:2)"}}\n',
    b"=== FAILURES ===\n___ test_a ___\nE   assert 1\nFAILED a.py::test_a - x\n--- FAIL: TestA\n",
    "\x1b[31mERROR\x1b[0m Größe\r\n 5%|# | 1/9 [00:01]\rJob failed, exiting\n".encode("utf-16"),
    b"/a.js:1\nthrow 1\n^\n1\n\nNode.js v20\nrun.sh: line 2: 12 Killed  A=1 sh -c x\n",
)
