"""The log lines that `follow` sends with an error."""

import json

import pytest

from aggregator.base import limits
from aggregator.issues.text.render import LOG_BYTES
from aggregator.output.stream import LogReader
from aggregator.redact import make_private
from aggregator.reporters.follow.excerpt import Excerpts

TOKEN = "ghp_" + "Zq7x" * 9


def choose(*lines, most=100, with_stack=True):
    reader = LogReader()
    chosen = Excerpts(make_private, most, with_stack).choose((reader.feed(lines) + reader.flush())[-1])
    assert all(len(line) <= limits.LOG_LINE_CHARS for line in chosen)
    assert len("\n".join(chosen).encode()) < LOG_BYTES
    return "\n".join(chosen)


def test_stack_trace_behind_a_huge_field_wins_over_earlier_lines():
    fields = {
        "level": "error",
        "msg": "jam",
        "body": "grain " * 8_000,
        "stacktrace": "main.grind\n\t/a.go:1",
    }
    assert "main.grind" in choose(*["INFO " + "穀 " * 400] * 20, json.dumps(fields))
    assert "main.grind" not in choose(json.dumps(fields), with_stack=False)


def test_long_own_line_leaves_room_for_the_next():
    text = choose("ERROR jam", "\t" + "穀 " * 9_000, "\tin the hopper")
    assert text.startswith("ERROR jam\n\t穀")
    assert text.endswith("…\n\tin the hopper")


@pytest.mark.long
def test_no_cut_leaves_half_a_secret():
    for length in (*range(460, 500, 5), *range(1_960, 2_000, 5), *range(9_960, 10_000, 5), 65_520):
        line = f"{'.' * length}{TOKEN}{'.' * 2_000}"[:65_530]
        text = choose(f"INFO {line}", f"ERROR {line}")
        assert "Zq7x" not in text
        assert text.startswith("INFO ...")


def test_limit_on_lines_keeps_the_beginning_of_the_entry():
    lines = "INFO start", "ERROR jam", "\tfirst", "\tsecond"
    assert choose(*lines, most=2) == "ERROR jam\n\tfirst"
    assert choose(*lines, most=0) == ""


def test_statement_of_another_entry_is_left_out():
    entries = "ERROR:  no sack", "STATEMENT:  select wages", "ERROR:  no silo", "STATEMENT:  select oats"
    text = choose(*(f"2026-01-02 03:04:05.678 UTC [81] ann@mill {each}" for each in entries))
    assert "oats" in text
    assert "wages" not in text
