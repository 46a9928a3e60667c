"""Sorts the errors of a release into four groups.

| group | meaning |
|---|---|
| new | its service first had it in this release, and never in an older release or without a release |
| returned | it was fixed or resolved, and this is the first release in which it came back |
| known | any other error of this release |
| not seen | it was frequent in the previous release, and has not occurred in this release |

Only new and returned errors count against a release. There may be 100,000 errors, so the common case is answered from
their catalog entries, and only the rest reads the disk.
"""

from collections.abc import Collection, Sequence
from functools import cache
from typing import NamedTuple

from aggregator.counts.catalog import Entry, Sources, keep
from aggregator.counts.facets import count_facets
from aggregator.counts.history import DAY, KEPT_DAYS
from aggregator.counts.trend import HOUR, Part, Scope, parts_of
from aggregator.issues.due.verdict import judge
from aggregator.issues.knowledge import Knowledge, Policy, has_only_extension_errors, signatures_of
from aggregator.issues.life.release_order import Release, ReleaseOrder, find_introduction, order_releases
from aggregator.reason import Reason
from aggregator.state import canonical, joined, kinds
from aggregator.state.lookups import rules_of
from aggregator.state.outages import outage_of
from aggregator.steps import Slowly

FREQUENT = 5  # With this many occurrences in the previous release, an error's absence is worth noting.
SHORTEST_PERIOD = 300.0  # A rate is taken over at least this many seconds.

# These are the reasons why an error does not count against a release.
MUTED, OUTAGE, NO_ISSUE, EXTENSION = "muted", "outage", "no issue", "browser extension"


class ErrorInRelease(NamedTuple):
    group: str  # canonical
    occurrences: int
    is_exact: bool = True  # Otherwise `occurrences` is an upper bound.
    ignored: str = ""  # This is the reason why it does not count against the release.
    previous: int = 0  # These are its occurrences in the previous release.


class Changes(NamedTuple):
    new: list[ErrorInRelease]
    returned: list[ErrorInRelease]


class OtherErrors(NamedTuple):
    known: list[ErrorInRelease]
    not_seen: list[ErrorInRelease]


