"""An error of a program. The other kinds inherit these answers, and replace those in which they differ."""

from collections.abc import Iterable

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly
from aggregator.counts.tally import ServiceFilter, Total
from aggregator.github.calls import Issue, ReadSample, Steps, ask
from aggregator.issues.bundles import Bundle
from aggregator.issues.due.thresholds import Threshold, find_thresholds, is_ruled
from aggregator.issues.kinds.interface import IssueKind, IssuePlan, Subject
from aggregator.issues.kinds.view import WorkView
from aggregator.issues.life.endings import (
    Ending,
    Evidence,
    Progress,
    choose_grace,
    judge_return,
    last_seen,
)
from aggregator.issues.life.recurrence import (
    is_fix,
    is_outdated,
    plan_reopening,
    plan_update,
    plan_waiting,
    why_closed,
)
from aggregator.issues.life.regression import explain_return
from aggregator.issues.rules.counting import without_excluded
from aggregator.issues.task import FilingSettings
from aggregator.issues.text import heading, render
from aggregator.issues.text.related import related_to
from aggregator.knowledge.deploys.baseline import find_release_before
from aggregator.knowledge.deploys.releases import Span, find_spans
from aggregator.knowledge.deploys.running import list_first_starts
from aggregator.knowledge.periods import total_after
from aggregator.knowledge.totals import (
    Knowledge,
    Policy,
    brief_of,
    count_by_window,
    filed_number,
    first_release,
    has_only_extension_errors,
    services_of,
    signatures_of,
)
from aggregator.records.record import ErrorRecord
from aggregator.state import SharedState, generation_of, joined, kinds
from aggregator.state.closing import Closing
from aggregator.state.patterns import is_pattern


