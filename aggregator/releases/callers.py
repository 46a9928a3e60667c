"""Compares each caller of a joined bug with the baseline, so that an old bug does not excuse a new or rising caller."""

from typing import NamedTuple

from aggregator.base.steps import Slowly
from aggregator.counts.trend import Part
from aggregator.grouping.callers.listing import name_callers, sort_by_caller
from aggregator.knowledge.deploys.baseline import Baseline
from aggregator.knowledge.deploys.release_order import Release
from aggregator.knowledge.first_seen import FirstSeen, date_groups
from aggregator.knowledge.totals import Knowledge, Policy, find_closing
from aggregator.releases.counting import Counted, Origin, ReleaseCounter, list_releases
from aggregator.releases.rising import Surge, find_surge
from aggregator.state import kinds
from aggregator.state.callers import is_by_person
from aggregator.state.lookups import is_merged_by_person


class ChangedCaller(NamedTuple):
    """A caller that is new in a release, or that is rising."""

    name: str
    function: str  # People recognise the caller by this function.
    counted: Counted  # These are the caller's occurrences in the release.
    first_release: str
    surge: Surge | None  # A new caller has none.
    is_accepted: bool  # The caller had already failed when a person muted or declined the bug.


class CallerJudge:
    def __init__(self, known: Knowledge, policy: Policy, counter: ReleaseCounter, now: float) -> None:
        self._known, self._policy, self._counter, self._now = known, policy, counter, now

    def find_changed(
        self, group: str, release: Release, baseline: Baseline
    ) -> Slowly[list[ChangedCaller]]:
        """The callers of a canonical group that are new or rising."""
        shared, environment = self._known.shared, self._counter.environment
        callers, found = sort_by_caller(shared, group), list[ChangedCaller]()
        for name, function in name_callers(shared, callers).items():
            # With a merge, a person has said that this error is the same as another one, so it is not judged alone.
            if any(is_merged_by_person(shared, each) for each in callers[name]):
                continue
            parts = yield from self._read_parts(callers[name], release)
            counted = self._counter.count(parts, release.key)
            if not counted.total or not (first := self._date(callers[name], release)):
                continue
            surge = None
            if _is_known(first, parts, baseline):
                surge = find_surge(release, counted.selected, parts, baseline, environment, self._now)
                if not surge:
                    continue
            is_accepted = self._is_accepted(group, name, first.at, release.service)
            found.append(ChangedCaller(name, function, counted, first.release, surge, is_accepted))
        return found

    def find_missing(self, group: str, release: Release, baseline: Baseline) -> Slowly[str]:
        """Among the known callers that have not failed in this release, the one that failed last. It may be empty."""
        missing: list[tuple[float, str]] = []
        for name, names in sort_by_caller(self._known.shared, group).items():
            parts = yield from self._read_parts(names, release)
            if not parts or self._counter.count(parts, release.key).total:
                continue
            if (first := self._date(names, release)) and _is_known(first, parts, baseline):
                missing.append((max(each.counted.last for each in parts), name))
        return max(missing)[1] if missing else ""

    def _read_parts(self, names: list[str], release: Release) -> Slowly[list[Part]]:
        signatures = [each for name in names for each in self._known.ledger.all_signatures_of(name)]
        return self._counter.read_signatures(signatures, release.service)

    def _date(self, names: list[str], release: Release) -> FirstSeen | None:
        return date_groups(names, self._known, release.service.__eq__)

    def _is_accepted(self, group: str, caller: str, first_seen: float, service: str) -> bool:
        """A caller that joined after the mute has only a copy of the mute, which no person has made."""
        shared = self._known.shared
        if (mute := shared.find(kinds.MUTE, caller)) and mute.value and is_by_person(mute):
            return True
        closing = find_closing(shared, group, self._policy.repository_of(service))
        # GitHub's times have whole seconds.
        return bool(closing and closing.meaning == "declined" and first_seen <= closing.at + 1)


def _is_known(first: FirstSeen, parts: list[Part], baseline: Baseline) -> bool:
    return Origin(first, frozenset(list_releases(parts))).is_known(baseline)
