"""Tells with one search that a short text needs no redaction, as most names and log lines do not.

Each rule has needles: texts of which its secrets contain one. To look for 170 needles one by one costs the same for a
short text as for a long line. One expression, in which needles share their beginnings, is several times faster there.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import cache, lru_cache
from itertools import groupby

from aggregator.redact.assignments import NEEDLES
from aggregator.redact.shapes import SHAPES

SHORT_CHARS = 256  # in a longer text, separate searches are faster
QUERY_MARKS = ("?", "#", "&")
# These stand for colours, for options in a list of arguments, and for queries.
OTHER_NEEDLES = ("\x1b", "'-", '"-', *QUERY_MARKS)


def is_plain(text: str) -> bool:
    """True if `text` is short and no rule can change it."""
    return len(text) <= SHORT_CHARS and not _has_needle(text.lower())


@lru_cache(maxsize=256)
def _has_needle(lowered: str) -> bool:
    """Records repeat their field names, and the frames of a stack repeat the arguments that they pass on."""
    return bool(_compile_needles().search(lowered))


@cache
def _compile_needles() -> re.Pattern[str]:
    of_shapes = [needle for shape in SHAPES for needle in shape.needles]
    return re.compile(_any_of([*NEEDLES, *of_shapes, *OTHER_NEEDLES]))


def _any_of(needles: Iterable[str]) -> str:
    """`ab` and `ac` give `a(?:b|c)`."""
    ordered = sorted(set(needles))
    if len(ordered) == 1 or not ordered[0]:
        return re.escape(ordered[0])
    branches = [
        re.escape(first) + _any_of(needle[1:] for needle in alike)
        for first, alike in groupby(ordered, lambda needle: needle[0])
    ]
    return branches[0] if len(branches) == 1 else f"(?:{'|'.join(branches)})"
