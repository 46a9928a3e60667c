"""The releases of a service in order, and the release that introduced an error.

Releases with comparable versions are ordered by version. All others, such as commits, are ordered by the time at which
the fleet first saw them. That is their first start if they announce themselves, and otherwise their first error.
"""

from collections.abc import Collection, Iterable
from functools import cmp_to_key
from typing import NamedTuple

from aggregator.counts.ledger import Ledger
from aggregator.counts.release_names import (
    is_same_release,
    read_release,
    remove_ref_prefix,
    trim_release,
)
from aggregator.counts.sightings import Sighting
from aggregator.counts.tally import OTHER, counted_name
from aggregator.knowledge.deploys.releases import UNNAMED, find_spans
from aggregator.knowledge.deploys.versions import is_below, normalize_version, read_version
from aggregator.knowledge.first_seen import find_first_seen
from aggregator.knowledge.totals import Knowledge, signatures_of


class Release(NamedTuple):
    service: str
    name: str  # This is the name under which the fleet first saw it.
    key: str  # See `ReleaseName.key`.
    first: float  # Its first start or first error was at this time, in Unix seconds.
    last: float  # Its last error, or a later first start in some environment, was at this time.


class ReleaseOrder:
    """The releases of one service, the oldest first."""

    def __init__(self, sightings: Iterable[Sighting]) -> None:
        by_key: dict[str, Release] = {}
        for each in sorted(sightings, key=lambda each: (each.first, each.release)):
            key = read_release(each.release).key
            known = by_key.get(key) or Release(
                each.service, trim_release(each.release), key, each.first, 0.0
            )
            by_key[key] = known._replace(last=max(known.last, each.first, each.last))
        self.releases = _sort_versions(list(by_key.values()))
        self._service = self.releases[0].service if self.releases else ""
        self._places = {release.key: place for place, release in enumerate(self.releases)}

    def find(self, name: str) -> Release | None:
        place = self._places.get(read_release(name).key)
        return None if place is None else self.releases[place]

    def select(self, name: str) -> list[Release]:
        """The releases that a person's name for a release selects. A bare version selects its newest build."""
        return self._select_spelling(name) or self._select_spelling(normalize_version(name))

    def _select_spelling(self, name: str) -> list[Release]:
        # The counts shorten a long name, and where they cut it depends on whether it begins with its package.
        name = remove_ref_prefix(name)
        wanted, version = read_release(name), name.rpartition("@")[2]
        names = [counted_name(name), counted_name(version), counted_name(f"{self._service}@{version}")]
        candidates = [
            each
            for each in self.releases
            if not wanted.package or read_release(each.name).package in ("", wanted.package)
        ]
        found = [each for each in candidates if any(is_same_release(one, each.name) for one in names)]
        if (
            not found and wanted.commit
        ):  # A Docker tag such as `sha-4be1c07` names the same code in another form.
            found = [each for each in candidates if is_same_release(wanted.commit, each.name)]
        builds = [
            each for each in candidates if read_release(each.name).bare_version == wanted.bare_version
        ]
        is_bare = wanted.version == wanted.bare_version
        # A name with a build selects the bare version only if the programs never report their builds.
        return found or (
            builds[-1:] if is_bare or [each.key for each in builds] == [wanted.bare_version] else []
        )

    def with_release(self, name: str, now: float) -> ReleaseOrder:
        """The order after a release that has had no error has its first one."""
        sightings = [Sighting(each.service, each.name, each.first, each.last) for each in self.releases]
        return ReleaseOrder([*sightings, Sighting(self._service, name, now, now)])

    def find_previous(self, release: Release) -> Release | None:
        place = self._places[release.key]
        return self.releases[place - 1] if place else None

    def find_introducing(self, first_release: str, failed: Collection[str]) -> Release | None:
        """The release in which an error is new. `failed` has all releases of the error, with `UNNAMED` for none."""
        release = self.find(first_release)
        if release is None or UNNAMED in failed:
            return None
        place = self._places[release.key]
        is_oldest = all(self._places.get(read_release(name).key, place) >= place for name in failed)
        return release if is_oldest else None


def _sort_versions(by_time: list[Release]) -> list[Release]:
    """The releases of each series trade their places among themselves, until they are in the order of versions."""
    series: dict[str, list[int]] = {}
    for place, release in enumerate(by_time):
        if not read_release(release.name).is_commit and (version := read_version(release.key)):
            series.setdefault(version.prefix, []).append(place)
    ordered = list(by_time)
    for places in series.values():
        releases = sorted((by_time[place] for place in places), key=cmp_to_key(_compare_versions))
        for place, release in zip(places, releases, strict=True):
            ordered[place] = release
    return ordered


def _compare_versions(one: Release, other: Release) -> int:
    return is_below(other.key, one.key) - is_below(one.key, other.key)


def order_releases(ledger: Ledger, service: str | None = None) -> dict[str, ReleaseOrder]:
    """The order of each service that has releases, or of this one service."""
    by_service: dict[str, list[Sighting]] = {}
    for each in ledger.list_sightings(service):
        by_service.setdefault(each.service, []).append(each)
    return {name: ReleaseOrder(sightings) for name, sightings in sorted(by_service.items())}


def list_failed_releases(group: str, service: str, known: Knowledge) -> set[str]:
    """The releases in which a service had a canonical group within 30 days, with `UNNAMED` for none."""
    failed = set[str]()
    for _, counts in find_spans(
        signatures_of(group, known), known.ledger, known.history, service.__eq__
    ):
        failed.update(counts.releases.keys() - {OTHER})
        if sum(counts.releases.values()) < counts.count:
            failed.add(UNNAMED)
    return failed


def find_introduction(group: str, service: str, order: ReleaseOrder, known: Knowledge) -> Release | None:
    """The release in which a canonical group is new to a service. Merged errors go by their oldest member."""
    first = find_first_seen(group, known, service.__eq__)
    if not first or not order.find(first.release):
        return None
    return order.find_introducing(first.release, list_failed_releases(group, service, known))
