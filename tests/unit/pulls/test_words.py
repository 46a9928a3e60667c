"""Which parts of a comment are the words of its author."""

from types import SimpleNamespace

import pytest

from aggregator.github.calls import ReadRights, Rights
from aggregator.pulls.rounds.words import (
    ReadEditors,
    ReadRemark,
    Remark,
    Words,
    has_command,
    own_words,
    read_words,
)
from aggregator.state.conversation import RoundRequest


@pytest.mark.parametrize(
    ("body", "words"),
    [
        (" /FIX \r\n", ""),
        ("/fix one\r\ntwo", "one\ntwo"),
        ("/fixtures is wrong", "/fixtures is wrong"),
        ("/fix\n> theirs\n  >> theirs\n- > theirs\nuse a > b", "use a > b"),
        ("/fix a<!-- one\n```\n> two -->b", "a\n\nb"),
        ("/fix a <!-- never closed\nb", "a"),
        ("/fix <blockquote><BLOCKQUOTE>x</blockquote>y</blockquote>mine", "mine"),
        ("/fix escape `<!--` here", "escape `<!--` here"),
        ("/fix\n````\n```\n>>> total([])\n````\n> theirs", "````\n```\n>>> total([])\n````"),
        ("/fix mine\n\nOn Monday, Bob <bob@example.com> wrote:\ntheirs", "mine"),
    ],
)
def test_quotations_and_hidden_parts_are_left_out(body, words):
    assert own_words(body) == words


@pytest.mark.parametrize(
    ("marks", "editors", "may_write", "counts"),
    [
        ({}, None, True, True),
        ({}, {}, False, False),
        ({"by_app": True}, {}, True, False),
        ({"is_edited": True}, None, True, False),
        ({"is_edited": True}, {"id": {"ann"}}, True, True),
        ({"is_edited": True}, {"id": {"ann", "bob"}}, True, False),
    ],
)
def test_words_count_only_if_a_writer_has_written_them_alone(marks, editors, may_write, counts):
    answers = {
        ReadRemark: Remark("id", "/fix mine", **marks),
        ReadRights: Rights(may_write),
        ReadEditors: editors,
    }
    steps, answer = read_words("acme/shop", [RoundRequest("issue-1", 7, 1, "ann", 0)]), None
    try:
        while True:
            answer = answers[type(steps.send(answer))]
    except StopIteration as end:
        found = end.value
    assert found == ([Words("ann", "mine")] if counts else [])


@pytest.mark.parametrize(
    ("body", "asks"),
    [
        ("Nearly.\r\n\r\n/fix the name", True),
        ("> /fix it", False),
        ("```\n/fix\n```", False),
        ("Try /fix", False),
    ],
)
def test_command_may_begin_any_own_line_of_a_review(body, asks):
    assert has_command(SimpleNamespace(body=body, comments=())) is asks
