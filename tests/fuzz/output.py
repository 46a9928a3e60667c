"""Fuzzes the reader of what commands print."""

from pathlib import Path

from aggregator import limits
from aggregator.client.ending import describe
from aggregator.output.failure import read_failure, read_mixed
from aggregator.output.lines import LineSplitter
from aggregator.output.stream import LogReader
from aggregator.output.traces import shorten
from aggregator.records.record import ErrorRecord, decode, encode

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
    assert len({each.number for each in found}) == len(found)


TRACES = (DATA / "tracebacks.txt").read_bytes().split(b"\n#### ")[1::2]
SEEDS = (
    *TRACES,
    *(trace.replace(b"\n", b"\n[rank1]: ") for trace in TRACES[::5]),
    *(path.read_bytes() for path in sorted((DATA / "pretty").iterdir())),
    b'level=error msg="no key" err="x"\n{"level":50,"err":{"stack":"Error: x\\n    at f (/a.js:1:2)"}}\n',
    b"=== FAILURES ===\n___ test_a ___\nE   assert 1\nFAILED a.py::test_a - x\n--- FAIL: TestA\n",
    "\x1b[31mERROR\x1b[0m Größe\r\n 5%|# | 1/9 [00:01]\rJob failed, exiting\n".encode("utf-16"),
    b"/a.js:1\nthrow 1\n^\n1\n\nNode.js v20\nrun.sh: line 2: 12 Killed  A=1 sh -c x\n",
)
