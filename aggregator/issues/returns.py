"""Whether an error is open, resolved or back. Every node answers from its present counts, as the filer will.

| it was | and returns with |
|---|---|
| resolved without an issue, or closed automatically | its next occurrence |
| closed as fixed | a new release after the grace, or an old one after a week |
| resolved with an issue | the same, or at once with a release that had not failed before |
| declined | nothing |
| an outage | the next outage, or any occurrence after the grace |
| a CI failure or a late job | a later run that fails, or the next miss |

An error that has not occurred since needs no disk.
"""

from collections.abc import Sequence
from typing import Literal, NamedTuple

from msgspec.structs import replace

from aggregator.ci.shared import find_error
from aggregator.counts.facets import Excluding
from aggregator.counts.sums import Sum
from aggregator.counts.tally import ServiceFilter, UserRelease
from aggregator.issues.filed import find_closing
from aggregator.issues.knowledge import (
    Knowledge,
    Policy,
    filed_number,
    known_brief,
    known_total,
    signatures_of,
)
from aggregator.issues.releases import (
    ROLLOUT,
    Span,
    failed_before,
    find_spans,
    has_new_release,
    has_unseen_release,
    is_after,
)
from aggregator.issues.rules import counted_in, facets_of
from aggregator.issues.triage import find_log, find_resolution
from aggregator.reason import Reason
from aggregator.schedules.entries import find_job
from aggregator.state import SharedState, issue_subject, joined
from aggregator.state.closing import Closing
from aggregator.state.lookups import rules_of
from aggregator.state.outages import is_outage
from aggregator.state.pull import read_pull
from aggregator.state.triage import Resolution
from aggregator.steps import Slowly, finish


class Progress(NamedTuple):
    state: Literal["open", "resolved", "returned"] = "open"
    reason: Reason | None = None  # None while it is open
    # Unix seconds: when it was closed or resolved. It stays after the reopening, and so identifies the return.
    closed_at: float = 0.0
    is_regression: bool = False  # code that should have the fix has failed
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


def find_progress(
    group: str, repository: str, known: Knowledge, policy: Policy, grace: float, window: int
) -> Progress:
    """The progress of a canonical group. For an error that an outage covers, ask about the outage. Mutes are ignored.

    `grace`: `filing.closing_grace`. `window`: the length of one. Both are seconds.
    """
    return finish(judge_progress(group, repository, known, policy, grace, window))


def judge_progress(
    group: str, repository: str, known: Knowledge, policy: Policy, grace: float, window: int
) -> Slowly[Progress]:
    """`find_progress` in small steps, because an outage may have thousands of errors."""
    shared = known.shared
    number = filed_number(group, repository, shared)
    never = shared.value("suppress", issue_subject(group, repository))
    closing = find_closing(shared, group, repository) if number else None
    if closing and (closing.number != number or never == Reason.GONE.name):
        closing = None
    if never == Reason.NOT_PLANNED.name or (closing and closing.meaning == "declined"):
        return Progress("resolved", Reason.NOT_PLANNED, closing.at if closing else 0.0, number=number)

    def judge(ending: Ending, has_issue: bool) -> Slowly[Progress]:
        progress = _judge_phases(group, shared, ending) if has_issue else None
        counts = select_returning(group, repository, shared, policy)
        if progress is None:
            evidence = yield from _find_evidence(group, repository, known, counts, ending.at)
            progress = (
                judge_return(ending, evidence, grace, window)
                if has_issue
                else _judge_unfiled(ending, _end_unchanged(ending, evidence) if number else evidence)
            )
        if isinstance(counts, Excluding) and (
            yield from _is_kept_closed(progress, group, known, counts)
        ):
            progress = Progress("resolved", Reason.CLOSED_EXCLUDED, ending.at)
        return progress._replace(number=number)

    order, log = find_resolution(shared, group, repository), find_log(shared, group, repository)
    if order and order.at > log.obeyed:
        if order.undo:
            return Progress(number=number)
        progress = yield from judge(
            Ending(None, order), repository.lower() in order.issues and not never
        )
        if progress.state == "resolved":
            return progress._replace(reason=Reason.RESOLVING) if number and not never else progress
        if closing is None:
            return progress._replace(reason=Reason.RETURNED)
        if closing.at < progress.closed_at:
            return progress
    if closing:
        return (yield from judge(ending_of(closing, order), has_issue=True))
    if log.returned and log.number == number:
        was_reopened = bool(log.deeds) and log.deeds[-1].at >= log.returned
        reason = Reason.REOPENED if was_reopened else Reason.RETURNED
        return Progress("returned", reason, log.returned / 1000, log.regression, number)
    return Progress(number=number)


def select_returning(group: str, repository: str, shared: SharedState, policy: Policy) -> ServiceFilter:
    """Excluded occurrences reopen no issue. But they do bring an error without one back to the list."""
    if is_outage(group) or filed_number(group, repository, shared):
        return counted_in(repository, shared, policy)
    return policy.routed_to(repository)


def is_resolved(group: str, repository: str, known: Knowledge, policy: Policy) -> Slowly[bool]:
    """Whether a canonical group without an issue was resolved, and has not returned."""
    if not known.shared.value("resolve", group):
        return False
    progress = yield from judge_progress(group, repository, known, policy, grace=0.0, window=1)
    return progress.state == "resolved"


