"""Users' regular expressions have a time limit."""

import itertools
import re
import time

import pytest

from aggregator.ci.logs.expression import Expression
from aggregator.ci.logs.patterns import read_patterns


@pytest.mark.long
@pytest.mark.parametrize("cpu_time", [None, time.thread_time])
def test_expression_is_disabled_after_a_slow_search(cpu_time):
    expression = Expression(r"(a|aa)+$", cpu_time)
    assert expression.search("aa")
    assert not expression.search("a" * 99 + "!")
    assert "0.1 s" in expression.why_disabled
    assert not expression.search("aa")


def test_expression_just_below_the_limit_is_disabled_after_a_few_lines():
    expression = Expression("jam", itertools.count(0, 0.09).__next__)
    assert sum(expression.search("jam") for _ in range(100)) == 12
    assert "many lines" in expression.why_disabled


@pytest.mark.long
def test_quick_expression_reads_a_log_of_any_length():
    expression = Expression("jam", itertools.count(0, 0.0004).__next__)
    assert all(expression.search("jam") for _ in range(10_000))


@pytest.mark.long
def test_slow_search_is_disabled_on_a_machine_that_gives_it_a_fifth_of_a_processor():
    expression = Expression(r"(a|aa)+$", lambda: time.monotonic() / 5)
    assert not expression.search("a" * 99 + "!")
    assert "0.1 s" in expression.why_disabled


@pytest.mark.long
def test_time_of_other_threads_disables_nothing(monkeypatch):
    monkeypatch.setattr("aggregator.ci.logs.expression.SEARCH_SECONDS", 0.01)
    expression = Expression(r"(a|aa)+$", lambda: 0.0)
    assert not expression.search("a" * 99 + "!")
    assert expression.search("aa")


@pytest.mark.parametrize("text", ["a{999999999}", "((a{999}){999}){999}", "b|(?:a{9999}c){9999,}"])
def test_huge_repeat_is_not_compiled(text):
    assert "too large" in Expression(text).why_disabled


@pytest.mark.parametrize(
    "text", ["x{e}", r"\${i}", "a{2}", "ba{,2}", "a{}", r"\N{DIGIT ONE}", "[{]e", r"\{i"]
)
def test_braces_mean_the_same_as_in_re(text):
    for line in ("", "x{e}", "${i}", "$", "aa", "b", "a{}", "1"):
        assert Expression(text).search(line) == bool(re.search(text, line))


@pytest.mark.parametrize(
    ("text", "line", "matches"),
    [
        ("seat\u00a0\\d+\u202fis taken", "seat 4 is taken", True),
        ("\u00a0seat\u200b taken\u00a0", "seat taken", True),
        ("seat\\\u00a0+taken", "seat  taken", True),
        ("seat taken", "seat\u00a0taken", True),
        ("seat\u00a0taken", "seat\u00a0taken", True),
        ("seat\u00a0taken", "seattaken", False),
        (r"seat\xa0taken", "seat\u00a0taken", True),
        (r"seat\xa0taken", "seat taken", False),
        ("seat[\u00a0-\u00ff]", "seats", False),
        ("\u00a0", "seat taken", False),
    ],
)
def test_no_break_space_counts_as_a_space(text, line, matches):
    assert Expression(text).search(line) is matches


def test_no_break_space_outside_the_quotes_is_named():
    with pytest.raises(ValueError, match=r"line 2.*no-break space"):
        read_patterns("[seats]\npattern =\u00a0'taken'\n")
