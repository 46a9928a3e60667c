"""Finds outages, so that thirty callers of a broken database get one issue.

A merge would be wrong here: it is permanent, and tomorrow one of these callers may have a bug of its own. So each error
keeps its name and its counts, and a decision says that an outage *covers* it. Then only the outage is due.

| when | then |
|---|---|
| five unmuted errors without an open issue occur with one cause within a quarter of an hour | an outage begins |
| a further error occurs with that cause | it joins |
| fewer than half of its errors occurred in the last hour | it ends; its errors stay covered |
| one of them reaches its threshold after the end | it leaves, and gets an issue of its own |
| one with a closed issue occurs after the end | it leaves, and may reopen that issue |
| five occur together again | the next outage begins, and uses the same issue |
| its errors turn out to be callers of one bug | it dissolves, unless it already has an issue or a mute |

Every node decides this from the counts that it has. Nodes may disagree about members and times for a while. That makes
no second issue, because the claim is named after the cause alone. No error waits to see whether an outage follows.
Occurrences that a rule excludes take no part, and neither do held errors.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from functools import cache

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly
from aggregator.counts.facets import select_sums
from aggregator.issues.due.thresholds import find_thresholds, find_usual_threshold
from aggregator.issues.due.verdict import find_hold, judge
from aggregator.issues.kinds.choice import find_kind
from aggregator.issues.life.endings import last_seen
from aggregator.issues.rules.counting import without_excluded
from aggregator.knowledge.deploys.releases import find_spans
from aggregator.knowledge.periods import TOGETHER, total_after
from aggregator.knowledge.totals import Knowledge, Policy, completed_at, services_of, signatures_of
from aggregator.state import Decision, canonical, generation_of, kinds
from aggregator.state.cover import Cover
from aggregator.state.lookups import has_callers
from aggregator.state.outages import PREFIX, all_outages, cover_of, members_of

FEWEST = 5  # errors of an outage
MOST = 5_000  # errors of one cause, because decisions are never deleted; further ones are on their own
QUIET = 3_600  # seconds
UNFILED = (Reason.BELOW_THRESHOLD, Reason.DUE, Reason.NO_ROUTE, Reason.DROPPED, Reason.OUTAGE)

Covers = dict[str, Cover]  # by group


class Outages:
    """Each method returns decisions of the node `peer`. Commit them before the next call.

    A group that `is_awaited` joins no outage yet, because it may continue an error that has an issue or a mute.
    """

    def __init__(
        self,
        known: Knowledge,
        policy: Policy,
        peer: str,
        is_awaited: Callable[[str], bool] = lambda _: False,
    ) -> None:
        self._known, self._policy, self._peer, self._is_awaited = known, policy, peer, is_awaited

    def cover(self, causes: Iterable[str] | None = None) -> Slowly[list[Decision]]:
        """Begin outages, and let further errors join. None: look at all causes."""
        ledger, _, shared = self._known
        if causes is None:
            earlier = (name.removeprefix(PREFIX) for name in all_outages(shared))
            causes = ledger.common_causes(FEWEST).union(earlier)
        covers: Covers = {}
        for cause in sorted(causes):
            yield
            covers |= yield from self._cover(cause, covers)
        return self._decide(covers)

    def end(self, now: float) -> Slowly[list[Decision]]:
        """End the outages that have calmed down."""
        find_moments = cache(self._find_moments)  # the members of a pattern have the same ones
        covers: Covers = {}
        for outage, members in all_outages(self._known.shared).items():
            last: dict[str, int] = {}
            for group, cover in members.items():
                yield
                if not cover.until:
                    whole = canonical(self._known.shared, group)
                    last[group] = max(find_moments(whole, cover.cause), default=cover.since)
            is_dissolved = self._is_joined_bug(last) and not self._has_issue_or_mute(outage)
            if is_dissolved or 2 * sum(moment > now - QUIET for moment in last.values()) < len(last):
                for group, moment in last.items():
                    covers[group] = replace(
                        members[group], until=int(now), last=moment, left=is_dissolved
                    )
        return self._decide(covers)

    def release(self) -> Slowly[list[Decision]]:
        """Let the errors leave that have reached their threshold since the end of their outage."""
        is_back: dict[tuple[str, int], bool] = {}
        covers: Covers = {}
        for outage, members in all_outages(self._known.shared).items():
            for group, cover in members.items():
                yield
                if not cover.until or cover.left:
                    continue
                key = canonical(self._known.shared, group), cover.until
                if key not in is_back:
                    has_issue = has_callers(self._known.shared, group) and self._is_attended(outage)
                    is_back[key] = not has_issue and (yield from self._is_back(*key))
                if is_back[key]:
                    covers[group] = replace(cover, left=True)
        return self._decide(covers)

    def _cover(self, cause: str, taken: Covers) -> Slowly[Covers]:
        members = members_of(self._known.shared, PREFIX + cause)
        groups = self._known.ledger.groups_caused_by(cause)
        if not members and len(groups) < FEWEST:
            return {}
        free = yield from self._find_free(groups - taken.keys(), cause)
        ended = max(members.values(), key=lambda cover: cover.until, default=Cover(cause, 0))
        later = {group: [at for at in moments if at > ended.until] for group, moments in free.items()}
        lasting = [cover.since for cover in members.values() if not cover.until]
        since = min(lasting) if lasting else find_beginning(later)
        covers: Covers = {}
        for group, moments in free.items():
            yield
            missed = [at for at in moments if ended.since <= at <= ended.until]
            if since is not None and any(at >= since - TOGETHER for at in later[group]):
                covers[group] = Cover(cause, since)
            elif missed and not cover_of(self._known.shared, group):  # its counts arrived late
                covers[group] = Cover(cause, ended.since, ended.until, max(missed))
        for group in sorted(covers.keys() - members.keys())[max(MOST - len(members), 0) :]:
            del covers[group]
        return covers

    def _find_free(self, groups: set[str], cause: str) -> Slowly[dict[str, list[int]]]:
        """Those of the groups that an outage may take, with the moments at which they had this cause."""
        shared = self._known.shared
        free: dict[str, list[int]] = {}
        for group in sorted({canonical(shared, each) for each in groups}):
            yield
            if self._is_awaited(group):
                continue
            cover = cover_of(shared, group)
            if (cover and not cover.until) or (
                since := (yield from self._lacks_issue_since(group))
            ) is None:
                continue
            settled = max(since, shared.read(kinds.FORGET, group) or 0, cover.until if cover else 0)
            free[group] = [at for at in self._find_moments(group, cause) if at > settled]
        return free

    def _lacks_issue_since(self, group: str) -> Slowly[float | None]:
        """Unix seconds, from which it has had no open issue.

        None if it has one, if it is held, or if people have decided that it gets no issue, or one of its own.
        """
        shared, moments = self._known.shared, list[float]()
        if (yield from find_hold(group, self._known, self._policy)):
            return None
        for verdict in (yield from judge(group, self._known, self._policy)):
            if closed := completed_at(group, verdict.repository, shared):
                # The issue of a workflow or job follows its own runs.
                if verdict.state != "muted" and not find_kind(shared, group).has_phases:
                    moments.append(closed + self._policy.grace)
            elif verdict.reason in UNFILED and not generation_of(shared, group, verdict.repository):
                moments.append(0)
        return min(moments, default=None)

    def _find_moments(self, group: str, cause: str) -> list[int]:
        """Unix seconds: the first and last occurrence with this cause in each window."""
        ledger, counts = self._known.ledger, without_excluded(self._known.shared)
        return [
            int(moment)
            for signature in signatures_of(group, self._known)
            for each in select_sums(ledger.sums(signature, ledger.windows_of(signature)), counts)
            if each.cause == cause
            for moment in (each.first, each.last)
        ]

    def _is_back(self, group: str, until: int) -> Slowly[bool]:
        ledger, history, _ = self._known
        signatures = signatures_of(group, self._known)
        if self._has_closed_issue(group):
            if last_seen(signatures, self._known) <= until:
                return False
            spans = find_spans(signatures, ledger, history, without_excluded(self._known.shared))
            return any(each.counts.last > until + 1 for each in spans)
        for each in (yield from find_thresholds(signatures, self._known, self._policy, ever=True)):
            total = yield from total_after(until, signatures, ledger, history, each.counts)
            if total and not total.ended and until < ledger.since:
                total = yield from ledger.total(signatures, each.counts)
            # the severity that it had during the outage does not count
            if total and total.count >= (
                each.needed
                if each.is_from_rule
                else find_usual_threshold(signatures, total, self._known, self._policy)
            ):
                return True
        return False

    def _is_joined_bug(self, members: Iterable[str]) -> bool:
        """Whether too few errors are left for an outage, because their callers have been joined since it began."""
        shared = self._known.shared
        wholes = {canonical(shared, each) for each in members}
        return len(wholes) < FEWEST and any(has_callers(shared, each) for each in wholes)

    def _has_issue_or_mute(self, outage: str) -> bool:
        """A closed issue counts, because the occurrences that it was about must not get a second issue."""
        shared = self._known.shared
        return any(fact.number for _, fact in shared.facts_about(outage)) or self._is_attended(outage)

    def _is_attended(self, outage: str) -> bool:
        """Whether the outage is muted, or has an issue that is open or declined."""
        shared = self._known.shared
        places = {key.repository for key, fact in shared.facts_about(outage) if fact.number}
        is_unfixed = any(not completed_at(outage, each, shared) for each in places)
        return is_unfixed or bool(shared.read(kinds.MUTE, outage))

    def _has_closed_issue(self, group: str) -> bool:
        places = set(map(self._policy.repository_of, services_of(group, self._known)))
        return any(completed_at(group, each, self._known.shared) for each in places)

    def _decide(self, covers: Covers) -> list[Decision]:
        return [
            self._known.shared.decide(*kinds.OUTAGE.change(group, value=cover), self._peer)
            for group, cover in sorted(covers.items())
        ]


def find_beginning(moments: Mapping[str, list[int]]) -> int | None:
    """The first moment from which five of these groups occur within a quarter of an hour."""
    timeline = sorted({(at, group) for group, some in moments.items() for at in some})
    inside, start = Counter[str](), 0
    for at, group in timeline:
        inside[group] += 1
        while at - timeline[start][0] > TOGETHER:
            inside -= Counter([timeline[start][1]])
            start += 1
        if len(inside) >= FEWEST:
            return timeline[start][0]
    return None
