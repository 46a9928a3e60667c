"""Finds the errors that occur for the first time."""

from collections.abc import Callable, Collection, Iterable

from aggregator.base.steps import Slowly
from aggregator.counts.facets import Facet
from aggregator.counts.writer import OVERFLOW
from aggregator.issues.outages.finding import FEWEST
from aggregator.issues.rules.counting import facets_of
from aggregator.knowledge.first_seen import find_first_seen
from aggregator.knowledge.periods import TOGETHER
from aggregator.knowledge.totals import Knowledge, possible_facets, signatures_of
from aggregator.schedules.entries import is_job
from aggregator.state import canonical, joined, kinds
from aggregator.state.lookups import find_link, has_callers, rules_of
from aggregator.state.outages import (
    PREFIX,
    is_outage,
    lasting_outages,
    members_of,
    outage_of,
    returned_at,
)
from aggregator.state.patterns import is_pattern

FRESH = 600.0  # seconds; an error that another part of the fleet counted earlier is not new


def _cause_of(group: str, known: Knowledge) -> str:
    """The latest one within the lookback."""
    ledger = known.ledger
    errors = (ledger.summaries[each] for each in ledger.signatures_of(group))
    causes = [
        (max(each.windows[kind]), kind.cause) for each in errors for kind in each.recent if kind.cause
    ]
    return max(causes, default=(0, ""))[1]


def find_outage(group: str, known: Knowledge, lasting: Collection[str]) -> str:
    """The one of the `lasting` outages that covers a canonical group, or will in a moment. Empty: none."""
    shared = known.shared
    if not lasting or shared.read(kinds.MUTE, group):
        return ""
    if (outage := outage_of(shared, group)) in lasting:
        return outage
    outage = PREFIX + _cause_of(group, known)
    has_issue = any(fact.number for _, fact in shared.facts_about(group))
    return outage if outage in lasting and not has_issue else ""


class CauseLimit:
    """Of the errors that begin together with one cause, only four are news in each environment and chat."""

    def __init__(self, known: Knowledge) -> None:
        self._known = known
        self._moments: dict[tuple[str, str, str], list[float]] = {}  # of the last errors
        self._swept = 0.0

    def admits(self, group: str, facets: Iterable[Facet], now: float) -> bool:
        """Count an error that has begun with these occurrences."""
        if now != self._swept:
            self._moments = {key: at for key, at in self._moments.items() if now - at[-1] <= TOGETHER}
            self._swept = now
        cause, rules = _cause_of(group, self._known), rules_of(self._known.shared)
        if not cause:
            return True
        keys = {
            (cause, each.environment.casefold(), chat) for each in facets for chat in rules.chats([each])
        }
        for key in keys:
            self._moments[key] = [*self._moments.get(key, ()), now][-FEWEST:]
        return any(sum(now - at <= TOGETHER for at in self._moments[key]) < FEWEST for key in keys)


class NewErrors:
    """Finds errors that occurred for the first time. The first call of `take` only learns which errors are old.

    Of the errors that begin together with one cause, only four are news. After them, their outage is.
    """

    def __init__(self, known: Knowledge, window: int) -> None:
        self._known, self._window = known, window
        self._seen: set[str] | None = None
        self._since = 0.0  # Unix seconds; errors that began earlier are not new
        self._continuing = set[str]()  # These new groups become news if their links end.
        self._has_had_company = (
            False  # Since the last result, another full node may have brought old errors.
        )
        self._limit = CauseLimit(known)

    def reset(self) -> None:
        """Learn again which errors are old."""
        self._seen = None

    def new_outages(self) -> list[str]:
        """Those that the next `take` may return."""
        return (
            []
            if self._seen is None
            else [each for each in lasting_outages(self._known.shared) if each not in self._seen]
        )

    def take(
        self,
        now: float,
        settled: bool,
        is_awaited: Callable[[str], bool] = lambda _: False,
        is_alone: bool = False,
    ) -> Slowly[list[str]]:
        """The groups that are new since the last call. A group that `is_awaited` is left for a later call.

        A node that has just started learns old errors from others. So it waits until it has settled, and then returns
        only errors that began after its start. If it `is_alone`, without another full node, old errors come only from
        light nodes and spools. Nobody has announced those, so they are new at any age.
        """
        self._has_had_company |= not is_alone
        lasting = lasting_outages(self._known.shared)
        groups = self._known.ledger.groups()
        groups.update(lasting)
        if self._seen is None:
            self._seen, self._since = groups, 0.0 if settled else now
        if not settled:
            return []
        unseen, unlinked = groups - self._seen, self._continuing
        self._continuing = {each for each in unseen if find_link(self._known.shared, each)}
        is_any_age = not self._has_had_company
        since = 0.0 if is_any_age else self._since
        # An error from before the start must not wait, because a later call would take it for new.
        awaited = {each for each in unseen if is_awaited(each) and not self._began_before(each, since)}
        groups = groups - self._continuing - awaited
        new = groups - self._seen
        # A pattern is news in the place of its members, unless one of them was known before. So is a joined bug.
        wholes = set(filter(self._has_members, {canonical(self._known.shared, each) for each in new}))
        new -= wholes
        new |= {each for each in wholes if self._seen.isdisjoint(joined(self._known.shared, each))}
        self._seen, self._since, self._has_had_company = groups, 0.0, not is_alone
        found: list[str] = []
        for group in sorted(new):
            yield
            if (
                yield from self._is_new(group, since, now, is_late=is_any_age or group in unlinked)
            ) and (yield from self._has_room(group, lasting, now)):
                found.append(group)
        return found

    def _began_before(self, group: str, moment: float) -> bool:
        ledger = self._known.ledger
        return any(ledger.summaries[each].first < moment for each in ledger.signatures_of(group))

    def _has_members(self, group: str) -> bool:
        return is_pattern(group) or has_callers(self._known.shared, group)

    def _has_room(self, group: str, lasting: Collection[str], now: float) -> Slowly[bool]:
        known = self._known
        if not _cause_of(group, known):
            return True
        facets = possible_facets(signatures_of(group, known), known, None) or (
            yield from facets_of(group, known)
        )
        if find_outage(group, known, lasting):  # that is the news, except where rules keep it out
            facets = filter(rules_of(known.shared).excludes, facets)
        return self._limit.admits(group, facets, now)

    def _is_new(self, group: str, since: float, now: float, *, is_late: bool) -> Slowly[bool]:
        ledger, history, shared = self._known
        if returned_at(shared, group):
            return False  # see `news`
        if is_outage(group):
            lasting = [cover.since for cover in members_of(shared, group).values() if not cover.until]
            return bool(lasting) and min(lasting) >= max(int(since), now - TOGETHER - FRESH)
        is_old = history.signatures_of(group) and not group.startswith(OVERFLOW)  # each storm is news
        if (
            is_old
            or canonical(shared, group) != group
            or outage_of(shared, group)
            or is_job(shared, group)
        ):
            return False
        has_members = self._has_members(group)
        signatures = signatures_of(group, self._known) if has_members else ledger.signatures_of(group)
        if has_members and any(each in history for each in signatures):
            return False
        windows = [window for each in signatures for window in ledger.windows_of(each)]
        total = yield from ledger.total(signatures)
        if total is None or total.first < since:
            return False
        if not is_late and now > min(windows) + self._window + FRESH:
            return False
        first = find_first_seen(group, self._known)
        return first is None or first.at >= total.first or group.startswith(OVERFLOW)
