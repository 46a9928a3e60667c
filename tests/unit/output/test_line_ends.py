"""A log gives the same errors however its lines end, and progress bars stay one line."""

import json
import re
from pathlib import Path

import pytest

from aggregator.ci.logs.analyze import Analyzer
from aggregator.client.journal import read_entry
from aggregator.output.failure import read_failure, read_mixed
from aggregator.output.lines import LINE_BYTES, LineSplitter
from aggregator.output.stream import LogReader
from aggregator.records.record import parse_traceback

DATA = Path(__file__).parents[1] / "data"
TRACES = re.split("^####.*\n####.*\n", (DATA / "tracebacks.txt").read_text(), flags=re.MULTILINE)[1:]
PROGRAMS = [path.read_text() for path in sorted((DATA / "programs").glob("*.txt"))]


def split(text, size=LINE_BYTES):
    splitter, data = LineSplitter(), text.encode()
    pieces = [data[start : start + size] for start in range(0, len(data), size)]
    return [line for piece in pieces for line in splitter.feed(piece)] + splitter.close()


def parse(trace):
    return trace and parse_traceback("\n".join(trace.lines))


def follow(lines, match=()):
    reader = LogReader(match)
    return [parse(each.trace) or each.message for each in reader.feed(lines) + reader.flush()]


def read_each_way(text):
    lines, analyzer = split(text), Analyzer()
    analyzer.feed(text.encode())
    failures = read_failure(lines), read_failure([], lines), read_mixed(lines)
    return {
        "follow": follow(lines),
        "exec and report": [(each.reason, parse(each.trace)) for each in failures],
        "ci": [(line.number, line.text) for line in analyzer.finish().key_lines],
        "record": parse_traceback(text),
    }


@pytest.mark.long
@pytest.mark.parametrize("end", ["  \n", "\t\r\n", "\r"])
def test_line_ends_change_no_error(end):
    for text in TRACES + PROGRAMS:
        assert read_each_way(text.replace("\n", end)) == read_each_way(text), text


@pytest.mark.long
@pytest.mark.parametrize("size", [1, 7, LINE_BYTES])
@pytest.mark.parametrize(
    ("text", "lines"),
    [
        ("up\nERROR disk 95% full\rINFO ok\r\nend\n", ["up", "ERROR disk 95% full", "INFO ok", "end"]),
        ("up\n 10%\r\x1b[31mERROR\x1b[0m no rye\r 20%\r 30%\n", ["up", "ERROR no rye", " 30%"]),
        ("ERROR no rye\rok\nrye\roats\n", ["ERROR no rye", "ok", "oats"]),
        ("connection refused\rcleaning up\r", ["connection refused", "cleaning up"]),
        ("rye\r\roats\r", ["rye", "", "oats"]),
        ("rye\rERROR no oats\r\r\n", ["ERROR no oats"]),
    ],
)
def test_carriage_return_loses_no_message(text, lines, size):
    assert split(text, size) == lines


@pytest.mark.parametrize(
    "bar",
    [
        "{}0%|##  | 3/9 [00:01<00:02, 3it/s, error=0.3]",
        "ERROR analysis: {}0%|##  | 3/9 [00:01<00:02, 3it/s]",
        "Receiving objects: {}0% (3/9)",
        "  {}  100M    0     0 --:--:-- --:--:--",
        "error: 0.{} loss: 1.2",
        "{} done, 0 failed",
        "Copying errors-{}.txt",
        "2026-03-01 10:00:0{} INFO step 3/9",
    ],
)
def test_progress_bar_leaves_its_last_state(bar):
    text = "\r".join(map(bar.format, range(5)))
    for before in ("", "\r", "up\n"):
        assert split(f"{before}{text}\n", 3) == [*before.split(), bar.format(4)]


def test_endless_log_without_line_feeds_yields_each_line_at_once():
    splitter = LineSplitter()
    assert len(splitter.feed(b"ERROR no rye\r" * 6_000)) == 6_000
    assert splitter.feed(b"ERROR no oats\r") == ["ERROR no oats"]


def test_carriage_returns_end_lines_inside_wrappers():
    text = "ERROR no rye\rERROR no oats\r"
    docker = [json.dumps({"log": f"{text}\n", "stream": "stderr"})]
    journal = read_entry(json.dumps({"MESSAGE": text})).lines
    assert follow(docker) == follow(journal) == ["no rye", "no oats"]


def test_space_before_an_empty_message_stays():
    text = "panic: \n\ngoroutine 1 [running]:\nmain.weigh()\n\t/srv/mill.go:4 +0x1d\n"
    assert parse_traceback(text).exceptions[0].type == "panic"


def test_no_break_spaces_hide_neither_frames_nor_a_match():
    frame = '  File "mill.py", line 4, in weigh'.replace(" ", "\u00a0")
    (trace,) = follow(split(f"Traceback (most recent call last):\n{frame}\nKeyError: 'rye'"))
    assert trace.exceptions[0].frames[0].function == "weigh"
    assert follow(["rye sold out"], ["sold\u00a0out"]) == ["rye sold out"]
