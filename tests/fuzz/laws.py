"""Laws for all targets."""

from aggregator.base.text import REASON_CHARS

TEXT_CHARS = REASON_CHARS + 160  # a quoted value and our own words


def short(text: str) -> None:
    """An error text must be short, not empty, and printable."""
    assert text.strip(), "an error without a text"
    assert len(text) <= TEXT_CHARS, f"an error of {len(text)} characters: {text[:300]}"
    text.encode()  # a lone surrogate could not be sent
