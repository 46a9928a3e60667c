"""Measures, pads, cuts and wraps text by terminal columns. `決済` takes four columns, and a combining accent none.

wcwidth is slow to import, so it is loaded only for text that needs it.
"""

import re
import textwrap

# ASCII and the signs that our own tables use take one column each.
_is_plain = re.compile(r"[ -~·×…↑≥▁-█]*").fullmatch  # noqa: RUF001


def display_width(text: str) -> int:
    if _is_plain(text):
        return len(text)
    import wcwidth

    return wcwidth.width(text)


def pad(text: str, width: int) -> str:
    return text + " " * (width - display_width(text))


def cut(text: str, room: int) -> str:
    """`text` in at most `room` columns. It ends with `…` if it was too long."""
    if display_width(text) <= room:
        return text
    if _is_plain(text):
        return text[: room - 1].rstrip("…") + "…"
    import wcwidth

    return wcwidth.clip(text, 0, room - 1, fillchar="").rstrip("…") + "…"


def wrap_lines(text: str, width: int, break_long_words: bool = True) -> list[str]:
    """Lines of at most `width` columns. A word with a hyphen, such as an option, stays on one line."""
    if _is_plain(text):
        return textwrap.wrap(text, width, break_long_words=break_long_words, break_on_hyphens=False)
    import wcwidth

    return wcwidth.wrap(text, width, break_long_words=break_long_words, break_on_hyphens=False)
