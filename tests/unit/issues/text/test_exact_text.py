"""Text that people or agents copy has no added or replaced characters."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from aggregator.base.text import (
    exact_block,
    exact_span,
    one_line,
    own_block,
    own_span,
    plain,
    prose,
    restore,
)
from node.sandbox.runner import UNIT_HAS_NETWORK

PIECES = [*"@#&:.->]<`$/([a1!", "www", "gh", "--", "//", "<n>", "a b"]
lines = st.lists(st.sampled_from(PIECES), min_size=1).map("".join)


@pytest.mark.long
@given(lines)
@example("@`")
def test_restore_undoes_the_changes_for_github(text):
    assert restore(one_line(text)) == restore(plain(text)) == text


def test_restore_keeps_the_punctuation_of_chinese_text():
    text = "错误\uff1a文件\uff08\uff21\uff09 @acme"
    assert restore(one_line(text)) == text


@pytest.mark.long
@given(lines)
def test_code_is_exact_and_cannot_be_ended(text):
    _, inside, ticks = exact_block(text).split("\n")
    assert inside == text
    assert ticks not in text
    before, inside, after = exact_span(f"x{text}x").split("x")
    assert (inside, before) == (text, after[::-1])
    assert before.strip() not in text


def test_exact_code_keeps_tabs_and_shows_hidden_characters():
    assert exact_block("\ta\u202e\x1b[31m") == "```text\n\ta<U+202E>\n```"
    assert exact_span("a\n# b\u200b") == "`a # b<U+200B>`"


def test_command_that_repairs_the_sandbox_is_exact_in_an_issue():
    assert UNIT_HAS_NETWORK.split("`")[1] in prose(UNIT_HAS_NETWORK)


def test_own_code_holds_no_marker_and_closes_no_issue():
    for text in ("<!-- x -->", "fixes #1"):
        assert text not in own_block(text) + own_span(text)
