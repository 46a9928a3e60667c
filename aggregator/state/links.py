"""The decision that an error continues an error of an earlier release. `aggregator.renames` says when it does.

A link consists of two decisions. An automatic merge joins the two errors, which every release understands. The decision
`continues` says which of the two is the newer name, so that the older name stays canonical. That decision is never
withdrawn. The link is in force for as long as its merge is, so a `split` on any node ends it.
"""

from collections.abc import Iterator
from typing import Annotated, NamedTuple

import msgspec

from aggregator.counts.tally import Name
from aggregator.state.entries import Decision


class Beginning(msgspec.Struct, frozen=True):
    """The first occurrence of the newer name."""

    at: Annotated[int, msgspec.Meta(ge=0, lt=2**47)]  # Unix milliseconds
    release: Name


class Link(NamedTuple):
    newer: str
    older: str
    began: Beginning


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