class ErrorIssue(IssueKind):
    has_own_counts = True
    has_phases = False
    has_code = True
    return_hint = ""

    # Is it due?

    def judge_due(self, subject: Subject, policy: Policy, was_due: bool) -> Slowly[Reason]:
        group, repository, known, counts = subject
        signatures = signatures_of(group, known)
        is_refiled = generation_of(known.shared, group, repository) > 0
        if not is_refiled and has_only_extension_errors(signatures, known):
            return Reason.BROWSER_EXTENSION
        dropped_at = _dropped_at(known.shared, group, is_refiled)
        # A rule also holds for an error that was due before the rule existed.
        is_pending = was_due and not is_ruled(signatures, known, counts)
        if is_pending and not dropped_at:
            return Reason.DUE
        thresholds = yield from self._find_thresholds(subject, policy, ever=False)
        if was_due and not (is_pending and thresholds):
            thresholds = yield from self._find_thresholds(subject, policy, ever=True)
        if all(each.missing for each in thresholds) and not is_refiled and not is_pending:
            is_excluded = not thresholds and (yield from _is_excluded(signatures, known, counts))
            return Reason.EXCLUDED if is_excluded else Reason.BELOW_THRESHOLD
        if dropped_at and not (yield from _is_reached_after(dropped_at, thresholds, signatures, known)):
            return Reason.DROPPED
        return Reason.DUE

    def _find_thresholds(self, subject: Subject, policy: Policy, ever: bool) -> Slowly[list[Threshold]]:
        group, _, known, counts = subject
        return find_thresholds(signatures_of(group, known), known, policy, counts, ever=ever)

    # What does it say?

    def total_without_counts(self) -> Total | None:
        return None

    def collect(self, bundle: Bundle, known: Knowledge, counts: ServiceFilter) -> Slowly[Bundle]:
        related = yield from related_to(bundle.group, bundle.repository, known, counts)
        release, previous = first_release(bundle.group, known, counts), ""
        if release and self.has_code and not filed_number(bundle.group, bundle.repository, known.shared):
            previous = find_release_before(bundle.group, release, known, counts)
        return replace(bundle, related=related, first_release=release, previous_release=previous)

    def read_sample(self, group: str, total: Total) -> Steps[ErrorRecord | None]:
        return ask(ReadSample(total, group))

    def points_at_code(self, total: Total, sample: ErrorRecord | None) -> bool:
        del total, sample
        return self.has_code

    def look_up(self, bundle: Bundle, linked: ErrorRecord | None) -> Steps[Bundle]:
        del linked
        yield from ()  # it needs no request
        return bundle

    def write_body(
        self, bundle: Bundle, record: ErrorRecord | None, settings: FilingSettings, now: float
    ) -> str:
        return render.body(bundle, record, settings, now)

    def choose_labels(self, bundle: Bundle, settings: FilingSettings) -> tuple[str, ...]:
        return heading.fixed_labels(bundle, settings)

    # Should it be open?

    @property
    def is_over(self) -> bool:
        return False

    @property
    def closes_despite_mute(self) -> bool:
        return False

    def find_evidence(self, subject: Subject, after: float) -> Slowly[Evidence]:
        last = last_seen(signatures_of(subject.group, subject.known), subject.known)
        return Evidence(last) if last <= after else (yield from self._read_evidence(subject))

    def _read_evidence(self, subject: Subject) -> Slowly[Evidence]:
        group, repository, known, counts = subject
        spans: list[Span] = []
        for signature in signatures_of(group, known):
            yield
            spans += find_spans([signature], known.ledger, known.history, counts)
        names = joined(known.shared, group)
        pulls = filter(None, (known.shared.read(kinds.PULL, each, repository) for each in names))
        unfixed = frozenset(release for pull in pulls for release in pull.releases)
        last = max((span.counts.last for span in spans), default=0.0)
        starts = list_first_starts(services_of(group, known, counts), known)
        return Evidence(last, spans, unfixed, starts=starts)

    def judge_ending(
        self, subject: Subject, ending: Ending, grace: float, window: int
    ) -> Slowly[Progress]:
        faults = subject.known.ledger.faults
        is_fault = bool(faults) and not faults.isdisjoint(signatures_of(subject.group, subject.known))
        grace = choose_grace(grace, is_fault)
        return judge_return(ending, (yield from self.find_evidence(subject, ending.at)), grace, window)

    def plan_from_list(self, work: WorkView, listed: Issue, closing: Closing | None) -> IssuePlan | None:
        if listed.open:
            is_current = not is_outdated(work, listed) and work.owns(listed)
            return plan_waiting(work, listed) if is_current else None
        latest = work.listed.filed.closing(work.task.group)
        if work.task.bundle.total.last <= listed.closed_at and not (latest and latest.order):
            return IssuePlan(Reason.CLOSED_QUIET)
        reason = why_closed(work, listed, closing) if closing else None
        return IssuePlan(reason) if reason else None

    def plan(self, work: WorkView, issue: Issue, closing: Closing | None) -> Steps[IssuePlan]:
        if closing is None:
            return plan_update(work, issue)
        if reason := why_closed(work, issue, closing):
            return IssuePlan(reason)
        plan = plan_reopening(work, issue, closing)
        if self.has_code and plan.open and work.may_write(issue) and is_fix(work, issue, closing):
            return (yield from explain_return(work, plan, closing))
        return plan


def _dropped_at(shared: SharedState, group: str, is_refiled: bool) -> int:
    """When an operator forgot it; 0: never. A pattern is forgotten if all its members are."""
    own = shared.read(kinds.FORGET, group) or 0
    if own or is_refiled or not is_pattern(group):
        return own
    return min(
        (shared.read(kinds.FORGET, each) or 0 for each in joined(shared, group) - {group}), default=0
    )


def _is_excluded(signatures: tuple[str, ...], known: Knowledge, services: ServiceFilter) -> Slowly[bool]:
    """Whether the rules are the reason why nothing counts, rather than the age of the occurrences."""
    if not is_ruled(signatures, known, services):
        return False
    if known.ledger.brief(signatures, services):
        return True
    return not (
        yield from brief_of(signatures, known, without_excluded(known.shared, services), ever=True)
    )


def _is_reached_after(
    moment: int, thresholds: Iterable[Threshold], signatures: tuple[str, ...], known: Knowledge
) -> Slowly[bool]:
    ledger, history, _ = known
    for needed, total, counts, _ in thresholds:
        if total.ended:
            after = yield from total_after(moment, signatures, ledger, history, counts)
            count = after.count if after else 0
        else:
            windows = count_by_window(signatures, ledger, counts)
            count = sum(count for window, count in windows.items() if window > moment)
            if count >= needed:  # Late occurrences may precede the moment, whatever their window is.
                after = yield from total_after(moment, signatures, ledger, history, counts)
                count = min(count, after.count if after else 0)
        if count >= needed:
            return True
    return False
