"""A cause of failed CI jobs. Its issue opens and closes as its phase changes (see `aggregator.ci.states.flaky`).

An issue that a person closed stays closed, until a run that began later fails.

| the error | comment | notification | label `flaky` |
|---|---|---|---|
| is back | with its newest failure | yes | if it is flaky |
| is over | yes | no | if it is known as flaky |
| is flaky because it keeps returning | none | none | yes |
| was flaky, and is broken | with its newest failure, also if the issue is open | yes | is removed |
"""

from dataclasses import dataclass
from functools import partial

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly
from aggregator.ci.issues import text as ci_text
from aggregator.ci.logs.record import is_superseded
from aggregator.ci.states.shared import total_of
from aggregator.counts.tally import ServiceFilter, Total
from aggregator.github.calls import Compute, Issue, Steps, ask
from aggregator.issues.bundles import Bundle
from aggregator.issues.kinds.interface import IssuePlan, Remark
from aggregator.issues.kinds.phased import PhasedIssue
from aggregator.issues.kinds.view import WorkView
from aggregator.issues.outages.outage_text import SHORT_NAME
from aggregator.issues.task import FilingSettings
from aggregator.issues.text import heading
from aggregator.knowledge.totals import Knowledge
from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from aggregator.state.ci import CiError

FLAKY = "flaky"  # label


@dataclass(frozen=True)
class CiIssue(PhasedIssue):
    error: CiError

    return_hint = "A CI failure returns when a later run fails."

    # What does it say?

    def total_without_counts(self) -> Total | None:
        return total_of(self.error)

    def collect(self, bundle: Bundle, known: Knowledge, counts: ServiceFilter) -> Slowly[Bundle]:
        return super().collect(replace(bundle, ci=self.error), known, counts)

    def write_body(
        self, bundle: Bundle, record: ErrorRecord | None, settings: FilingSettings, now: float
    ) -> str:
        return ci_text.body(bundle, self.error, record, settings, now)

    def choose_labels(self, bundle: Bundle, settings: FilingSettings) -> tuple[str, ...]:
        return super().choose_labels(bundle, replace(settings, labels=settings.labels + self._labels))

    @property
    def _labels(self) -> tuple[str, ...]:
        return (FLAKY,) if self.error.was_flaky and self.error.phase != "broken" else ()

    # Should it be open?

    @property
    def is_over(self) -> bool:
        return not self.error.is_open

    @property
    def failed_at(self) -> float:
        return max([self.error.since, *(each.position.started for each in self.error.occurrences)])

    @property
    def closed_reason(self) -> Reason:
        if self.error.is_flaky:
            return Reason.CI_FLAKY
        return Reason.CI_GREEN if self.is_over else Reason.CLOSED_QUIET

    def is_current(self, issue: Issue) -> bool:
        error = self.error
        shows_all = ci_text.read_shown(issue.body) == (error.workflow, error.turn, error.count)
        return shows_all or is_quiet_repeat(issue, error)

    def plan_turn(self, work: WorkView, issue: Issue) -> Steps[IssuePlan]:
        error, task, settings = self.error, work.task, work.settings
        is_open = should_be_open(issue, error)
        body = ci_text.with_status(
            issue.body, ci_text.status_line(error, settings, task.now, error.turn)
        )
        if (body == issue.body and is_open == issue.open) or is_quiet_repeat(issue, error):
            return self.leave(issue)
        words = ci_text.why_reopened(error) if is_open else ci_text.why_closed(error, settings)
        event = f"ci-{issue.number}-{error.turn}-{int(issue.closed_at)}"
        plan = self._move(issue, is_open, body, Remark(event, words))._replace(add_labels=self._labels)
        if has_broken := _has_broken(issue, error):
            remark = Remark(f"ci-broken-{issue.number}-{error.turn}", ci_text.why_broken(error))
            plan = plan._replace(remark=remark, remove_labels=(FLAKY,), announce_as=Reason.CI_BROKEN)
        elif error.is_flaky and error.flaky_by == "returns":
            plan = plan._replace(remark=None, announce_as=Reason.UPDATED)
        is_back = plan.open or has_broken
        has_many_tests = is_open and len(error.test_keys) > 1
        record = (yield from self._read_newest(task.bundle)) if is_back or has_many_tests else None
        if record and (is_back or ci_text.shows_other_test(issue.body, record)):
            return (yield from ask(Compute(partial(_show_failure, plan, record, work, issue))))
        return plan

    def _read_newest(self, bundle: Bundle) -> Steps[ErrorRecord | None]:
        """After a restart, there may be only samples of earlier failures. These must not pass for news."""
        for group in sorted(bundle.groups):
            record = yield from self.read_sample(group, bundle.total)
            if record and not is_superseded(record, self.error):
                return record
        return None


def _has_broken(issue: Issue, error: CiError) -> bool:
    """Whether a flaky error has turned out broken since its issue was written."""
    if error.phase != "broken" or not error.was_flaky:
        return False
    is_news = ci_text.read_shown(issue.body).turn != error.turn
    return is_news and (ci_text.shows_flaky(issue.body) or not issue.open)


def _show_failure(plan: IssuePlan, record: ErrorRecord, work: WorkView, issue: Issue) -> IssuePlan:
    """Put this failure into comment, body and title. A title that a person has changed stays."""
    bundle, settings, remark = work.task.bundle, work.settings, plan.remark
    plan = plan._replace(announce_title=sign(record).title)
    if remark:
        remark = remark._replace(text=f"{remark.text}\n\n{ci_text.reason(record, settings)}")
    body = ci_text.with_failure(plan.body or issue.body, record, settings)
    if not ci_text.has_own_title(issue, bundle, record, settings):
        return plan._replace(remark=remark, body=body)
    title = ci_text.title_of(bundle, record, settings)
    if any(
        each.title == title and each.number != issue.number for each in work.listed.by_number.values()
    ):
        title = heading.with_ending(title, f" ({bundle.group[:SHORT_NAME]})")
    return plan._replace(remark=remark, body=ci_text.with_title(body, title), title=title)


def should_be_open(issue: Issue, error: CiError) -> bool:
    shown = ci_text.read_shown(issue.body)
    if shown.turn != error.turn:
        return error.is_open
    began = max((each.position.started for each in error.occurrences), default=0)
    return issue.open or (error.is_open and shown.failures != error.count and began >= issue.closed_at)


def is_quiet_repeat(issue: Issue, error: CiError) -> bool:
    """Whether the issue lacks only failures that an edit could cause again (see `EDITING_EVENTS`)."""
    shown = ci_text.read_shown(issue.body)
    return (
        shown.turn == error.turn
        and 0 < error.count - shown.failures <= error.quiet
        and should_be_open(issue, error) == issue.open
    )
