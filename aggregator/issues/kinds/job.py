"""A scheduled job that has missed a run. Its issue is open while the job is late."""

from dataclasses import dataclass

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly
from aggregator.counts.tally import ServiceFilter, Total
from aggregator.github.calls import Issue, Steps
from aggregator.issues.bundles import Bundle
from aggregator.issues.due.thresholds import Threshold
from aggregator.issues.kinds.interface import IssuePlan, Remark, Subject
from aggregator.issues.kinds.phased import PhasedIssue
from aggregator.issues.kinds.view import WorkView
from aggregator.issues.task import FilingSettings
from aggregator.issues.text import job_text
from aggregator.knowledge.totals import Knowledge, Policy
from aggregator.records.record import ErrorRecord
from aggregator.schedules.misses import total_of_miss
from aggregator.state.jobs import ScheduledJob


@dataclass(frozen=True)
class JobIssue(PhasedIssue):
    job: ScheduledJob

    return_hint = "A late job returns when it has run and is late again. To stop watching it: aggregator jobs remove"

    # Is it due?

    def _find_thresholds(self, subject: Subject, policy: Policy, ever: bool) -> Slowly[list[Threshold]]:
        """One miss is enough. It counts once, however long it lasts."""
        thresholds = yield from super()._find_thresholds(subject, policy, ever or self.job.is_late)
        return [each._replace(needed=1) for each in thresholds]

    # What does it say?

    def total_without_counts(self) -> Total | None:
        return total_of_miss(self.job)

    def collect(self, bundle: Bundle, known: Knowledge, counts: ServiceFilter) -> Slowly[Bundle]:
        return super().collect(replace(bundle, job=self.job), known, counts)

    def write_body(
        self, bundle: Bundle, record: ErrorRecord | None, settings: FilingSettings, now: float
    ) -> str:
        del record, now  # the job's entry has all facts
        return job_text.body(bundle, self.job, settings)

    # Should it be open?

    @property
    def is_over(self) -> bool:
        return not self.job.is_late

    @property
    def closes_despite_mute(self) -> bool:
        return self.is_over

    @property
    def failed_at(self) -> float:
        return self.job.miss.noticed

    @property
    def closed_reason(self) -> Reason:
        return Reason.JOB_ENDED if self.is_over else Reason.CLOSED_QUIET

    def is_current(self, issue: Issue) -> bool:
        return job_text.read_turn(issue.body) == self.job.edition

    def plan_turn(self, work: WorkView, issue: Issue) -> Steps[IssuePlan]:
        del work
        yield from ()  # it needs no request
        if self.is_current(issue):
            return self.leave(issue)
        job = self.job
        remark = Remark(f"job-{issue.number}-{job.edition}", job_text.describe_state(job))
        return self._move(issue, job.is_late, job_text.with_status(issue.body, job), remark)