def is_return_excluded(group: str, repository: str, known: Knowledge, policy: Policy) -> Slowly[bool]:
    """Whether rules exclude all occurrences since a canonical group without an issue was resolved."""
    shared = known.shared
    if not shared.value("resolve", group) or not rules_of(shared).may_exclude:
        return False
    order = find_resolution(shared, group, repository)
    if not order or order.undo or order.at <= find_log(shared, group, repository).obeyed:
        return False
    ending, counts = Ending(None, order), counted_in(repository, shared, policy)
    evidence = yield from _find_evidence(group, repository, known, counts, ending.at)
    return _end_unchanged(ending, evidence).last <= ending.at


def ending_of(closing: Closing, order: Resolution | None) -> Ending:
    return Ending(closing, order if order and order.at == closing.order else None)


def judge_return(ending: Ending, evidence: Evidence, grace: float, window: int) -> Progress:
    """The progress of an ordinary error or an outage whose issue is closed, or is about to be."""
    evidence = _end_unchanged(ending, evidence)
    (closing, order), at, last, spans = ending, ending.at, evidence.last, evidence.spans
    back = Progress("returned", Reason.REOPENING, at)
    if not promises_end(ending, evidence):
        return back if order or is_after(last, at) else Progress("resolved", Reason.CLOSED_QUIET, at)
    if order and not evidence.outage_since and has_unseen_release(spans, at, order.recent):
        return back._replace(is_regression=True)
    if last <= at + grace:
        has_occurred = last > at if order else is_after(last, at)
        return Progress("resolved", Reason.CLOSED_GRACE if has_occurred else Reason.CLOSED_QUIET, at)
    old = evidence.unfixed.union(closing.releases if closing else failed_before(spans, at, window))
    if evidence.outage_since or has_new_release(spans, at + grace, old):  # no release fixes an outage
        return back._replace(is_regression=True)
    return back if last > at + ROLLOUT else Progress("resolved", Reason.OLD_RELEASE, at)


def promises_end(ending: Ending, evidence: Evidence) -> bool:
    """Whether the ending promised that what occurs now would stop."""
    closing = ending.closing
    if evidence.outage_since > ending.at:
        return False
    if closing is None or closing.meaning == "fixed":
        return True
    # an app also closes an issue when it merges our pull request
    return closing.reason == "completed" and bool(evidence.unfixed) and not closing.stale


def last_seen(signatures: Sequence[str], known: Knowledge) -> float:
    """Unix seconds: the last occurrence in any service and environment. It needs no disk."""
    return max((each.last for each in map(known.history.summary, signatures) if each), default=0.0)


def _is_kept_closed(progress: Progress, group: str, known: Knowledge, counts: Excluding) -> Slowly[bool]:
    """Whether the error has occurred since its closing, but only where rules exclude it."""
    if progress.reason is Reason.REOPENING:  # the phase of a workflow or job knows no rules
        has_counts = yield from known_brief(group, known, counts.services)
        return bool(has_counts) and not (yield from known_brief(group, known, counts))
    last = last_seen(signatures_of(group, known), known)
    if progress.reason is not Reason.CLOSED_QUIET or not is_after(last, progress.closed_at):
        return False
    later = yield from facets_of(group, known, counts.services, progress.closed_at)
    return any(map(counts.excludes, later))


def _end_unchanged(ending: Ending, evidence: Evidence) -> Evidence:
    """Excluded occurrences move the last moment of a tally. That is no return, unless its count has grown too."""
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


def _judge_unfiled(ending: Ending, evidence: Evidence) -> Progress:
    if evidence.last > ending.at:
        return Progress("returned", Reason.RETURNED, ending.at, promises_end(ending, evidence))
    return Progress("resolved", Reason.RESOLVED, ending.at)


def _judge_phases(group: str, shared: SharedState, ending: Ending) -> Progress | None:
    """None: an ordinary error (see `phases`)."""
    if ci := find_error(shared, joined(shared, group)):
        began = max([ci.since, *(each.position.started for each in ci.occurrences)])
        is_back = ci.is_open and began > ending.at
        reason = (
            Reason.CI_FLAKY if ci.is_flaky else Reason.CLOSED_QUIET if ci.is_open else Reason.CI_GREEN
        )
    elif job := find_job(shared, group):
        is_back = job.is_late and job.miss.noticed > ending.at
        reason = Reason.CLOSED_QUIET if job.is_late else Reason.JOB_ENDED
    else:
        return None
    if is_back:
        return Progress("returned", Reason.REOPENING, ending.at)
    return Progress("resolved", reason, ending.at)


def _find_evidence(
    group: str, repository: str, known: Knowledge, counts: ServiceFilter, at: float
) -> Slowly[Evidence]:
    ledger, history, shared = known
    signatures = signatures_of(group, known)
    if (last := last_seen(signatures, known)) <= at:
        return Evidence(last)
    if is_outage(group):
        total = yield from known_total(group, known, counts)
        return Evidence(total.last, outage_since=total.first) if total else Evidence(0.0)
    spans: list[Span] = []
    for signature in signatures:
        yield
        spans += find_spans([signature], ledger, history, counts)
    subjects = (issue_subject(each, repository) for each in joined(shared, group))
    pulls = filter(None, (read_pull(shared.value("pull", each)) for each in subjects))
    unfixed = frozenset(release for pull in pulls for release in pull.releases)
    return Evidence(max((span.counts.last for span in spans), default=0.0), spans, unfixed)
