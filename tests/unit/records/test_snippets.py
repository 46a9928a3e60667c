"""The source around a failing line, from the library or an SDK to the page."""

import runpy

import msgspec
import pytest

from aggregator import limits
from aggregator.client.build import Builder
from aggregator.client.capture import Capture
from aggregator.client.settings import Settings
from aggregator.records.record import ErrorRecord, Frame, decode, encode
from aggregator.records.sample import redact_in_steps
from aggregator.records.sentry import read_event, shorten
from aggregator.records.traceback_text import trace
from aggregator.signature import sign
from aggregator.steps import finish
from node.web.stack import source_lines
from tests.unit.factories import taken

PROGRAM = """import json
PIN = 4711
def load(text):
    password = "hunter2-hunter2"
    order = json.loads(text)
    return order
OWNER = "alice"
load("{")
"""
SENT = {
    "function": "total",
    "abs_path": "/srv/cart.py",
    "lineno": 12,
    "pre_context": ["def total(cart):", None],
    "context_line": "    rate = rates[cart.currency]",
    "post_context": ["    return rate\n"],
}


def from_library(folder, program, with_variables=True):
    (folder / "shop.py").write_text(program)
    with pytest.raises(ValueError, match="Expecting") as raised:
        runpy.run_path(str(folder / "shop.py"))
    capture = Capture("", 1.0, "main", "failed", "ValueError")
    capture.chain = taken(raised.value)
    record = msgspec.convert(
        Builder(Settings(with_variables=with_variables)).record(capture), ErrorRecord
    )
    return [frame for frame in record.exceptions[0].frames if frame.snippet]


def from_sdk(*frames):
    return read_event({"exception": [{"type": "KeyError", "stacktrace": {"frames": list(frames)}}]})


def stored(**frame):
    sent = msgspec.json.encode({"message": "failed", "exceptions": [{"type": "E", "frames": [frame]}]})
    return decode(encode(finish(redact_in_steps(decode(sent, json=True), {})))).exceptions[0].frames[0]


def test_library_sends_only_the_failing_function_of_the_program_without_secrets(tmp_path):
    [frame] = from_library(tmp_path, PROGRAM)
    assert source_lines(frame) == [
        (3, "def load(text):"),
        (4, '    password = "[redacted]"'),
        (5, "    order = json.loads(text)"),
        (6, "    return order"),
    ]


def test_library_sends_no_neighbours_unless_it_may_send_variables(tmp_path):
    assert from_library(tmp_path, PROGRAM, with_variables=False) == []


def test_library_sends_no_neighbours_of_a_line_outside_a_function(tmp_path):
    assert from_library(tmp_path, "import json\nPIN = 4711\njson.loads('{')\n") == []


def test_innermost_own_frames_of_an_sdk_keep_their_lines():
    standard = SENT | {"abs_path": "/usr/lib/python3.11/json/decoder.py"}
    frames = from_sdk(*[SENT] * 4, standard, SENT | {"in_app": False}).exceptions[0].frames
    assert [frame.snippet_start for frame in frames] == [0, 10, 10, 10, 0, 0]
    assert frames[3].snippet == ("def total(cart):", "", SENT["context_line"], "    return rate")


def test_lines_change_neither_the_name_nor_the_trace_in_an_issue():
    record, bare = from_sdk(SENT), from_sdk(SENT | {"pre_context": [], "post_context": []})
    assert (sign(record), trace(record), shorten(record)) == (sign(bare), trace(bare), bare)


def test_node_removes_secrets_and_keeps_the_numbers_of_the_lines():
    lines = ["passwords = [", "    'hunter2',", "]", "login(token='hunter2-hunter2')", "fail()"]
    frame = stored(line=5, snippet=lines, snippet_start=1)
    assert "hunter2" not in str(frame)
    assert source_lines(frame)[-1] == (5, "fail()")


def test_long_snippet_is_cut_around_its_line():
    frame = stored(line=50, snippet=[f"step{n} " * 99 for n in range(1, 100)], snippet_start=1)
    assert [(n, text.split()[0]) for n, text in source_lines(frame)] == [
        (n, f"step{n}") for n in range(45, 56)
    ]
    assert max(map(len, frame.snippet)) <= limits.SNIPPET_CHARS


@pytest.mark.parametrize("start", [-1, 0, 1, 6, 2**70])
def test_snippet_without_the_line_of_its_frame_is_dropped(start):
    assert stored(line=5, snippet=["one", "two"], snippet_start=start) == Frame(line=5)


def test_page_drops_common_indentation_and_empty_ends():
    frame = Frame(line=2, snippet=("", "\tif late:", "\t\tfail()", " "), snippet_start=1)
    assert source_lines(frame) == [(2, "if late:"), (3, "    fail()")]
