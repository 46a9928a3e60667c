"""Decides whether two names mean the same release.

The library stores `shop@2.5.0` as it was sent, and the endpoint for Sentry stores it as `2.5.0`. People also type
the tag `v2.5.0`, or the first digits of a commit. All of these must find the release.
"""

import re
from collections.abc import Collection, Iterable
from functools import lru_cache
from typing import NamedTuple

COMMIT_DIGITS = 7  # This is the shortest abbreviation of a commit.

_HEX = re.compile(r"([0-9a-fA-F]{7,64})(~[0-9a-f]{8})?")  # `counted_name` ends a long name with a hash.
_TAG = re.compile(r"[vV](?=[0-9])")


class ReleaseName(NamedTuple):
    package: str  # This is the part before `@`, which may be missing.
    version: str
    is_commit: bool = False

    @property
    def key(self) -> str:
        """The text that all names of one release of a service have in common."""
        return self.version[:COMMIT_DIGITS] if self.is_commit else self.version


@lru_cache(maxsize=8_192)
def read_release(name: str) -> ReleaseName:
    package, _, version = name.rpartition("@")
    if not version or "://" in name:
        return ReleaseName("", name)
    found = _HEX.fullmatch(version)
    # A short run of decimal digits is more likely a build number or a date.
    if found and (not found[1].isdecimal() or len(found[1]) >= 3 * COMMIT_DIGITS):
        return ReleaseName(package, found[1].lower(), is_commit=True)
    return ReleaseName(package, version[1:] if _TAG.match(version) else version)


def shorten_release(name: str) -> str:
    """A commit is shown with seven digits, which every command accepts."""
    release = read_release(name)
    return release.key if release.is_commit else name


def is_same_release(one: str, other: str) -> bool:
    first, second = read_release(one), read_release(other)
    if first.package and second.package and first.package != second.package:
        return False
    short, long = sorted((first, second), key=lambda each: len(each.version))
    if long.is_commit and len(short.version) >= COMMIT_DIGITS:
        return long.version.startswith(short.version)
    return short.version == long.version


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
