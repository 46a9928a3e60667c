"""Stack traces are read from texts that real programs printed: `data/tracebacks.txt`."""

import re
from itertools import pairwise
from pathlib import Path
from time import thread_time
from timeit import repeat

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from aggregator.base import limits
from aggregator.output.traces import LATER_LINES
from aggregator.records.record import ErrorRecord, decode, encode, parse_traceback
from aggregator.signature import sign

TEXT = (Path(__file__).parents[1] / "data" / "tracebacks.txt").read_text()
PRINTED: dict[str, tuple[str, str]] = {  # what is special -> title, text
    name: (title, text)
    for name, title, text in re.findall(r"#### (.+)\n#### (.+)\n((?:(?!####).*\n)+)", TEXT)
}


def read(text: str) -> ErrorRecord:
    return decode(encode(ErrorRecord(message="exit status 1", type="job failed", stack_trace=text)))


@pytest.mark.long
def test_stack_traces_of_all_languages_are_read():
    titles = {name: sign(read(text)).title for name, (_, text) in PRINTED.items()}
    assert titles == {name: title for name, (title, _) in PRINTED.items()}
    assert {name.split(":")[0].split()[0] for name in PRINTED} >= {
        *("Python", "JavaScript", "Java", "Go", "Rust", "Ruby"),
    }


def test_a_python_traceback_with_too_many_frames_keeps_both_ends():
    frames = "".join(f'  File "a.py", line {line}, in f\n    f()\n' for line in range(300))
    record = read(f"Traceback (most recent call last):\n{frames}RecursionError: too deep\n")
    assert [frame.line for frame in record.exceptions[0].frames] == [*range(100), *range(200, 300)]


@pytest.mark.long
def test_lines_of_other_programs_change_nothing():
    before = "Starting 3 workers\n2026-01-01 12:00:00 INFO ready\n\n"
    for name, (_, text) in PRINTED.items():
        after = "make: *** [Makefile:2: all] Error 1\n\n"
        assert sign(read(f"{before}{text}{after}")).name == sign(read(text)).name, name


def test_a_stack_trace_far_from_the_end_says_nothing():
    later = "2026-01-01 12:00:00 INFO another line\n" * (LATER_LINES + 1)
    for name, (_, text) in PRINTED.items():
        record = read(text + later)
        assert (record.type, record.message, record.exceptions) == ("job failed", "exit status 1", []), (
            name
        )


def test_the_last_stack_trace_counts():
    # A message of Python may contain the stack traces of other programs, and Ruby prints a cause like another error.
    texts = [text for name, (_, text) in PRINTED.items() if not name.startswith(("Python", "Ruby"))]
    for first, last in pairwise(texts):
        assert sign(read(f"{first}\n{last}")).name == sign(read(last)).name, last


def test_a_group_has_its_members_and_their_causes():
    _, text = PRINTED["Python: a group with members that have causes"]
    record = read(text)
    found = [(each.type, each.link, each.parent) for each in record.exceptions]
    assert found == [
        ("ExceptionGroup", "", 0),
        ("ValueError", "member", 0),
        ("KeyError", "cause", 1),
        ("TypeError", "member", 0),
        ("ExceptionGroup", "member", 0),
        ("FileNotFoundError", "member", 4),
        ("RuntimeError", "member", 4),
    ]
    assert record.message_of(6) == "r\nsecond"


def test_a_cause_in_java_has_the_frames_that_were_left_out():
    record = read(PRINTED["Java: a cause"][1])
    assert [frame.function for frame in record.exceptions[1].frames] == ["main", "pay", "load"]


def test_frames_say_where_the_program_was():
    (error,) = read(PRINTED["Go: a panic in a method"][1]).exceptions
    assert [(frame.file, frame.line) for frame in error.frames] == [
        ("/srv/shop/main.go", 23),
        ("/srv/shop/main.go", 12),
    ]


def test_exceptions_of_the_record_count_more_than_its_stack_trace():
    record = read(PRINTED["Java: a cause"][1])
    both = decode(
        encode(
            ErrorRecord(
                message="x", exceptions=record.exceptions, stack_trace="panic: y\n\ngoroutine 1 ["
            )
        )
    )
    assert (both.message, both.stack_trace) == ("x", "")


PIECES = st.sampled_from([*TEXT.splitlines(), "", "x", "\u2028", "\r"])


@pytest.mark.long
@given(st.lists(PIECES, max_size=60))
@example(["Traceback (most recent call last):", "    +---- 2 ----", "  | ExceptionGroup: cut off"])
def test_any_text_can_be_read(lines: list[str]):
    trace = parse_traceback("\n".join(lines))
    if trace:
        assert 0 < len(trace.exceptions) == len(trace.messages) <= limits.EXCEPTIONS
        assert all(exception.type for exception in trace.exceptions)
        assert sign(read("\n".join(lines))).title


def test_notes_of_node_are_not_part_of_the_error():
    head, frame = "TypeError: no port\n", "    at start (/srv/shop/server.js:3:8)\n"
    emitted = "Emitted 'error' event on Server instance at:\n"
    emitter = "    at emitErrorNT (node:net:1944:8) {\n  code: 'EADDRINUSE'\n}\n"
    for text in (head + frame + emitted + emitter, head + emitted + frame, f"<ref *1> {head}{frame}"):
        record = read(text)
        assert (record.type, record.message) == ("TypeError", "no port"), text
        assert record.exceptions[0].frames[-1].function == "start"
    record = read(f"Error: outer\n{frame.rstrip()} {{\n  [cause]: <ref *1> {head}  {frame}}}\n")
    assert [each.type for each in record.exceptions] == ["Error", "TypeError"]


@pytest.mark.slow
def test_slashes_in_a_frame_of_go_cost_no_more_than_other_characters():
    def seconds(piece: str) -> float:
        text = f"panic: x\ngoroutine 1 [\n{piece * 170}{'a' * 100}\n" * 50
        return min(repeat(lambda: parse_traceback(text), timer=thread_time, number=1, repeat=9))

    assert seconds("/a.") < 8 * seconds("-a.")