class ReleaseReview:
    """One look at the errors of the last 30 days. An empty `environment` selects all environments."""

    def __init__(
        self, known: Knowledge, policy: Policy, entries: Sequence[Entry], environment: str
    ) -> None:
        self._known, self._policy, self._environment = known, policy, environment
        self.entries = entries
        self.orders = order_releases(known.ledger)

    def find_changes(self, releases: Collection[Release]) -> Slowly[dict[Release, Changes]]:
        """The new and the returned errors of each release."""
        changes = {release: Changes([], []) for release in releases}
        judged = set[tuple[str, str]]()
        for entry in (yield from self._select_entries(releases)):
            yield
            group = canonical(self._known.shared, entry.group)
            for service in entry.sources.services:
                if (group, service) in judged:
                    continue
                judged.add((group, service))
                release = self._find_introduction(entry, group, service)
                if release is None or release not in changes:
                    continue
                if found := (yield from self._describe(group, release, entry)):
                    changes[release].new.append(found)
        for group, release in self._list_returns():
            yield
            is_wanted = release in changes and all(each.group != group for each in changes[release].new)
            if is_wanted and (found := (yield from self._describe(group, release))):
                changes[release].returned.append(found)
        return changes

    def compare(self, release: Release, changes: Changes) -> Slowly[OtherErrors]:
        """The other errors of a release, beside those of the previous release."""
        previous = self.orders[release.service].find_previous(release)
        entries = yield from self._select_entries([release, previous] if previous else [release])
        groups = {canonical(self._known.shared, entry.group) for entry in entries}
        others = OtherErrors([], [])
        for group in groups.difference(each.group for each in (*changes.new, *changes.returned)):
            parts = yield from self._read_parts(group, release.service)
            found = self._count(group, parts, release)
            earlier = self._count(group, parts, previous) if previous else ErrorInRelease(group, 0)
            ignored = (yield from self._why_ignored(group, release.service)) or found.ignored
            is_exact = found.is_exact and earlier.is_exact
            found = found._replace(is_exact=is_exact, ignored=ignored, previous=earlier.occurrences)
            if found.occurrences:
                others.known.append(found)
            elif found.previous >= FREQUENT:
                others.not_seen.append(found)
        return others

    def _select_entries(self, releases: Collection[Release]) -> Slowly[list[Entry]]:
        """The entries that may have occurred in one of these releases."""
        wanted = set(releases)
        services = {each.service for each in wanted}

        @cache  # Most entries share their sources.
        def is_wanted(sources: Sources) -> bool:
            orders = [self.orders[each] for each in sources.services & services]
            if sources.releases is None:
                return bool(orders)
            return any(order.find(name) in wanted for order in orders for name in sources.releases)

        return keep(self.entries, lambda entry: is_wanted(entry.sources))

    def _is_whole(self, entry: Entry, group: str) -> bool:
        """Whether the entry describes all of its canonical group, and that group has only one service."""
        is_alone = entry.signature == group and len(joined(self._known.shared, group)) == 1
        return is_alone and len(entry.sources.services) == 1

    def _find_introduction(self, entry: Entry, group: str, service: str) -> Release | None:
        order = self.orders.get(service)
        if order is None:
            return None
        # If the first time is older than the summary, it may come from another service.
        summary = self._known.ledger.summaries.get(entry.signature)
        is_plain = self._is_whole(entry, group) and summary and summary.first == entry.first
        if is_plain and entry.sources.releases is not None:
            return order.find_introducing(entry.first_release, entry.sources.releases)
        return find_introduction(group, service, order, self._known)

    def _list_returns(self) -> set[tuple[str, Release]]:
        shared, found = self._known.shared, set[tuple[str, Release]]()
        for group, returns in shared.items(kinds.RETURNS):
            for each in returns:
                if (order := self.orders.get(each.service)) and (release := order.find(each.release)):
                    found.add((canonical(shared, group), release))
        return found

    def _describe(
        self, group: str, release: Release, entry: Entry | None = None
    ) -> Slowly[ErrorInRelease | None]:
        """None if the error has no occurrence in this release and the selected environment."""
        selects_all = not self._environment and not rules_of(self._known.shared).may_exclude
        if (
            entry
            and selects_all
            and self._is_whole(entry, group)
            and len(entry.sources.releases or ()) == 1
        ):
            found = ErrorInRelease(group, entry.total)
        else:
            found = self._count(group, (yield from self._read_parts(group, release.service)), release)
        if not found.occurrences:
            return None
        return found._replace(
            ignored=(yield from self._why_ignored(group, release.service)) or found.ignored
        )

    def _read_parts(self, group: str, service: str) -> Slowly[list[Part]]:
        parts: list[Part] = []
        for signature in signatures_of(group, self._known):
            yield
            parts += parts_of(signature, self._known.ledger, self._known.history)
        return [part for part in parts if part.service == service]

    def _count(self, group: str, parts: Sequence[Part], release: Release) -> ErrorInRelease:
        """Occurrences that a rule excludes count only if their environment is selected."""
        selected, is_exact = Scope(0.0, release=release.key, environment=self._environment).select(parts)
        whole, rules = sum(count for _, count in selected), rules_of(self._known.shared)
        if self._environment or not rules.may_exclude:
            return ErrorInRelease(group, whole, is_exact)
        counted = 0
        for part, count in selected:
            facets = count_facets(part.counted, part.service)
            left = sum(number for facet, number in facets.items() if not rules.excludes(facet))
            counted += min(count, left)
            is_exact &= not left or part.counted.count in (count, left)
        return ErrorInRelease(
            group, counted or whole, is_exact, NO_ISSUE if whole and not counted else ""
        )

    def _why_ignored(self, group: str, service: str) -> Slowly[str]:
        known, shared = self._known, self._known.shared
        if (
            shared.read(kinds.SUPPRESS, group, self._policy.repository_of(service))
            == Reason.NOT_PLANNED.name
        ):
            return MUTED
        if shared.read(kinds.MUTE, group):  # Its condition may have ended the mute.
            verdicts = yield from judge(group, known, self._policy)
            if any(each.state == "muted" for each in verdicts):
                return MUTED
        if outage_of(shared, group):
            return OUTAGE
        return EXTENSION if has_only_extension_errors(signatures_of(group, known), known) else ""


def measure_hours(release: Release, order: ReleaseOrder, now: float) -> float:
    """The hours for which a release has run within the last 30 days, as far as its errors tell."""
    later = [each.first for each in order.releases if each.first > release.first]
    is_running = all(each.last <= release.last for each in order.releases)
    end = now if is_running else max(release.last, min(later, default=0.0))
    return max(end - max(release.first, now - KEPT_DAYS * DAY), SHORTEST_PERIOD) / HOUR
