"""Tells the code in a text from its values. The library and the node both need this; see `aggregator.publishing`.

A *format* is the wording of a statement, with `…` for each *gap* that the statement fills in: `no chart for …`.
"""

from __future__ import annotations

from aggregator.redact.shapes import lazy_pattern

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

OMITTED = "…"
# `\w` lacks the combining marks, without which a word of Hindi or Thai would fall apart.
WORD_CHAR = r"[\w\u0300-\u036f\u0590-\u0eff]"
WORD = lazy_pattern(f"{WORD_CHAR}++")
# These are the gaps of `logging`, of `str.format`, and of the loggers of other languages.
GAP = lazy_pattern(
    r"%(?:\(\w{1,64}+\))?[\-+#\d.]{0,8}+[a-zA-Z]|\{[\w@$.]{0,64}+(?:[:!][^{}\"']{1,16}+)?\}"
)


def list_words(text: str) -> list[str]:
    return WORD().findall(text)


def find_literals(text: str, literals: Iterable[str]) -> list[tuple[int, int]]:
    """Return the start and end of each literal in `text`, in their order. What lies between them is a gap.

    A missing literal is skipped, because redaction may have changed it, or the text may be cut. If no literal with
    a letter is found, the literals did not word this text, and the result is empty.
    """
    spans: list[tuple[int, int]] = []
    end, has_letters = 0, False
    for literal in literals:
        if literal and (start := text.find(literal, end)) >= 0:
            end = start + len(literal)
            spans.append((start, end))
            has_letters = has_letters or any(map(str.isalpha, literal))
    return spans if has_letters else []
