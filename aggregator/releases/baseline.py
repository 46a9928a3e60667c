"""Chooses the baseline of a release: the release that it replaces, and with which the check compares it.

A deploy script can name the baseline. Otherwise the fleet must guess, because it sees errors rather than deploys. The
previous release is a poor guess if it ran only in staging or was rolled back, because its bugs would count as known.

The guess can be wrong. A rollback goes unnoticed if no older release has an error afterwards, and a beta is skipped
even if production has run it. Commits are ordered by their first error. So even with a named baseline, the bugs of a
stopped commit count as known if the running commit has never had an error, or had its first error later.
"""

from collections.abc import Sequence
from typing import NamedTuple

from aggregator.counts.day import DAY
from aggregator.counts.release_names import read_release
from aggregator.issues.life.release_order import Release, ReleaseOrder
from aggregator.issues.life.versions import is_below, is_prerelease, read_version

RECENT = 7 * DAY  # An older release is never taken for rolled back.
SHORT_LIVED = DAY  # A release whose errors lasted this long is never taken for rolled back.


class Baseline(NamedTuple):
    name: str  # It is empty for the first release of a service.
    later: frozenset[
        str
    ]  # These are the keys of the checked release and of all releases after the baseline.
    is_named: bool = False  # Otherwise it is the default.

    def makes_known(self, release: str) -> bool:
        """Whether an occurrence in this release makes an error known. An occurrence without a release does."""
        return read_release(release).key not in self.later


def choose_baseline(checked: Release, order: ReleaseOrder, against: str = "") -> Baseline:
    """The baseline that `against` names, or the default if `against` is empty or has no place in the order."""
    named = _place_named(against, checked, order) if against else None
    name, end = named or _place_default(checked, order)
    later = frozenset(each.key for each in (checked, *order.releases[end:]))
    return Baseline(name, later, is_named=named is not None)


def _place_named(against: str, checked: Release, order: ReleaseOrder) -> tuple[str, int] | None:
    """The name of the baseline, and the number of releases up to and including it."""
    selected = order.select(against)
    if others := [each for each in selected if each != checked]:
        return others[-1].name, order.releases.index(others[-1]) + 1
    if selected and read_release(against).key == checked.key:
        return None
    end = _place_by_version(read_release(against).key, checked, order.releases)
    return None if end is None else (against, end)


def _place_by_version(key: str, checked: Release, releases: Sequence[Release]) -> int | None:
    """The number of releases below a release that never had an error. It is None if its version does not tell."""
    version = read_version(key)
    if version is None or read_release(key).is_commit:
        return None
    series = {
        place: each
        for place, each in enumerate(releases)
        if (other := read_version(each.key)) and other.prefix == version.prefix
    }
    below = [place for place, each in series.items() if is_below(each.key, key)]
    above = [place for place, each in series.items() if each == checked or is_below(key, each.key)]
    if not series or series.keys() != {*below, *above}:  # Builds such as `0.1.0+4be1c07` have no order.
        return None
    return max(below) + 1 if below else min(above)


def _place_default(checked: Release, order: ReleaseOrder) -> tuple[str, int]:
    earlier = order.releases[: order.releases.index(checked)]
    skips_prereleases = not is_prerelease(checked.name)
    while earlier:
        candidate = earlier.pop()
        if skips_prereleases and is_prerelease(candidate.name):
            continue
        if not _looks_rolled_back(candidate, earlier, checked.first):
            return candidate.name, len(earlier) + 1
    return "", 0


def _looks_rolled_back(release: Release, older: Sequence[Release], deployed_at: float) -> bool:
    """The week is counted back from the deploy rather than from now, so that a verdict does not change with age."""
    if release.last < deployed_at - RECENT or release.last - release.first >= SHORT_LIVED:
        return False
    return any(each.last > release.last for each in older)
