"""The source around a failing line, from the library or an SDK to the page."""

import os
import runpy

import msgspec
import pytest

from aggregator.base import limits
from aggregator.base.steps import finish
from aggregator.client.build import Builder
from aggregator.client.capture import Capture
from aggregator.client.settings import Settings
from aggregator.records.public import select_public
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame, decode, encode
from aggregator.records.sample import redact_in_steps
from aggregator.records.sentry import read_event, shorten
from aggregator.records.traceback_text import trace
from aggregator.signature import sign
from node.api.words.stack import format_source, source_lines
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


def fail(folder):
    with pytest.raises(ValueError, match="Expecting") as raised:
        runpy.run_path(str(folder / "shop.py"))
    capture = Capture("", 1.0, "main", "failed", "ValueError")
    capture.chain = taken(raised.value)
    return capture


def list_frames_with_lines(builder, capture):
    record = msgspec.convert(builder.record(capture), ErrorRecord)
    return [frame for frame in record.exceptions[0].frames if frame.snippet]


def from_library(folder, program, environ=None, **options):
    (folder / "shop.py").write_text(program)
    return list_frames_with_lines(Builder(Settings(environ or {}, **options)), fail(folder))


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


@pytest.mark.parametrize(
    "expression",
    [
        "sum(json.loads(each) for each in texts)",
        "[[json.loads(each) for each in texts] for _ in texts]",
        "sorted(texts, key=lambda each: json.loads(each))",
    ],
)
def test_anonymous_code_has_the_lines_of_its_function(tmp_path, expression):
    function = ["def load():", '    texts = ["{"]', f"    return {expression}"]
    [frame] = from_library(tmp_path, "\n".join(["import json", "PIN = 4711", *function, "load()"]))
    assert source_lines(frame) == list(enumerate(function, 3))


def test_lambda_outside_a_function_does_not_get_the_lines_of_its_caller_or_module(tmp_path):
    definition = "read = lambda text: json.loads(text)"
    program = f"import json\nPIN = 4711\n{definition}\ndef load():\n    read('{{')\nload()"
    [frame] = from_library(tmp_path, program)
    assert source_lines(frame) == [(3, definition)]


@pytest.mark.parametrize("target", ["password", "password: str", "load.api_key"])
@pytest.mark.parametrize("distance", [0, 1])
def test_wrapped_password_is_removed_even_if_its_name_is_not_sent(tmp_path, target, distance):
    wrapped = f'{target} = (\n        "Tr0ub4dor-horse"\n    )' + "\n    pass" * distance
    [frame] = from_library(tmp_path, PROGRAM.replace('password = "hunter2-hunter2"', wrapped))
    assert "Tr0ub4dor" not in str(frame)
    assert "    order = json.loads(text)" in frame.snippet


def test_other_wrapped_values_stay(tmp_path):
    wrapped = 'greeting = (\n        "Good morning"\n    )'
    [frame] = from_library(tmp_path, PROGRAM.replace('password = "hunter2-hunter2"', wrapped))
    assert '        "Good morning"' in frame.snippet


def test_argument_and_variable_turn_the_lines_off(tmp_path):
    assert from_library(tmp_path, PROGRAM, source_lines=False, with_variables=True) == []
    assert from_library(tmp_path, PROGRAM, {"AGGREGATOR_SOURCE_LINES": " Off\r"}) == []
    assert from_library(tmp_path, PROGRAM, {"AGGREGATOR_SOURCE_LINES": "0"}, source_lines=True)


def test_file_that_a_deploy_has_replaced_gives_no_lines_even_with_its_old_mtime(tmp_path):
    file = tmp_path / "shop.py"
    file.write_text(PROGRAM)
    settings, capture = Settings({}), fail(tmp_path)
    while file.stat().st_ctime <= settings.installed_at:  # The clock of files advances in steps.
        file.write_text(PROGRAM.replace("order", "cart"))
        os.utime(file, (1, 1))
    assert list_frames_with_lines(Builder(settings), capture) == []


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


def test_lines_of_an_sdk_leave_the_fleet_only_with_consent():
    record = from_sdk(SENT)
    assert format_source(select_public(record, everything=False)) == ""
    assert format_source(select_public(record, everything=True)).splitlines() == [
        "/srv/cart.py, in total",
        "  10  def total(cart):",
        "  11",
        "> 12      rate = rates[cart.currency]",
        "  13      return rate",
    ]


def test_long_chain_shows_the_lines_of_the_exception_and_of_its_deepest_causes():
    frames = [
        Frame(file=f"{name}.py", line=1, snippet=("fail()",), snippet_start=1) for name in "abcdde"
    ]
    chain = [ExceptionInfo(type="E", frames=[each, Frame(file="json.py")]) for each in frames]
    text = format_source(ErrorRecord(message="failed", exceptions=chain))
    assert [each.split()[0] for each in text.split("\n\n")] == ["a.py", "d.py", "e.py"]
