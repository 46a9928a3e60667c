"""Formats of f80939c that no migration can rewrite, because they are signed or stand on GitHub.

Each function translates plain data into today's form. The caller then checks it like any other input.
`node/upgrade/` has the formats that are only on this machine's disk.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Annotated, Any

import msgspec

USER = 2**32 - 1  # f80939c did not record who reported an error. The kernel gives this id to no user
# In an issue without a stack trace. The second one is from the releases shortly after f80939c.
FORMER_NO_TRACE = (
    "No full record could be had from the nodes that saw it; the counts are exact all the same.",
    "No machine that saw it could send a stack trace.",
)

_Count = Annotated[int, msgspec.Meta(ge=1, le=2**53)]
_Names = Annotated[dict[str, _Count], msgspec.Meta(max_length=5)]


class _Tally(msgspec.Struct, array_like=True):
    """It counts all services of an error together."""

    signature: str
    count: _Count
    first: float
    last: float
    severity: int
    root: str
    title: str
    kin: str
    services: _Names
    releases: _Names
    samples: tuple[str, ...]


_bodies = msgspec.msgpack.Decoder(Annotated[list[_Tally], msgspec.Meta(max_length=64)])


def upgrade_tallies(body: bytes) -> list[tuple[Any, ...]]:
    """The fields of one tally for each error and service in the body of a page. Raises ValueError."""
    tallies: list[tuple[Any, ...]] = []
    for old in _bodies.decode(body):
        group = "" if old.root == old.signature else old.root
        common = (old.first, old.last, old.severity, group, old.title, old.kin)
        for service, count, releases in split_by_service(old.count, old.services, old.releases):
            tallies.append((old.signature, count, *common, service, USER, releases, old.samples))
    return tallies


def split_by_service(
    count: int, services: Mapping[str, int], releases: Mapping[str, int]
) -> Iterator[tuple[str, int, dict[str, int]]]:
    """Each service with its count and its share of the releases. All sums stay the same.

    Nothing tells which service ran which release, so they are paired in the order in which they first occurred.
    """
    unnamed = count - sum(services.values())
    left = dict(releases)
    for service, own in [*services.items(), *([("", unnamed)] if unnamed else [])]:
        share: dict[str, int] = {}
        room = own
        for release in left:
            if taken := min(left[release], room):
                share[release] = taken
                left[release] -= taken
                room -= taken
        yield service, own, share


def upgrade_claim(fields: dict[str, Any]) -> dict[str, Any]:
    return {"group": fields["root"], **fields} if "root" in fields else fields


def former_event(event: str) -> str:
    """The name that the marker of a comment had. That of a duplicate named only the original."""
    return re.sub(r"^duplicate-\d++-", "duplicate-", event)


_STATUS = re.compile(
    r"<!-- error-aggregator-status (count=\d++) ever=\d++ (first=\d++)[.\d]*+ (last=\d++)[.\d]*+"
    r" severity=\d nodes=\d++ services=[^\s<]*+ releases=[^\s<]*+ (reopened=\d++) (updated=\d++)[.\d]*+"
    r" as_of=[.\d]++ -->"
    r"(?:(?>(?:\r?\n\|[^\r\n]*+){1,12})\s*+<!-- /error-aggregator-status -->)?"
)


def upgrade_status(body: str) -> str:
    """The body of an issue with today's hidden numbers in the place of the old ones and their table."""
    return _STATUS.sub(r"<!-- error-aggregator-status \1 \2 \3 \4 \5 -->", body, count=1)
