"""Reads and changes the entries of jobs in the shared state. An entry's subject is the name of the job's error.

The higher version of a decision wins, and versions usually count changes. Then a node that had seen many old runs would
overwrite a later one. So this version follows the time of the latest end or removal.
"""

from msgspec.structs import replace

from aggregator.counts.tally import counted_name
from aggregator.redact import redact_text
from aggregator.schedules.plans import check_schedule, plan_of
from aggregator.state import Decision, SharedState, joined, kinds
from aggregator.state.check_ins import CheckIn
from aggregator.state.jobs import JobRun, Plan, ScheduledJob, join_jobs

TEXT_CHARS = 128


def read_job(shared: SharedState, group: str) -> ScheduledJob | None:
    return shared.read(kinds.JOB, group) or shared.read(kinds.JOB_MISSING, group)


def is_job(shared: SharedState, group: str) -> bool:
    """Whether this error, with all that are merged with it, stands for missed runs."""
    return all(read_job(shared, each) for each in joined(shared, group))


def find_job(shared: SharedState, group: str) -> ScheduledJob | None:
    """Of merged jobs, a late one speaks for all."""
    if not is_job(shared, group):
        return None
    jobs = filter(None, (read_job(shared, each) for each in joined(shared, group)))
    return max(jobs, key=lambda job: (job.is_late, job.turn, job.name))


def decide_job(shared: SharedState, group: str, job: ScheduledJob, origin: str) -> Decision:
    kind = kinds.JOB_MISSING if job.missing else kinds.JOB
    made = shared.decide(*kind.change(group, value=job), origin)
    return replace(made, version=max(made.version, 1000 * max(job.run.ended, job.removed)))


def new_job(check_in: CheckIn) -> ScheduledJob:
    """The job of a check-in, without plan and runs."""
    service, name, environment = map(counted_name, check_in.job)
    return ScheduledJob(service, name, environment)


def with_check_in(job: ScheduledJob, check_in: CheckIn) -> ScheduledJob:
    if check_in.at <= job.removed:
        return job
    new = _with_plan(job, check_in)
    if check_in.result != "started":
        run = JobRun(check_in.at, check_in.result, check_in.seconds, _clean(check_in.machine))
        new = replace(new, run=run, failure=run if run.result == "failed" else job.failure)
    elif not job.is_watched or (new.plan != job.plan and not job.is_late):
        new = replace(new, started=check_in.at)
    return join_jobs(job, new)


def _with_plan(job: ScheduledJob, check_in: CheckIn) -> ScheduledJob:
    given, at = plan_of(check_in), check_in.at
    if given is None:
        return job
    plan = Plan(*map(_clean, given))
    if plan == job.latest_plan and check_in.result == "started":
        return job  # its end follows, and one write is enough
    if plan != job.latest_plan and at == max(job.planned, job.refused):
        at += 1  # of two plans in one second, the later arrival wins
    if check_schedule(check_in):
        return join_jobs(job, replace(job, bad_plan=plan, refused=at))
    new = replace(job, plan=plan, planned=at)
    if at > job.planned and plan.times != job.plan.times:
        new = replace(new, former=job.plan, alternated=at if plan.times == job.former.times else 0)
    elif plan.times != job.plan.times and job.former == Plan():  # it has come late
        new = replace(job, former=plan)
    return join_jobs(job, new)


def without_watch(job: ScheduledJob, now: float) -> ScheduledJob:
    """A run that ends later in this second already watches it again."""
    return replace(job, removed=max(int(now) - 1, job.seen))


def _clean(text: str) -> str:
    return redact_text(text)[:TEXT_CHARS]
