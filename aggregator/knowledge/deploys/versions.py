"""Finds the releases that cannot have a fix, because their version is below one that failed.

Only versions of one user, service and prefix are compared: `app@2.3.7` is below `app@2.4.0`, but not below `web@3`.
If the numbers are equal, the ending decides: `-preview.3` is below `-rc.1`, and the build `+38` is below `+41`.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import TYPE_CHECKING, NamedTuple

from aggregator.base.times import DAY
from aggregator.counts.facets import count_facets
from aggregator.counts.release_names import read_release, trim_release
from aggregator.counts.tally import Tally, UserRelease
from aggregator.knowledge.deploys.releases import Span

if TYPE_CHECKING:
    from packaging.version import Version as Stage

_DOTTED = re.compile(r"[0-9]+(?:\.[0-9]+)+")  # an ending such as `-rc1` or `+build` may follow
# `v41` or `build-41`. With seven digits, it may be a commit.
_SINGLE = re.compile(r"(?<![0-9A-Za-z])v?([0-9]{1,6})\Z")
_DESCRIBED = re.compile(r"\A-([0-9]+)-g[0-9a-f]+\Z")  # `git describe` counts the commits after a tag.
_PREVIEW = re.compile(r"\A[-._]?pre(?:view)?(?![a-z])", re.IGNORECASE)
_PRERELEASE = re.compile(
    r"[-._]?(?:(?:dev|snapshot|alpha|beta|preview|pre|rc)(?![a-z])|[abc][-.]?[0-9])", re.IGNORECASE
)
_NUMBERED = re.compile(r"-[0-9]+")  # npm puts `2.4.0-1` below `2.4.0`, and Debian puts it above.
_BUILD = re.compile(
    r"(?:build[.-]?)?([0-9]+(?:\.[0-9]+)*)"
)  # Any other build, such as a commit, has no order.

Series = tuple[int, str, str]  # user, service and prefix


class Version(NamedTuple):
    prefix: str
    numbers: tuple[int, ...]  # without zeros at the end, so that 2.4 is 2.4.0


class _Ending(NamedTuple):
    stage: Stage  # This is the ending up to `+`, such as `-rc.1`, as an ending of the version 0.
    build: tuple[int, ...]  # It is empty if there is no build number.
    is_preview: (
        bool  # `packaging` reads a preview as a release candidate, but .NET publishes previews first.
    )
    is_numbered: bool  # The stage is only a number, so it has an order only among such stages.


@lru_cache(maxsize=8_192)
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


def is_below(release: str, other: str) -> bool:
    """Whether the version of `release` is lower. It is False if the two have no order."""
    version, others = read_version(release), read_version(other)
    if not version or not others or version.prefix != others.prefix:
        return False
    if version.numbers != others.numbers:
        return version.numbers < others.numbers
    ending, other_ending = _read_ending(release), _read_ending(other)
    if not ending or not other_ending or ending.is_numbered != other_ending.is_numbered:
        return False
    if (
        ending.is_preview != other_ending.is_preview
        and _is_candidate(ending)
        and _is_candidate(other_ending)
    ):
        return ending.is_preview
    if ending.stage != other_ending.stage:
        return ending.stage < other_ending.stage
    return bool(ending.build and other_ending.build) and ending.build < other_ending.build


def is_prerelease(release: str) -> bool:
    """Whether the version is a dev, snapshot, alpha, beta, preview or rc release."""
    return bool(_PRERELEASE.match(_find_ending(read_release(release).bare_version)))


def normalize_version(release: str) -> str:
    """The name that Python's packaging tools give a version, such as `2.5.0rc1` for `v2.5.0-rc.1`. Other names stay."""
    from packaging import version

    name = read_release(release)
    if not _DOTTED.match(name.version):
        return release
    try:
        normalized = str(version.Version(name.version))
    except ValueError:
        return release
    return f"{name.package}@{normalized}" if name.package else normalized


def _find_ending(release: str) -> str:
    found = _DOTTED.search(release, release.rfind("@") + 1)
    return release[found.end() :] if found else ""


def _is_candidate(ending: _Ending) -> bool:
    return ending.stage.pre is not None and ending.stage.pre[0] == "rc"


@lru_cache(maxsize=1_024)
def _read_ending(release: str) -> _Ending | None:
    """The text after the numbers. It is None if that text has no known order, as in `2.4.0-hotfix`."""
    from packaging import version  # Few fleets have two releases with the same numbers.

    stage, _, build = _find_ending(trim_release(release)).partition("+")
    try:
        parsed = version.Version("0" + _DESCRIBED.sub(r".post\1", stage))
    except version.InvalidVersion:
        return None
    numbers = _BUILD.fullmatch(build)
    return _Ending(
        stage=parsed,
        build=tuple(map(int, numbers[1].split("."))) if numbers else (),
        is_preview=bool(_PREVIEW.match(stage)),
        is_numbered=bool(_NUMBERED.fullmatch(stage)),
    )


def find_lower_releases(spans: Sequence[Span], at: float, failed: Collection[str]) -> set[UserRelease]:
    """The releases that are too old to have a fix that was made at `at`. `failed`: some that had failed by then."""
    by_series: dict[Series, dict[str, list[Span]]] = {}
    for span in spans:
        for series, name in _list_versions(span):
            by_series.setdefault(series, {}).setdefault(name, []).append(span)
    return {
        (user, name)
        for (user, _, _), releases in by_series.items()
        for name in _select_lower(releases, at, failed)
    }


def _select_lower(releases: Mapping[str, list[Span]], at: float, failed: Collection[str]) -> list[str]:
    """`releases`: the spans of each release of one series."""
    last_failures: dict[str, float] = {}
    environments = set[str]()
    for name, spans in releases.items():
        for span in spans:
            counts = span.counts
            is_first = name == next(iter(span.releases))
            if counts.last <= at or (counts.first <= at and (is_first or name in failed)):
                last_failures[name] = max(min(counts.last, at), last_failures.get(name, 0.0))
                environments.update(each.environment.casefold() for each in count_facets(counts, ""))
        if name in failed:
            last_failures.setdefault(name, 0.0)
    if len(environments) < 2:
        return [name for name in releases if any(is_below(name, each) for each in last_failures)]
    # Counts do not say which release ran where. Staging may be ahead, so a hotfix for production can be below it.
    latest = max(last_failures.values())
    start = (at if latest >= at - DAY else latest) - DAY
    running = [name for name, last in last_failures.items() if last >= start]
    return [name for name in releases if all(is_below(name, each) for each in running)]


def _list_versions(span: Span) -> Iterator[tuple[Series, str]]:
    counts = span.counts
    service = counts.service if isinstance(counts, Tally) else min(counts.services, default="")
    for name in span.releases:
        if version := read_version(name):
            yield (span.user, service, version.prefix), name
