"""The short cut of redaction skips only texts that no rule would read."""

from aggregator.redact.assignments import NEEDLES, may_name_secret
from aggregator.redact.needles import is_plain
from aggregator.redact.shapes import SHAPES, find_shapes
from aggregator.redact.text import may_show_command


def test_a_text_is_plain_exactly_if_it_has_no_needle():
    for needle in (*NEEDLES, *(each for shape in SHAPES for each in shape.needles), "'-", '"-'):
        assert not is_plain(needle)
        for text in (f"é {needle.upper()}\n", needle[1:], needle[:-1], needle[:-1] + needle):
            is_read = (
                find_shapes(text.lower()) or may_name_secret(text.lower()) or may_show_command(text)
            )
            assert is_plain(text) == (not is_read), text


def test_colours_are_not_plain():
    assert is_plain("red")
    assert not is_plain("\x1b[31mred")
