"""Chooses the baseline of a release: the release that it replaces, and with which the check and issues compare it.

A deploy script can name the baseline, and a release that has announced itself has a record of what it replaced.
Otherwise the fleet must guess, because it sees errors rather than deploys. The previous release is a poor guess if it
ran only in staging or was rolled back, because its bugs would count as known.

The guess can be wrong. A rollback goes unnoticed if no older release has an error afterwards, and a beta is skipped
even if production has run it. Without announcements, commits are ordered by their first error. So even with a named
baseline, the bugs of a stopped commit count as known if the running commit had its first error later, or never.
"""

from collections.abc import Sequence
from typing import NamedTuple

from aggregator.base.times import DAY
from aggregator.counts.history import KEPT_DAYS
from aggregator.counts.release_names import read_release
from aggregator.counts.tally import ServiceFilter
from aggregator.knowledge.deploys.deployments import Deployment, Deployments
from aggregator.knowledge.deploys.release_order import (
    Release,
    ReleaseOrder,
    find_introduction,
    list_failed_releases,
    order_releases,
)
from aggregator.knowledge.deploys.versions import (
    is_below,
    is_prerelease,
    normalize_version,
    read_version,
)
from aggregator.knowledge.totals import Knowledge, services_of
from aggregator.state.lookups import runs_of
from aggregator.state.runs import ServiceRuns

RECENT = 7 * DAY  # An older release is never taken for rolled back.
SHORT_LIVED = DAY  # A release whose errors lasted this long is never taken for rolled back.


class Baseline(NamedTuple):
    name: str  # It is empty for the first release of a service.
    later: frozenset[
        str
    ]  # The releases with these keys, including the checked one, make no error known.
    is_named: bool  # Otherwise it is the default.
    # An occurrence without a release may be a developer's run of the new code. So it makes an error known only if the
    # error began before this time: before the service named any release, or before the counts by release begin.
    unnamed_before: float

    def makes_known(self, release: str) -> bool:
        """Whether this release is the baseline or older. Occurrences without a release count as older."""
        return read_release(release).key not in self.later


def choose_baseline(
    checked: Release, order: ReleaseOrder, against: str = "", deployments: Deployments | None = None
) -> Baseline:
    """The baseline that `against` names, or the default if `against` is empty or has no place in the order.

    A release reaches production last, so the environment of its latest deployment decides what it has replaced.
    """
    own = deployments.find(checked) if deployments else []
    named = _place_named(against, checked, order) if against else None
    replaced = _place_replaced(own[-1], checked, order) if own else None
    name, end = named or replaced or _place_default(checked, order)
    later = {each.key for each in (checked, *order.releases[end:])}
    if deployments and own:
        later |= _list_unshipped(read_release(name).key, own[-1].runs, deployments.everywhere)
        later |= _list_rolled_back(read_release(name).key, own[-1].runs)
    named_since = min(each.first for each in order.releases)
    unnamed_before = max(named_since, checked.first - KEPT_DAYS * DAY)
    return Baseline(name, frozenset(later), named is not None, unnamed_before)


def find_release_before(group: str, release: str, known: Knowledge, services: ServiceFilter) -> str:
    """The baseline of `release`, if a canonical group is new in `release`. Otherwise it is empty."""
    for service in sorted(services_of(group, known, services)):
        order = order_releases(known.ledger, service).get(service)
        introducing = find_introduction(group, service, order, known) if order else None
        if order and introducing and introducing == order.find(release):
            return _name_baseline(introducing, order, known)
    return ""


def find_baseline(group: str, release: str, known: Knowledge, services: ServiceFilter) -> str:
    """The baseline of `release` in a service where it has had a canonical group. It is empty if there is none."""
    for service in sorted(services_of(group, known, services)):
        order = order_releases(known.ledger, service).get(service)
        failed = order.find(release) if order else None
        if order and failed and release in list_failed_releases(group, service, known):
            return _name_baseline(failed, order, known)
    return ""


def _name_baseline(release: Release, order: ReleaseOrder, known: Knowledge) -> str:
    runs = runs_of(known.shared).get(release.service, ())
    deployments = Deployments(runs, environment="", now=release.first)
    return choose_baseline(release, order, deployments=deployments).name


def _place_replaced(
    deployment: Deployment, checked: Release, order: ReleaseOrder
) -> tuple[str, int] | None:
    for candidate in map(order.find, deployment.list_replaced()):
        if candidate is None or candidate == checked:
            continue
        if is_prerelease(checked.name) or not is_prerelease(candidate.name):
            return candidate.name, order.releases.index(candidate) + 1
    return None


def _list_unshipped(baseline: str, runs: ServiceRuns, everywhere: Sequence[Deployment]) -> set[str]:
    """The keys of the releases that had not reached the environment of `runs` when the baseline did.

    Staging may have run such a commit before a hotfix became the baseline, so its place in the order is too early.
    """
    keys = [read_release(each.name).key for each in runs.releases]
    if baseline not in keys:
        return set()
    shipped = {*keys[: keys.index(baseline) + 1], *(key for key in keys if is_below(key, baseline))}
    recorded_since = runs.releases[0].first_start  # Any release may have run here before this time.
    recent = (each.started for each in everywhere if each.started.run.last_seen >= recorded_since)
    return {read_release(each.name).key for each in recent} - shipped


def _list_rolled_back(baseline: str, runs: ServiceRuns) -> set[str]:
    """The keys of short-lived releases that the baseline does not descend from, such as a canary before a hotfix."""
    started = next((each for each in runs.releases if read_release(each.name).key == baseline), None)
    if started is None:
        return set()
    lineage = {started.name, *Deployment(started, runs).list_replaced()}
    return {
        read_release(each.name).key
        for each in runs.releases
        if each.name not in lineage and each.replaces in lineage
        if each.run.last_seen - each.first_start < SHORT_LIVED and not each.is_running(runs.last_seen)
    } - {baseline}


def _place_named(against: str, checked: Release, order: ReleaseOrder) -> tuple[str, int] | None:
    """The name of the baseline, and the number of releases up to and including it."""
    selected = order.select(against)
    if others := [each for each in selected if each != checked]:
        return others[-1].name, order.releases.index(others[-1]) + 1
    if selected and checked.key in (
        read_release(against).key,
        read_release(normalize_version(against)).key,
    ):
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
