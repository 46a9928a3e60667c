"""When the fleet first and last saw each release of each service.

A tally does not record when each of its releases failed, and the daily history knows even less. But a node receives a
tally soon after it changes, and can see whose count has grown. So each version of a tally gives two bounds for a
release: a time by which it had failed, and a time at or after which it failed. The node keeps the tightest bounds.

The first start of a release in an environment is also a sighting, so a release without errors can have one.
"""

from collections.abc import Iterable

import msgspec

from aggregator.counts.tally import OTHER, Moment, Name, Tally, Total

SIGHTINGS = 5_000  # A node stores the releases that it saw most recently.


class Sighting(msgspec.Struct, array_like=True, gc=False):
    service: Name
    release: Name
    first: Moment
    last: Moment  # It may precede `first` if the release was only seen in counts that it shared.


class Sightings:
    """Collects sightings in memory, one for each service and release."""

    def __init__(self, stored: Iterable[Sighting] = ()) -> None:
        self._found = {(each.service, each.release): each for each in stored}

    def to_list(self) -> list[Sighting]:
        return list(self._found.values())

    def note_counts(self, service: str, counted: Tally | Total, before: Tally | None = None) -> None:
        """`before` is the previous version of this tally, if the node had one."""
        releases = counted.releases
        # Only the first release has a known beginning, and only if every occurrence named a release.
        first = counted.first if sum(releases.values()) >= counted.count else counted.last
        for release, count in releases.items():
            has_latest = count > before.releases.get(release, 0) if before else count >= counted.count
            if release != OTHER:
                self.note(service, release, first, counted.last if has_latest else counted.first)
            first = counted.last

    def note(self, service: str, release: str, first: float, last: float) -> None:
        if known := self._found.get((service, release)):
            known.first, known.last = min(known.first, first), max(known.last, last)
        else:
            self._found[service, release] = Sighting(service, release, first, last)
