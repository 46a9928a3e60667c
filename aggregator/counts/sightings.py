"""When the fleet first and last saw each release of each service.

A tally does not record when each of its releases began to fail, and the daily history knows even less. But a node
receives a tally soon after it changes. So the node notes the time whenever it counts a release, and keeps the earliest.
"""

from collections.abc import Iterable

import msgspec

from aggregator.counts.tally import OTHER, Moment, Name, Tally, Total

SIGHTINGS = 5_000  # A node stores the releases that failed most recently.


class Sighting(msgspec.Struct, array_like=True, gc=False):
    service: Name
    release: Name
    first: Moment
    last: Moment


class Sightings:
    """Collects sightings in memory, one for each service and release."""

    def __init__(self, stored: Iterable[Sighting] = ()) -> None:
        self._found = {(each.service, each.release): each for each in stored}

    def to_list(self) -> list[Sighting]:
        return list(self._found.values())

    def note_counts(self, service: str, counted: Tally | Total) -> None:
        releases, last = counted.releases, counted.last
        # Only the first release has a known beginning, and only if every occurrence named a release.
        first = counted.first if sum(releases.values()) >= counted.count else last
        for release in releases:
            if release != OTHER:
                self.note(service, release, first, last)
            first = last

    def note(self, service: str, release: str, first: float, last: float) -> None:
        if known := self._found.get((service, release)):
            known.first, known.last = min(known.first, first), max(known.last, last)
        else:
            self._found[service, release] = Sighting(service, release, first, last)
