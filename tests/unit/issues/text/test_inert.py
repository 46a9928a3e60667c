"""Hostile text has no effect on GitHub: not in titles, lines of Markdown or code blocks."""

import re
from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from aggregator.base.text import BREAK, CUT, fenced, inline, one_line, plain, truncate
from tests.unit.strategies import hostile

WORDS = """
    @ bob / org # 1 GH- gh- o/r fixes Closes resolved : https://github.com/o/r/issues/1 www. http:// mailto:a@b.c
    < > !-- -- - picture img&src=x & #64; #x40; commat; lt; ` ``` ~~~ $ $$ | * _ [ ]( ! \\ é 漢 🙂
""".split()  # noqa: SIM905
INVISIBLE = [
    *("\u200b", "\u200d", "\u2060", "\ufeff", "\u202e", "\u2066", "\u00ad", "\U000e0041"),
    *(" ", "\n", "\t", "\r", "\x00", "\x1b[31m", "\x7f", "\ud800"),
]
PIECES = st.sampled_from(
    [*WORDS, *INVISIBLE, "<!-- error-aggregator:1 ", "img src=x", "a" * 39 + "1", "0123456789abcdef" * 3]
)
attacks = hostile | st.lists(PIECES | st.text(max_size=4), max_size=24).map("".join)

MENTION = re.compile(r"@[A-Za-z0-9]")
REFERENCE = re.compile(r"#\d|\bGH-\d", re.IGNORECASE)
TAG = re.compile(r"<[A-Za-z/!?]")
HARMFUL_TAG = re.compile(r"<(?!\w+>)[A-Za-z/!?]|<(?:img|script|details|b|a)\b")
ENTITY = re.compile(r"&(?:#\d|#[xX][0-9a-fA-F]|[A-Za-z][A-Za-z0-9]*;)")
LINK = re.compile(r"https?://|\bwww\.|(?<!\\)\]\(", re.IGNORECASE)
COMMIT = re.compile(r"(?<![0-9A-Za-z])[0-9a-f]{40}(?![0-9A-Za-z])")
CLOSING = re.compile(
    r"\b(?:close[sd]?|fix(?:e[sd])?|resolve[sd]?)\b[:\s]*(?:#|GH-|\w+/\w+#|$)", re.IGNORECASE
)
UNSEEN = re.compile(
    "[\x00-\x08\x0b-\x1f\x7f-\x9f\u00ad\u200c-\u200f\u202a-\u202e\u2060-\u206f\ufeff\ud800-\udfff\U000e0000-\U000e007f]"
)


def closing_fence(block: str) -> int:
    """The number of the line that ends the block according to CommonMark."""
    lines = block.split("\n")
    opening = re.match(r"`{3,}", lines[0])
    assert opening
    for number, line in enumerate(lines[1:], 1):
        close = re.fullmatch(r" {0,3}(`+)[ \t]*", line)
        if close and len(close[1]) >= len(opening[0]):
            return number
    raise AssertionError("the fence is never closed")


@pytest.mark.long
@given(attacks)
@pytest.mark.parametrize("form", [plain, inline])
def test_line_has_no_effect_on_github(form: Callable[[str], str], text: str):
    line = form(text)
    for live in (MENTION, REFERENCE, TAG, ENTITY, LINK, COMMIT, CLOSING, UNSEEN):
        assert not live.search(line), (live.pattern, line)
    assert "-->" not in line
    assert "`" not in line
    assert "$" not in line
    assert len(line.splitlines()) <= 1
    line.encode()


@pytest.mark.long
@given(attacks)
def test_title_has_no_effect_and_no_invisible_characters(text: str):
    title = one_line(text)
    for live in (MENTION, REFERENCE, HARMFUL_TAG, ENTITY, LINK, COMMIT, UNSEEN):
        assert not live.search(title), (live.pattern, title)
    assert not re.search(f"-->|[`${BREAK}]", title)
    assert len(title.splitlines()) <= 1
    assert one_line(title) == title
    title.encode()


def test_a_title_keeps_its_words_and_placeholders():
    assert one_line("C# & <path>: 'a' -> [1] in x.<lambda>") == "C# & <path>: 'a' -> [1] in x.<lambda>"
    assert one_line("@bob, see #12 at http://x") == "\uff20bob, see \uff0312 at http\uff1a//x"


@pytest.mark.long
@given(attacks, attacks)
def test_two_adjacent_lines_have_no_effect(first: str, second: str):
    line = f"{plain(first)}{plain(second)}"
    for live in (MENTION, REFERENCE, TAG, ENTITY, LINK):
        assert not live.search(line), (live.pattern, line)


@pytest.mark.long
@given(attacks)
def test_escaping_twice_has_the_same_result(text: str):
    assert plain(plain(text)) == plain(text)


@pytest.mark.long
@given(
    st.text(
        st.characters(categories=["L", "N", "Zs"], exclude_characters="\u115f\u1160\u3164\uffa0"),
        max_size=40,
    )
)
def test_ordinary_words_stay_unchanged(text: str):
    assert "".join(plain(text).replace(BREAK, "").split()) == "".join(text.split())


@pytest.mark.long
@given(attacks)
def test_markdown_syntax_is_escaped_in_a_line(text: str):
    assert not re.search(r"(?<!\\)(?:\\\\)*[*_~|{}\[\]]", inline(text))


def test_a_line_starts_no_block():
    for text in ("> x", "- x", "+ x", "= x", "1. x", "2) x", "# x", "* x"):
        assert not re.match(r"(?:[>+=\-*]|\d+[.)]|#+\s)", inline(text))


@pytest.mark.long
@given(attacks)
def test_fenced_text_cannot_close_its_fence(text: str):
    block = fenced(text)
    assert closing_fence(block) == block.count("\n")


@pytest.mark.long
@given(attacks)
def test_fenced_text_has_no_effect_on_github(text: str):
    block = fenced(text)
    for live in (MENTION, REFERENCE, UNSEEN):
        assert not live.search(block), (live.pattern, block)
    assert "<!--" not in block
    assert "-->" not in block
    assert "\t" not in block
    block.encode()


def test_fence_shows_invisible_characters_and_keeps_the_indentation():
    text = "a\u202eb\u200bc\x00d\x1b[31me\tf\r\n  File x"
    assert fenced(text) == "```text\na<U+202E>b<U+200B>c␀de    f\n  File x\n```"


@pytest.mark.long
@given(st.text(), st.integers(0, 200))
def test_truncated_text_has_whole_characters(text: str, limit: int):
    cut = truncate(text, limit)
    assert len(cut.encode(errors="replace")) <= limit
    if len(text.encode(errors="replace")) <= limit:
        assert cut == text
    elif cut:
        assert cut.endswith(CUT)
        assert text.startswith(cut.removesuffix(CUT))


def test_ordinary_text_stays_readable():
    lines = {
        "plain words, nothing else.": "plain words, nothing else.",
        "mail bob@example.org": f"mail bob@{BREAK}example.org",
        "fixes #12": f"f{BREAK}ixes #{BREAK}12",
        "fixes the bug": "fixes the bug",
        "s1-0123456789abcdef0123456789abcdef": "s1-0123456789abcdef0123456789abcdef",
        "a\n\tb\x00": "a b",
    }
    assert [plain(text) for text in lines] == list(lines.values())
