"""Applies the record of running releases to an issue. Services that announce nothing have no such record."""

from collections.abc import Collection, Iterable, Mapping, Sequence

from aggregator.base.times import DAY
from aggregator.counts.release_names import read_release
from aggregator.counts.tally import UserRelease
from aggregator.knowledge.deploys.releases import Span
from aggregator.knowledge.deploys.versions import is_below, read_version
from aggregator.knowledge.totals import Knowledge
from aggregator.state import SharedState
from aggregator.state.lookups import runs_of
from aggregator.state.runs import KEPT_RELEASES

STOPPED_AFTER = 2 * DAY  # A nightly job does not count as stopped between its runs.

FirstStarts = Mapping[str, float]  # Unix seconds by the key of a release, in one service and environment


def list_first_starts(services: Iterable[str], known: Knowledge) -> list[FirstStarts]:
    """Releases that an environment may have evicted are dated by their sightings, which needs the disk."""
    found: list[FirstStarts] = []
    for service in services:
        for runs in runs_of(known.shared).get(service, ()):
            is_full = len(runs.releases) >= KEPT_RELEASES
            sightings = known.ledger.list_sightings(service) if is_full else ()
            starts = {read_release(each.release).key: each.first for each in sightings}
            found.append(
                starts | {read_release(each.name).key: each.first_start for each in runs.releases}
            )
    return found


def find_earlier_commits(
    spans: Sequence[Span], environments: Sequence[FirstStarts], unfixed: Collection[str]
) -> set[UserRelease]:
    """The commits that started before an unfixed release in every environment in which they ran."""
    if not environments:
        return set()
    failed = {(span.user, name) for span in spans for name in span.releases if name}
    return {(user, name) for user, name in failed if _is_earlier(name, environments, unfixed)}


def _is_earlier(name: str, environments: Sequence[FirstStarts], unfixed: Collection[str]) -> bool:
    release = read_release(name)
    if read_version(release.key) and not release.commit:
        return False
    others = [read_release(each).key for each in unfixed if not is_below(each, name)]
    ran_in = [starts for starts in environments if release.key in starts]
    return bool(ran_in) and all(
        any(starts[release.key] < starts.get(other, 0) for other in others) for starts in ran_in
    )


def find_stopped_services(services: Iterable[str], shared: SharedState, now: float) -> dict[str, int]:
    """When each service that no longer runs in any environment was last seen running, in Unix seconds."""
    every = runs_of(shared)
    last_seen = {name: max(each.last_seen for each in every[name]) for name in services if name in every}
    return {name: at for name, at in last_seen.items() if at < now - STOPPED_AFTER}
