"""Finds the releases that cannot have a fix, because their version is below one that failed.

Only versions of one user, service and prefix are compared: `app@2.3.7` is below `app@2.4.0`, but not below `web@3`.
"""

import re
from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from aggregator.counts.tally import Tally, UserRelease
from aggregator.issues.life.releases import Span

_DOTTED = re.compile(r"[0-9]+(?:\.[0-9]+)+")  # an ending such as `-rc1` or `+build` may follow
# `v41` or `build-41`. With seven digits, it may be a commit.
_SINGLE = re.compile(r"(?<![0-9A-Za-z])v?([0-9]{1,6})\Z")

Series = tuple[int, str, str]  # user, service and prefix


class Version(NamedTuple):
    prefix: str
    numbers: tuple[int, ...]  # without zeros at the end, so that 2.4 is 2.4.0


def read_version(release: str) -> Version | None:
    """None if the release has no order, as a commit."""
    if found := _DOTTED.search(release, release.rfind("@") + 1):
        start, numbers = found.start(), [int(each) for each in found[0].split(".")]
    elif found := _SINGLE.search(release):
        start, numbers = found.start(1), [int(found[1])]
    else:
        return None
    while numbers and not numbers[-1]:
        numbers.pop()
    return Version(release[:start], tuple(numbers))


def find_lower_releases(spans: Sequence[Span], at: float, failed: Collection[str]) -> set[UserRelease]:
    """The releases below one that failed before the moment `at`. `failed`: some that are known to have."""
    highest: dict[Series, tuple[int, ...]] = {}
    seen: set[tuple[Series, str, tuple[int, ...]]] = set()
    for span in spans:
        names = list(span.releases)
        earlier = names if span.counts.last <= at else names[:1] if span.counts.first <= at else []
        for series, name, numbers in _read_versions(span):
            seen.add((series, name, numbers))
            if name in earlier or name in failed:
                highest[series] = max(numbers, highest.get(series, ()))
    return {(series[0], name) for series, name, numbers in seen if numbers < highest.get(series, ())}


def _read_versions(span: Span) -> Iterator[tuple[Series, str, tuple[int, ...]]]:
    counts = span.counts
    service = counts.service if isinstance(counts, Tally) else min(counts.services, default="")
    for name in span.releases:
        if version := read_version(name):
            yield (span.user, service, version.prefix), name, version.numbers
