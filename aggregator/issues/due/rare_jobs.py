"""Finds the errors of scheduled jobs that run too rarely to reach their threshold, such as a monthly job.

Counts name a service but no job, and a service may have several jobs and a server. So an error belongs to a job if it
occurred in the job's service when the job last failed.
"""

from collections.abc import Iterator, Sequence

from aggregator.base.steps import Slowly
from aggregator.counts.summary import Brief
from aggregator.counts.tally import Total
from aggregator.knowledge.periods import JOB_LOOKBACK
from aggregator.knowledge.totals import Knowledge, Policy
from aggregator.schedules.plans import has_fewer_runs
from aggregator.state import Decision, SharedState, kinds
from aggregator.state.jobs import ScheduledJob

_SLACK = 5  # seconds between an error and the check-in of the run that it ended


def is_from_rare_job(
    signatures: Sequence[str], total: Total | Brief, threshold: int, known: Knowledge
) -> bool:
    """Whether the error failed a job that has fewer than `threshold` runs in 30 days."""
    failed = _failed_jobs(known.shared)
    jobs = [job for service in total.services for job in failed.get(service, ())]
    if not jobs:
        return False
    for summary in filter(None, map(known.history.summary, signatures)):
        for moment in (summary.first, summary.last):
            job = _find_job_at(moment, total.ended, jobs)
            if job and _is_rare(job, threshold):
                return True
    return False


def find_ended_job(signature: str, known: Knowledge) -> ScheduledJob | None:
    """The job whose last failed run this error has ended. It is cheap unless a job of its service has failed."""
    failed = _failed_jobs(known.shared)
    if not failed or not (summary := known.ledger.summaries.get(signature)):
        return None
    services = {kind.service for kind in (*summary.windows, *summary.days) if kind.ended}
    jobs = [job for service in sorted(services) for job in failed.get(service, ())]
    return _find_job_at(summary.last, True, jobs) if jobs else None


def find_job_errors(jobs: Sequence[ScheduledJob], known: Knowledge) -> Slowly[dict[ScheduledJob, str]]:
    """For each of these jobs, the error that was last seen nearest to the end of its last failed run."""
    by_service: dict[str, list[ScheduledJob]] = {}
    for job in jobs:
        by_service.setdefault(job.service, []).append(job)
    best: dict[ScheduledJob, tuple[bool, float, str]] = {}
    for signature, summary in list(known.ledger.summaries.items()) if jobs else ():
        yield
        for kind in {*summary.windows, *summary.days}:
            for job in by_service.get(kind.service, ()):
                if _find_job_at(summary.last, kind.ended, [job]):
                    # The end of a run has whole seconds, so the middle of that second is the best guess.
                    rank = not kind.ended, abs(job.last_failure.ended + 0.5 - summary.last), signature
                    best[job] = min(rank, best.get(job, rank))
    return {job: signature for job, (*_, signature) in best.items()}


def find_candidate_groups(known: Knowledge, policy: Policy) -> set[str]:
    """The recent groups for which `is_from_rare_job` may hold. This is cheap unless a rare job has just failed."""
    ledger = known.ledger
    highest = max([policy.threshold, *policy.by_service.values(), *policy.by_severity.values()])
    services = {
        service
        for service, jobs in _failed_jobs(known.shared).items()
        if any(job.last_failure.ended >= ledger.since and _is_rare(job, highest) for job in jobs)
    }
    if not services:
        return set()
    return ledger.groups_with(
        each for each in ledger.signatures() if not services.isdisjoint(ledger.all_services([each]))
    )


def _find_job_at(moment: float, has_ended: bool, jobs: Sequence[ScheduledJob]) -> ScheduledJob | None:
    """The job that an error at this moment has failed.

    An error that ended its program may come early in the run, because a script can go on to clean up.
    Any other error, such as an exception that a task queue has caught, must come at the end of the run.
    """

    def fits(job: ScheduledJob) -> bool:
        run = job.last_failure
        earliest = run.ended - run.seconds if has_ended else run.ended
        return earliest - _SLACK <= moment <= run.ended + _SLACK

    return min(
        filter(fits, jobs), key=lambda job: abs(job.last_failure.ended - int(moment)), default=None
    )


def _is_rare(job: ScheduledJob, threshold: int) -> bool:
    return has_fewer_runs(job.plan, job.last_failure.ended, threshold, JOB_LOOKBACK)


def _failed_jobs(shared: SharedState) -> dict[str, list[ScheduledJob]]:
    """The watched jobs that have ever failed, by service."""
    return shared.derived(kinds.JOB.name, _index_failed_jobs)


def _index_failed_jobs(decisions: Iterator[Decision]) -> dict[str, list[ScheduledJob]]:
    found: dict[str, list[ScheduledJob]] = {}
    for job in (kinds.JOB.parse(each.value) for each in decisions if each.value):
        if job.is_watched and job.last_failure.ended:
            found.setdefault(job.service, []).append(job)
    return found
