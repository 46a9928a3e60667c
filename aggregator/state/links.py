"""The decisions that an error continues an earlier error under a new name.

`aggregator.grouping.renames` says when it does.
A link consists of two decisions. An automatic merge joins the two errors, which every release understands. The second
decision says which of the two is the newer name, so that the older name stays canonical. That decision is never
withdrawn. The link is in force for as long as its merge is, so a `split` on any node ends it.

The second decision is `continues` after a refactoring of the user's program, and `upgraded` after an upgrade of this
program. They are two kinds, because nodes end a link of the first kind as soon as one release has both names.
"""

from collections.abc import Iterator
from typing import Annotated, NamedTuple

import msgspec

from aggregator.counts.tally import Name
from aggregator.state.entries import Decision

Version = Annotated[str, msgspec.Meta(min_length=1, max_length=32, pattern=r"\A[\w.+-]+\Z")]


class Beginning(msgspec.Struct, frozen=True):
    """The first occurrence of the newer name."""

    at: Annotated[int, msgspec.Meta(ge=0, lt=2**47)]  # Unix milliseconds
    release: Name


class Link(NamedTuple):
    newer: str
    older: str
    began: Beginning = Beginning(0, "")  # Only the link of a refactoring has it.
    version: str = ""  # Only the link of an upgrade has it: the version that gave the newer name.


class Upgrades(NamedTuple):
    """The links of upgrades, including those that have ended. Each list has the same order on all nodes."""

    by_newer: dict[str, list[Link]]
    by_older: dict[str, list[Link]]


def index_links(decisions: Iterator[Decision]) -> dict[str, list[Link]]:
    """The links by their newer name, including those that have ended. Each list has the same order on all nodes."""
    links: dict[str, list[Link]] = {}
    for decision in sorted(decisions, key=lambda each: each.subject):
        if decision.value:
            newer, older = decision.names
            links.setdefault(newer, []).append(
                Link(newer, older, msgspec.convert(decision.value, Beginning))
            )
    return links


def index_upgrades(decisions: Iterator[Decision]) -> Upgrades:
    upgrades = Upgrades({}, {})
    for decision in sorted(decisions, key=lambda each: each.subject):
        if decision.value:
            newer, older = decision.names
            link = Link(newer, older, version=decision.value)
            upgrades.by_newer.setdefault(newer, []).append(link)
            upgrades.by_older.setdefault(older, []).append(link)
    return upgrades
