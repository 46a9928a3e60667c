"""Decides whether two names mean the same release.

The library stores `shop@2.5.0` as it was sent, and the endpoint for Sentry stores it as `2.5.0`. People also type
the tag `v2.5.0`, the ref `refs/tags/v2.5.0`, or the first digits of a commit, which may be the build of a version, as
in `2.5.0+4be1c07`. All of these must find the release.
"""

import re
from collections.abc import Collection, Iterable
from functools import lru_cache
from typing import NamedTuple

from aggregator.counts.tally import counted_name

COMMIT_DIGITS = 7  # This is the shortest abbreviation of a commit.

_BLANKS = (
    " \t\r\n\u00a0\ufeff"  # A name that was read from a file has a line break, or a byte order mark.
)
_SHORTENED = "~[0-9a-f]{8}"  # `counted_name` ends a long name with a hash.
_HEX = re.compile(rf"([0-9a-fA-F]{{7,64}})({_SHORTENED})?")
_TAG = re.compile(r"[vV](?=[0-9])")
# Examples are `+4be1c07`, `+sha.4be1c07`, `-5-g4be1c07-dirty` from git, and `+g4be1c07.d20261231` from setuptools-scm.
_ENDING_COMMIT = re.compile(
    rf"(?:[+-]|\+[0-9a-z]{{1,12}}\.)(?P<mark>g?)(?P<digits>[0-9a-fA-F]{{7,64}})"
    rf"(?:(?P<dirty>[.-]dirty|\.d[0-9]{{8}})|{_SHORTENED})?\Z"
)


class ReleaseName(NamedTuple):
    package: str  # This is the part before `@`, which may be missing.
    version: str
    is_commit: bool = False

    @property
    def key(self) -> str:
        """The text that all names of one release of a service have in common."""
        if self.is_commit:
            return self.version[:COMMIT_DIGITS]
        if found := _find_ending_commit(self.version):
            start = self.version[: found.start("digits")]
            return start + found["digits"][:COMMIT_DIGITS].lower() + (found["dirty"] or "")
        return self.version

    @property
    def commit(self) -> str:
        """The digits of the commit that the name is or ends with. It is empty if the name has no commit."""
        if self.is_commit:
            return self.version
        found = _find_ending_commit(self.version)
        return found["digits"].lower() if found else ""

    @property
    def bare_version(self) -> str:
        """The version without its build, such as `2.5.0` for `2.5.0+41` and for `2.5.0-4be1c07`."""
        version = self.version.partition("+")[0]
        found = _find_ending_commit(version)
        return version[: found.start()] if found else version


def trim_release(name: str) -> str:
    return name.strip(_BLANKS)


def counted_release(given: str) -> str:
    """The name under which a release is counted. See `counted_name`."""
    return counted_name(trim_release(given))


def remove_ref_prefix(name: str) -> str:
    """The tag that a ref such as `refs/tags/v2.5.0` names. Any other name is only trimmed."""
    return trim_release(name).removeprefix("refs/tags/")


@lru_cache(maxsize=8_192)
def read_release(name: str) -> ReleaseName:
    name = remove_ref_prefix(name)  # Version 0.9.0 stored names without trimming them.
    package, _, version = name.rpartition("@")
    if not version or "://" in name:
        return ReleaseName("", name)
    found = _HEX.fullmatch(version)
    if found and _is_commit(found[1]):
        return ReleaseName(package, found[1].lower(), is_commit=True)
    return ReleaseName(package, version[1:] if _TAG.match(version) else version)


def _is_commit(digits: str) -> bool:
    """A short run of decimal digits is more likely a build number or a date."""
    return not digits.isdecimal() or len(digits) >= 3 * COMMIT_DIGITS


@lru_cache(maxsize=8_192)
def _find_ending_commit(version: str) -> re.Match[str] | None:
    found = _ENDING_COMMIT.search(version)
    return found if found and (found["mark"] or _is_commit(found["digits"])) else None


def shorten_release(name: str) -> str:
    """A commit is shown with seven digits, which every command accepts."""
    name, release = trim_release(name), read_release(name)
    if release.is_commit:
        return release.key
    return name.removesuffix(release.version) + release.key


def is_same_release(one: str, other: str) -> bool:
    first, second = read_release(one), read_release(other)
    if first.package and second.package and first.package != second.package:
        return False
    if _abbreviates_commit(first, second) or _abbreviates_commit(second, first):
        return True
    shorter, longer = sorted((first.commit, second.commit), key=len)
    return first.key == second.key and longer.startswith(shorter)


def _abbreviates_commit(alone: ReleaseName, other: ReleaseName) -> bool:
    """Whether `alone` consists of the commit of `other`. Either of the two may have more of its digits."""
    digits = alone.version.lower()
    if not _HEX.fullmatch(digits):
        return False
    if (
        not other.commit
    ):  # One in 27 abbreviated commits has only decimal digits, and looks like a build number.
        found = _ENDING_COMMIT.search(other.version)
        return bool(
            found
            and (digits == found["digits"] or (alone.is_commit and digits.startswith(found["digits"])))
        )
    return other.commit.startswith(digits) or (alone.is_commit and digits.startswith(other.commit))


def find_named_service(release: str, services: Collection[str]) -> str:
    """The service that a name such as `shop@2.5.0` begins with. It is empty if the fleet has no such service."""
    package = read_release(release).package
    return package if package in services else ""


def selects_release(wanted: str, named_service: str, release: str, service: str) -> bool:
    """Whether the name `wanted` selects this release of this service.

    `shop@2.5.0` must not select the 2.5.0 of another service. `named_service` comes from `find_named_service`.
    """
    if named_service not in ("", service) and not read_release(release).package:
        return False
    return is_same_release(wanted, release)


class ReleaseSet:
    """Contains every name of the given releases."""

    def __init__(self, releases: Iterable[str]) -> None:
        self._releases = set(releases)

    def __contains__(self, name: object) -> bool:
        return isinstance(name, str) and any(is_same_release(name, each) for each in self._releases)
