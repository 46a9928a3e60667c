"""Compares the occurrences of an error with the moment at which it was closed or resolved (see `returns`)."""

from collections.abc import Sequence
from typing import Literal, NamedTuple

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.counts.sums import Sum
from aggregator.counts.tally import UserRelease
from aggregator.knowledge.deploys.releases import (
    ROLLOUT,
    Span,
    failed_before,
    find_silent,
    has_new_release,
    has_unseen_release,
    is_after,
)
from aggregator.knowledge.deploys.running import FirstStarts, find_earlier_commits
from aggregator.knowledge.deploys.versions import find_lower_releases
from aggregator.knowledge.totals import Knowledge
from aggregator.state.closing import Closing
from aggregator.state.triage import Resolution


class Progress(NamedTuple):
    state: Literal["open", "resolved", "returned"] = "open"
    reason: Reason | None = None  # None while its issue is open
    # Unix seconds: when it was closed or resolved. It stays after the reopening, and so identifies the return.
    closed_at: float = 0.0
    is_regression: bool = False  # Code that should have the fix has failed.
    number: int = 0  # of its issue


class Ending(NamedTuple):
    """A closing, or an order to resolve, or both if the order has caused the closing."""

    closing: Closing | None
    order: Resolution | None = None

    @property
    def at(self) -> float:
        if self.order:
            return self.order.at / 1000
        return self.closing.at if self.closing else 0.0


class Evidence(NamedTuple):
    """The occurrences that count for one repository."""

    last: float
    spans: Sequence[Span] = ()
    # releases that failed before our pull request was merged
    unfixed: frozenset[UserRelease] = frozenset()
    outage_since: float = 0.0  # when the latest outage of this name began; 0: it is no outage
    starts: Sequence[FirstStarts] = ()


def ending_of(closing: Closing, order: Resolution | None) -> Ending:
    return Ending(closing, order if order and order.at == closing.order else None)


def judge_return(ending: Ending, evidence: Evidence, grace: float, window: int) -> Progress:
    """The progress of an ordinary error or an outage whose issue is closed, or is about to be."""
    evidence = end_unchanged(ending, evidence)
    (closing, order), at, last, spans = ending, ending.at, evidence.last, evidence.spans
    back = Progress("returned", Reason.REOPENING, at)
    if closing and closing.is_undone and not order:
        return back
    if not promises_end(ending, evidence):
        return back if order or is_after(last, at) else Progress("resolved", Reason.CLOSED_QUIET, at)
    # Occurrences from before the closing may arrive after its releases were recorded.
    # Only windows can add to that record, because a day does not tell when each of its releases failed.
    certain = [each for each in spans if not closing or isinstance(each.counts, Sum)]
    old = evidence.unfixed.union(closing.releases if closing else (), failed_before(certain, at, window))
    recent = order.recent if order else closing and closing.counted
    failed = {name for _, name in old}.union(recent or ())
    lower = find_lower_releases(spans, at, failed) | find_earlier_commits(spans, evidence.starts, failed)
    if order and not evidence.outage_since and has_unseen_release(spans, at, order.recent, lower):
        return back._replace(is_regression=True)
    if last <= at + grace:
        has_occurred = last > at if order else is_after(last, at)
        return Progress("resolved", Reason.CLOSED_GRACE if has_occurred else Reason.CLOSED_QUIET, at)
    old = old.union(lower, find_silent(spans, closing, window) if closing else ())
    if evidence.outage_since or has_new_release(spans, at + grace, old):  # no release fixes an outage
        return back._replace(is_regression=True)
    return back if last > at + ROLLOUT else Progress("resolved", Reason.OLD_RELEASE, at)


def choose_grace(grace: float, is_fault: bool) -> float:
    """The grace period waits for a deploy. A machine needs none, but the time of a closing is rounded."""
    return min(grace, 1.0) if is_fault else grace


def promises_end(ending: Ending, evidence: Evidence) -> bool:
    """Whether the error was declared fixed, as opposed to closed automatically. A new outage is never covered."""
    closing = ending.closing
    if evidence.outage_since > ending.at:
        return False
    if closing is None or closing.meaning == "fixed":
        return True
    # Releases up to 0.18.2 stored an app's closing as automatic, even if it had merged our pull request.
    return closing.reason == "completed" and bool(evidence.unfixed) and not closing.stale


def last_seen(signatures: Sequence[str], known: Knowledge) -> float:
    """Unix seconds: the last occurrence in any service and environment. It needs no disk."""
    return max((each.last for each in map(known.history.summary, signatures) if each), default=0.0)


def end_unchanged(ending: Ending, evidence: Evidence) -> Evidence:
    """Ignore a later timestamp if the count has not grown, because excluded occurrences also update that timestamp."""
    order, spans = ending.order, list(evidence.spans)
    if not order or not order.counted or not spans:
        return evidence
    for service, count in order.counted.items():
        own = {
            index: each
            for index, (_, each) in enumerate(spans)
            if isinstance(each, Sum) and (each.service, each.window) == (service, order.window)
        }
        if sum(each.count for each in own.values()) == count:
            for index, each in own.items():
                spans[index] = Span(each.user, replace(each, last=min(each.last, ending.at)))
    return evidence._replace(last=max(span.counts.last for span in spans), spans=spans)
