"""Finds the first release in which a fixed or resolved error came back.

`issues/life/returns.py` says whether the error is back. This module names the release that is to blame. That is never
a release that had the error before the fix, a lower version or an earlier commit, so a rollback passes.

The fleet does not know when a release was built. So a release that was built before the fix can be blamed if it has its
first error after the issue was closed.
"""

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from aggregator.base.reason import Reason
from aggregator.counts.tally import OTHER, Tally
from aggregator.issues.life.endings import Progress
from aggregator.issues.triage.lookups import find_log, find_resolution
from aggregator.knowledge.deploys.baseline import Baseline
from aggregator.knowledge.deploys.release_order import Release, ReleaseOrder, order_releases
from aggregator.knowledge.deploys.releases import Span, find_spans
from aggregator.knowledge.deploys.running import FirstStarts, find_earlier_commits, list_first_starts
from aggregator.knowledge.deploys.versions import find_lower_releases
from aggregator.knowledge.totals import Knowledge, find_closing, signatures_of
from aggregator.state import SharedState, joined, kinds
from aggregator.state.returns import KEPT_RETURNS, ReleaseReturn

# The log dates a reopening by the start of its run, so an occurrence may seem this much later.
RUN_SECONDS = 60.0


class _Fix(NamedTuple):
    """The closing or the order after which an error came back. Times are Unix seconds."""

    at: float
    grace: float  # Until this time, only a release that began after the fix brings the error back.
    reopened: float | None  # A release that began to fail later found the issue open.
    failed: frozenset[str]  # These releases are recorded as having failed before the fix.
    knows_window: bool  # `failed` has all releases of the window in which the fix was recorded.


def _list_returns(shared: SharedState, group: str) -> list[ReleaseReturn]:
    """The recorded returns of a canonical group and of those that are merged with it."""
    return [each for name in joined(shared, group) for each in shared.read(kinds.RETURNS, name) or ()]


def has_inherited_return(
    group: str, release: Release, baseline: Baseline, order: ReleaseOrder, known: Knowledge
) -> bool:
    """Whether a release that should have the fix has an error that came back in another release.

    The error is known instead if it has occurred since the fix in the baseline, before it, or without a release.
    """
    returns = [
        each
        for each in _list_returns(known.shared, group)
        if each.service == release.service and each.after / 1000 < release.first
    ]
    latest = max(returns, key=lambda each: each.after, default=None)
    if latest is None or baseline.makes_known(latest.release):
        return False
    at, signatures = latest.after / 1000, signatures_of(group, known)
    spans = list(find_spans(signatures, known.ledger, known.history, release.service.__eq__, [at]))
    if any(order.find(name) == release for _, name in find_lower_releases(spans, at, ())):
        return False
    # A span that began before the fix and has several releases does not tell which of them failed afterwards.
    since_fix = [
        name
        for span in spans
        if span.counts.first > at or (span.counts.last > at and len(span.releases) == 1)
        for name in span.releases
    ]
    return not any(map(baseline.makes_known, since_fix))


def add_returns(
    group: str,
    repository: str,
    progress: Progress,
    known: Knowledge,
    services: Collection[str],
    grace: float,
) -> list[ReleaseReturn] | None:
    """The new value of a canonical group's decision `RETURNS`. It is None if there is nothing to record.

    `services` are those of this repository, and `grace` is `filing.closing_grace` in seconds.
    """
    shared, after = known.shared, round(progress.closed_at * 1000)
    fix = _find_fix(group, repository, progress, shared, grace)
    if fix is None:
        return None
    found: list[ReleaseReturn] = []
    done = {each.service for each in _list_returns(shared, group) if each.after == after}
    for service in sorted(set(services) - done):
        order = order_releases(known.ledger, service).get(service)
        spans = find_spans(
            signatures_of(group, known), known.ledger, known.history, service.__eq__, [fix.at]
        )
        starts = list_first_starts([service], known)
        if order and (release := _find_first_release(list(spans), fix, order, starts)):
            found.append(ReleaseReturn(after, service, release.name))
    return [*(shared.read(kinds.RETURNS, group) or ()), *found][-KEPT_RETURNS:] if found else None


def _find_fix(
    group: str, repository: str, progress: Progress, shared: SharedState, grace: float
) -> _Fix | None:
    """None if the error is not back, or if nobody had claimed to fix it, as when its issue was closed as stale."""
    # The issue stays closed for these reasons, but a canary or staging may already show that the fix has failed.
    stays_closed = progress.reason in (Reason.CLOSED_EXCLUDED, Reason.CLOSED_GRACE)
    if not progress.is_regression and not stays_closed:
        return None
    at, closing = progress.closed_at, find_closing(shared, group, repository)
    deeds = find_log(shared, group, repository).deeds
    reopened = (
        deeds[-1].at / 1000 + RUN_SECONDS if progress.reason is Reason.REOPENED and deeds else None
    )
    failed = frozenset(name for _, name in closing.releases) if closing else frozenset[str]()
    order = find_resolution(shared, group, repository)
    if order and order.at == round(at * 1000):
        # Before version 0.6, an order about an error without an issue recorded no releases.
        return _Fix(at, at, reopened, failed.union(order.recent or ()), bool(order.recent))
    if stays_closed and not (closing and closing.meaning == "fixed"):
        return None
    counted = closing.counted if closing else None
    # GitHub's times have whole seconds.
    return _Fix(at + 1, at + grace, reopened, failed.union(counted or ()), counted is not None)


def _find_first_release(
    spans: Sequence[Span], fix: _Fix, order: ReleaseOrder, starts: Sequence[FirstStarts]
) -> Release | None:
    old = set(fix.failed).union(*(_list_earlier(span, fix, order) for span in spans))
    if all(span.counts.first > fix.at for span in spans) and not old:
        # The counts from before the fix have expired, so any release of that time may have had the error.
        old.update(each.name for each in order.releases if each.first <= fix.at)
    old.update(name for _, name in find_lower_releases(spans, fix.at, old))
    old.update(name for _, name in find_earlier_commits(spans, starts, old))
    old_releases = set(map(order.find, old))
    candidates = [
        (max(span.counts.first, release.first), place, release)
        for span in spans
        if span.counts.last > fix.at
        for place, release in enumerate(map(order.find, span.counts.releases))
        if release and release not in old_releases
        if span.counts.last > fix.grace or release.first > fix.at
    ]
    if not candidates:
        return None
    began, _, release = min(candidates)
    return release if fix.reopened is None or began <= fix.reopened else None


def _list_earlier(span: Span, fix: _Fix, order: ReleaseOrder) -> Iterator[str]:
    """The releases of a span that failed before the fix. A span does not date them, so some doubt remains."""
    counts = span.counts
    if counts.first > fix.at:
        return
    is_recorded = fix.knows_window and isinstance(counts, Tally)
    for place, name in enumerate(each for each in counts.releases if each != OTHER):
        release = order.find(name)
        may_be_earlier = place == 0 or not is_recorded
        if counts.last <= fix.at or (may_be_earlier and release and release.first <= fix.at):
            yield name
