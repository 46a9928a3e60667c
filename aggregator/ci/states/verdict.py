"""Whether an attempt is red. Its jobs decide that, not the conclusion of its run.

A cancelled or waiting run may have a job that really failed. A failed run may only have a gate that missed
a cancelled job.
"""

import re
from collections.abc import Collection, Sequence
from functools import partial

from msgspec.structs import replace

from aggregator.ci.calls import ListJobs, NewAnalyzer, ReadWorkflow
from aggregator.ci.logs.failures import (
    GATE_SECONDS,
    STOPPING,
    Attempt,
    find_failures,
    has_name,
    is_copy,
    read_job_settings,
    speaks_of_other_jobs,
)
from aggregator.ci.logs.record import JobFailure
from aggregator.ci.runs import RED, Job, Run, without_matrix
from aggregator.github.calls import Compute, Steps, ask

_GATE_NAME = re.compile(
    r"(?i)(?<![a-z])(?:gate|green|required|results?|status|success|conclusion|passed|ok|done)(?![a-z])"
)
_INTERRUPTED = re.compile(
    r"The (?:operation|run) was cancell?ed|Cancell?ing since|KeyboardInterrupt|\bSIG(?:INT|TERM)\b"
)


def judge(
    run: Run,
    attempt: Attempt,
    siblings: Sequence[Run],
    new_analyzer: NewAnalyzer,
    counted: Collection[int] = (),
) -> Steps[tuple[Attempt, list[JobFailure]]]:
    """The attempt as it counts, and its new failures.

    `run`: as GitHub shows it. `counted`: ids of jobs that were taken in while the run was unfinished.
    """
    if not attempt.run.is_red:
        return attempt, []
    jobs = {job.id: job for job in attempt.jobs}
    new = [job for job in attempt.jobs if job.conclusion == "failure" and job.id not in counted]
    excused = (yield from find_optional(run, new, siblings)) if new and not run.is_red else set[int]()
    failures = yield from find_failures(attempt, siblings, new_analyzer, {*counted, *excused})
    cancelled = [job for job in attempt.jobs if job.conclusion == "cancelled"]
    for failure in failures:
        job = jobs.get(failure.id)
        if job is None or job.conclusion != "failure" or failure.job.tests:
            continue
        if is_gate_of(cancelled, job, failure) or (
            run.conclusion == "cancelled" and is_interrupted(job, failure, cancelled)
        ):
            excused.add(job.id)
    if not excused:
        return attempt, failures
    failures = [each for each in failures if each.id not in excused]
    jobs |= {each: replace(jobs[each], conclusion="cancelled") for each in excused}
    red = (job for job in jobs.values() if job.conclusion in RED)
    if failures or any(job.id in counted or is_copy(job, run) for job in red):
        return Attempt(attempt.run, list(jobs.values())), failures
    return Attempt(replace(run, conclusion=run.conclusion and "cancelled"), list(jobs.values())), []


def find_optional(run: Run, failed: Sequence[Job], siblings: Sequence[Run]) -> Steps[set[int]]:
    """The jobs whose failure would have left the run green. The file says so, or the last green run shows it."""
    text = yield from ask(ReadWorkflow(run))
    settings = yield from ask(Compute(partial(read_job_settings, text)))
    names = [each["name"] for each in settings if each.get("continue-on-error", "").lower() == "true"]
    others = [each["name"] for each in settings if each["name"] not in names]
    green = [each for each in siblings if each.is_green]
    alike = [each for each in green if each.event == run.event] or green
    earlier = (yield from ask(ListJobs(alike[-1]))) if alike else None
    tolerated = {job.name for job in earlier or () if job.conclusion in RED}

    def is_among(job: Job, names: Sequence[str]) -> bool:
        return any(has_name(job, name) for name in names)

    return {
        job.id
        for job in failed
        if job.name in tolerated or (is_among(job, names) and not is_among(job, others))
    }


def is_gate_of(cancelled: Sequence[Job], job: Job, failure: JobFailure) -> bool:
    """Whether the job only says that the cancelled jobs did not pass."""
    needed = [each for each in cancelled if without_matrix(each.name) != without_matrix(job.name)]
    is_named = bool(_GATE_NAME.search(job.name))
    follows = any(_follows(job, each) for each in needed)
    if is_named and follows:
        return True
    if not needed or job.seconds > GATE_SECONDS:
        return False
    has_no_reason = failure.job.category == "no_output" or "cancel" in failure.excerpt.lower()
    is_placed = is_named or follows or failure.job.command == "exit 1"
    return speaks_of_other_jobs(failure) or (has_no_reason and is_placed)


def is_interrupted(job: Job, failure: JobFailure, cancelled: Sequence[Job]) -> bool:
    """Whether a job of a cancelled run was stopped, or began afterwards and lacked the results of the others."""
    ends = (step.conclusion for step in job.steps if step.conclusion in (*RED, "cancelled"))
    if next(ends, "") == "cancelled" or (cancelled and all(_follows(job, each) for each in cancelled)):
        return True
    if job.ended < max((each.ended for each in cancelled), default=0) - STOPPING:
        return False  # it had failed long before
    words = f"{failure.message}\n{failure.excerpt}"
    return failure.job.category == "killed" or bool(_INTERRUPTED.search(words))


def _follows(job: Job, other: Job) -> bool:
    return other.started < job.started and other.ended <= job.started
