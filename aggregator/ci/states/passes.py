"""What a later attempt proves about a job that failed. Only the same step of the same task proves anything.

The passing run must be on the same branch or a similar tag: `v1.2.1` answers for `v1.2.0`, but not for `cli-v1.2.0`.
Manual runs are compared by title, so a green "Deploy to staging" proves nothing about "Deploy to production". If a
step fails two nights in a row but passes after pushes, only a nightly run proves its repair.
"""

from collections import Counter
from collections.abc import Sequence

from aggregator.base.times import WEEK
from aggregator.ci.logs.failures import Attempt, is_copy
from aggregator.ci.runs import JOB_CHARS, STEM_CHARS, TAGS, Job, Run, short_hash
from aggregator.state.ci import Position, Spot

WHOLE_RUN = "*" * JOB_CHARS  # the key for jobs without room: they are green when a whole run is
ANYWHERE = Spot("", "", "", is_task=False, timed_out=False)  # nothing was recorded


def spot_of(run: Run, job: Job, *, has_step: bool) -> Spot:
    """`has_step`: GitHub or the log names the failed step."""
    failed = (
        key
        for key, step in zip(_read_steps(job), job.steps, strict=True)
        if step.name == job.step and step.conclusion not in ("success", "skipped")
    )
    event = _event_key(run) if has_step else ""
    return Spot(next(failed, ""), event, run.title_key, bool(run.task), job.conclusion == "timed_out")


def has_passed_again(key: str, spot: Spot, attempt: Attempt) -> bool:
    """Whether this attempt itself ran the failed step, and it passed."""
    run = attempt.run
    jobs = [job for job in _find_jobs(key, spot, attempt) if not is_copy(job, run)]
    return key[:-JOB_CHARS] == run.branch_key and _is_same_task(spot, run) and _all_pass(jobs, spot)


def is_over(key: str, spot: Spot, failed: Position, attempt: Attempt) -> bool:
    """Whether the failed step has passed, or was removed."""
    run = attempt.run
    # The order of commits counts, not that of re-runs.
    if run.position[:2] <= failed[:2] or not _is_same_task(spot, run):
        return False
    jobs = _find_jobs(key, spot, attempt)
    if (line := key[:-JOB_CHARS]) != run.branch_key:  # that line may never run again
        if not line or run.started - failed.started <= WEEK:
            return False
        return run.on_default and _all_pass(jobs, spot) if line.startswith(TAGS) else run.is_green
    if _all_pass(jobs, spot):
        return True
    if not run.is_green or spot.event not in ("", _event_key(run)):
        return False
    if jobs:
        return all(job.conclusion == "success" and spot.step not in _read_steps(job) for job in jobs)
    return key.endswith(WHOLE_RUN) or not _may_be_skipped(key, attempt)


def stem_of(key: str) -> str:
    """What the keys of all jobs of one matrix begin with."""
    return key[: STEM_CHARS - JOB_CHARS]


def _is_same_task(spot: Spot, run: Run) -> bool:
    if spot.needs_event and spot.event not in ("", _event_key(run)):
        return False
    return spot.title in ("", run.title_key) or not (spot.is_task or run.task)


def _find_jobs(key: str, spot: Spot, attempt: Attempt) -> list[Job]:
    """On whichever line of history. Several jobs may have one name."""
    task, end = spot.title if spot.is_task else "", key[-JOB_CHARS:]
    return [job for job in attempt.jobs if attempt.run.key_of(job.name, task).endswith(end)]


def _all_pass(jobs: Sequence[Job], spot: Spot) -> bool:
    return bool(jobs) and all(_passes(job, spot) for job in jobs)


def _passes(job: Job, spot: Spot) -> bool:
    is_green = job.conclusion == "success"
    if not spot.step or not job.steps:
        return is_green
    return _read_steps(job).get(spot.step) == "success" and (is_green or not spot.timed_out)


def _may_be_skipped(key: str, attempt: Attempt) -> bool:
    """A skipped job has no matrix values in its name."""
    stem = stem_of(key)
    others = (job.name for job in attempt.jobs if job.conclusion != "success")
    return any("${{" in name or attempt.run.key_of(name).startswith(stem) for name in others)


def _read_steps(job: Job) -> dict[str, str]:
    """The conclusion of each step, by a key that also tells steps with one name apart."""
    seen, steps = Counter[str](), dict[str, str]()
    for step in job.steps:
        key = short_hash(step.name, 5)
        steps[f"{key}{seen[key] or ''}"] = step.conclusion
        seen[key] += 1
    return steps


def _event_key(run: Run) -> str:
    return short_hash(run.event, 3)
