"""The events about known errors: one has returned, or has reached a further environment.

They use the existing kinds, each with a reason of its own (see `misses.choose_kind`). The shared state records each
return that was announced. So it does not matter which node sees it first, or how much later its issue is reopened.
"""

from collections.abc import Container, Iterator
from typing import NamedTuple

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly
from aggregator.base.text import join_with_and, rfc3339
from aggregator.issues.due.verdict import Verdict, find_hold, judge
from aggregator.issues.kinds.choice import find_kind
from aggregator.issues.life.filed import find_closing
from aggregator.issues.life.moves import select_former
from aggregator.issues.life.returns import ending_of, judge_progress, select_returning
from aggregator.issues.triage.lookups import find_log, find_resolution
from aggregator.knowledge.periods import TOGETHER
from aggregator.knowledge.totals import (
    Knowledge,
    Policy,
    filed_number,
    find_issue,
    known_total,
    services_of,
)
from aggregator.notify.environments import Arrival
from aggregator.notify.events import FIRST, REGRESSION, SERVICES, Event, harmless
from aggregator.notify.misses import SILENCED, choose_kind
from aggregator.notify.new_errors import FRESH
from aggregator.state import Decision, SharedState, issue_subject, joined, kinds
from aggregator.state.lookups import rules_of
from aggregator.state.news import NO_REPOSITORY, Announcement
from aggregator.state.outages import is_outage, returned_at

# Other events have the words of their reason.
WORDS = {Reason.REOPENING: "occurred again after its issue was closed"}


class Return(NamedTuple):
    group: str
    repository: str
    reason: Reason
    after: float  # Unix seconds: see `Announcement`
    is_fresh: bool  # else it is news only if the filer has just reopened its issue

    @property
    def subject(self) -> str:
        return issue_subject(*self.names)

    @property
    def names(self) -> tuple[str, str]:
        return self.group, self.repository or NO_REPOSITORY

    def announced(self, now: float) -> Announcement:
        return Announcement(round(self.after * 1000), 0 if self.reason is Reason.REOPENED else int(now))


def find_announcement(shared: SharedState, group: str, repository: str) -> Announcement:
    """The latest one, also from before a merge, or from before the error had a repository."""
    places = {repository or NO_REPOSITORY, NO_REPOSITORY}
    found = (
        shared.read(kinds.ANNOUNCED, each, place) for each in joined(shared, group) for place in places
    )
    return max(filter(None, found), default=Announcement(0))


def _told_until(group: str, repository: str, known: Knowledge, policy: Policy) -> int:
    """The latest `Announcement.after`, also from before a change of repository."""
    places = known.shared.derived(kinds.ANNOUNCED.name, _list_repositories)
    former = select_former(places, group, repository, known, policy)
    return max(find_announcement(known.shared, group, each).after for each in (repository, *former))


def _list_repositories(announcements: Iterator[Decision]) -> set[str]:
    return {each.names[1] for each in announcements}


def has_phases(shared: SharedState, group: str) -> bool:
    """The filer follows workflows and jobs by itself, and announces their returns."""
    return find_kind(shared, group).has_phases


def ended_at(shared: SharedState, group: str, repository: str) -> float:
    """Unix seconds: the latest ending from which a canonical group has returned, or may return. 0: none."""
    order, log = find_resolution(shared, group, repository), find_log(shared, group, repository)
    closing = find_closing(shared, group, repository)
    ordered = order.at if order and order.at > log.obeyed and not order.undo else 0
    return max(ordered / 1000, log.returned / 1000, ending_of(closing, order).at if closing else 0.0)


def may_return(group: str, known: Knowledge, policy: Policy) -> bool:
    """Whether `find_returns` may find anything. This needs no disk."""
    shared = known.shared
    repositories = {
        key.repository for each in joined(shared, group) for key, _ in shared.facts_about(each)
    }
    if returned_at(shared, group) or any(
        shared.read(kinds.RESOLVE, each) for each in joined(shared, group)
    ):
        repositories.update(map(policy.repository_of, services_of(group, known)))
    for repository in repositories:
        moment = max(ended_at(shared, group, repository), returned_at(shared, group) - TOGETHER)
        if moment and round(moment * 1000) > _told_until(group, repository, known, policy):
            return not has_phases(shared, group)
    return False


def find_returns(
    group: str, known: Knowledge, policy: Policy, grace: float, window: int, now: float
) -> Slowly[list[Return]]:
    """The returns of a canonical group that nobody has announced, one for each repository."""
    shared, found = known.shared, list[Return]()
    began, oldest = returned_at(shared, group), now - window - FRESH
    if (yield from find_hold(group, known, policy)):
        return []
    for verdict in (yield from judge(group, known, policy)):
        if _is_silent(verdict) or verdict.state == "covered":
            continue
        repository = verdict.repository
        progress = yield from judge_progress(group, repository, known, policy, grace, window)
        told = _told_until(group, repository, known, policy)
        if progress.state == "returned" and progress.reason and round(progress.closed_at * 1000) > told:
            reason, after = progress.reason, max(progress.closed_at, began)
        # Nodes may disagree a little about the beginning.
        elif (
            progress.state != "resolved"
            and began - TOGETHER > told / 1000
            and began + TOGETHER >= oldest
        ):
            reason, after = Reason.OUTAGE_RETURNED, began
        else:
            continue
        total = yield from known_total(group, known, select_returning(group, repository, shared, policy))
        if total and total.last >= began:
            found.append(Return(group, repository, reason, after, total.last >= oldest))
    return found


def return_event(news: Return, shared: SharedState, wanted: Container[str], now: float) -> Event:
    """It still needs `describe`. `wanted`: the kinds that the user has listed."""
    begins_outage = news.after == returned_at(shared, news.group)
    return Event(
        kind=FIRST if begins_outage and REGRESSION not in wanted else REGRESSION,
        at=rfc3339(now),
        text=WORDS.get(news.reason, news.reason.value),
        reason=news.reason.name,
        repository=news.repository,
        number=filed_number(news.group, news.repository, shared),
        group=news.group,
    )


def arrival_event(
    news: Arrival, known: Knowledge, policy: Policy, wanted: Container[str], now: float
) -> Slowly[Event | None]:
    """It still needs `describe`. None: the error is muted, declined or held."""
    if (yield from find_hold(news.group, known, policy)):
        return None
    verdicts = yield from judge(news.group, known, policy)
    routed = {policy.repository_of(each.service) for each in news.facets}
    verdicts = [each for each in verdicts if each.repository in routed] or verdicts
    verdict = next((each for each in verdicts if not _is_silent(each)), None)
    if verdict is None:
        return None
    number = find_issue(news.group, verdict.repository, known.shared)
    is_counted = not all(map(rules_of(known.shared).excludes, news.facets))
    places = news.environments or sorted({each.service for each in news.facets} - {""})
    more = [f"{len(places) - SERVICES:,} more"] if places[SERVICES:] else []
    named = join_with_and([*map(harmless, places[:SERVICES]), *more]) or "further programs"
    further_chat = Reason.OUTAGE if is_outage(news.group) else Reason.NEW_CHAT
    return Event(
        kind=choose_kind(False, bool(number) and is_counted, wanted),
        at=rfc3339(now),
        text=f"now {news.severity}" if news.severity else f"now also in {named}",
        reason=(Reason.NEW_ENVIRONMENT if news.environments else further_chat).name,
        repository=verdict.repository,
        number=number,
        group=news.group,
    )


def _is_silent(verdict: Verdict) -> bool:
    return verdict.reason in (*SILENCED, Reason.OVERFLOW)
