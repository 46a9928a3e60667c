"""Long work in small steps, so that a node can do other things between two of them.

Counts and decisions may change meanwhile. So loop over a copy, and ask again about each item.
"""

from __future__ import annotations

from collections.abc import Generator

TYPE_CHECKING = False  # the client imports this file, and `typing` is slow to import
if TYPE_CHECKING:
    from typing import TypeVar

    T = TypeVar("T")
    Slowly = Generator[None, None, T]  # yields between two steps, and returns the result
else:
    Slowly = Generator


def finish(work: Slowly[T]) -> T:
    """Do all of `work` at once."""
    while True:
        try:
            next(work)
        except StopIteration as end:
            return end.value
