"""Flaky or broken: how red and green jobs change the state of an error.

    fixed ──red──▶ broken ──green on the same commit──▶ flaky ──three times in a week──▶ frequent
      ▲              │                                    ▲                                 │
      └──────────────┘ green in later runs                └─────────seven quiet days────────┘

Taking in an attempt twice changes nothing, so a new filer may read runs again.
"""

from collections.abc import Collection, Sequence

from msgspec.structs import replace

from aggregator.ci.failures import Attempt, is_copy
from aggregator.ci.runs import COMMIT_CHARS, EDITING_EVENTS, JOB_CHARS, STEM_CHARS, Run
from aggregator.counts.tally import clip
from aggregator.redact import redact_public
from aggregator.state.ci import CiError, Occurrence, Phase, Position

WEEK = 7 * 86_400  # seconds
TOO_OFTEN = 3  # times in a week
# These keep an error within the size of one decision.
RED_JOBS, OCCURRENCES, JOBS_OF_OCCURRENCE, NUMBERS, NAMED_JOBS, NAME_BYTES = 32, 16, 3, 100, 5, 70
EVENT_BYTES = 20
WHOLE_RUN = "*" * JOB_CHARS  # the key for jobs without room: they are green when a whole run is


def add_failure(
    error: CiError, run: Run, jobs: Sequence[tuple[int, str]], commits: tuple[str, str]
) -> CiError:
    """`jobs`: id and name of those that had the error. `commits`: the last green and the first red one."""
    if error.has_occurred_in(run.position):
        return error
    keys = [run.key_of(name) if name else run.branch_key + WHOLE_RUN for _, name in jobs]
    occurrence = Occurrence(run.position, run.commit[:COMMIT_CHARS], tuple(keys[:JOBS_OF_OCCURRENCE]))
    error = replace(
        error,
        count=error.count + 1,
        last=max(error.last, run.ended),
        occurrences=(*error.occurrences, occurrence)[-OCCURRENCES:],
        numbers=tuple(sorted({*error.numbers, run.number})[-NUMBERS:]),
        event=clip(run.event, EVENT_BYTES),
        quiet=0 if run.event in EDITING_EVENTS else error.quiet + 1,
        site=run.site,
        branch=_public(run.branch),
        on_default=run.on_default,
        run=run.id,
        jobs=tuple((job, _public(name)) for job, name in jobs[:NAMED_JOBS] if job),
        more_jobs=max(0, len(jobs) - NAMED_JOBS),
    )
    if error.is_flaky:
        flakes = tuple(sorted((*error.flakes, run.ended))[-TOO_OFTEN:])
        is_frequent = len(flakes) == TOO_OFTEN and flakes[-1] - flakes[0] <= WEEK
        return _enter(replace(error, flakes=flakes), "frequent" if is_frequent else error.phase)
    if error.phase == "fixed":
        error = replace(error, since=run.ended, commits=commits)
    red = dict(error.red)
    for key in keys:
        kept = key if key in red or len(red) < RED_JOBS else run.branch_key + WHOLE_RUN
        if kept in red or len(red) < RED_JOBS + NAMED_JOBS:
            red[kept] = max(red.get(kept, run.position), run.position)
    return _enter(replace(error, red=red), "broken")


def is_waiting_for(error: CiError, run: Run) -> bool:
    """Whether green jobs of this run could change the error."""
    if error.workflow != run.workflow or error.is_flaky:
        return False
    if run.is_ignored:
        return error.is_open and not outweighs(error, run)
    return error.is_open or error.has_occurred_on(run.commit)


def outweighs(error: CiError, ignored: Run) -> bool:
    """Whether a run that counts has failed on the same commit. Its own issue may have started the ignored run."""
    return bool(error.event) and error.has_occurred_on(ignored.commit)


def add_green_jobs(error: CiError, attempt: Attempt) -> CiError:
    run = attempt.run
    if not is_waiting_for(error, run):
        return error
    passed = [job for job in attempt.jobs if job.conclusion == "success" and not is_copy(job, run)]
    green = {run.key_of(job.name) for job in passed}
    occurrences = tuple(
        each._replace(jobs=tuple(key for key in each.jobs if key not in green))
        if run.commit.startswith(each.commit) and _began_later(run.position, each.position)
        else each
        for each in error.occurrences
    )
    is_flaky = any(
        old.jobs and not new.jobs for old, new in zip(error.occurrences, occurrences, strict=True)
    )
    error = replace(error, occurrences=occurrences)
    if is_flaky:
        return _enter(replace(error, red={}, green_run=run.id), "flaky")
    red = {key: at for key, at in error.red.items() if not _is_over(key, at, attempt, green)}
    if red or not error.is_open:
        return replace(error, red=red)
    return _enter(replace(error, red={}, green_run=run.id), "fixed")


def _is_over(key: str, failed: Position, attempt: Attempt, green: Collection[str]) -> bool:
    run, jobs = attempt
    # A re-run of an older commit says nothing about a newer one.
    if run.number < failed.number or not _began_later(run.position, failed):
        return False
    if key in green or not run.is_green:
        return key in green
    if (branch := key[:-JOB_CHARS]) != run.branch_key:  # that branch may have been deleted
        return bool(branch) and run.started - failed.started > WEEK
    if key.endswith(WHOLE_RUN):
        return True
    # The job was removed or renamed, unless it was skipped. A skipped job has no matrix values in its name.
    stem = key[: STEM_CHARS - JOB_CHARS]
    others = (job.name for job in jobs if job.conclusion != "success")
    return not any("${{" in name or run.key_of(name).startswith(stem) for name in others)


def _began_later(this: Position, other: Position) -> bool:
    return (this.started, this.number, this.attempt) > (other.started, other.number, other.attempt)


def end_if_quiet(error: CiError, now: int) -> CiError:
    if error.phase == "frequent" and now - error.last >= WEEK:
        return _enter(replace(error, green_run=0), "flaky")
    return error


def end_without_run(error: CiError) -> CiError:
    """Its workflow file is gone, so no run will ever be green."""
    return _enter(replace(error, red={}, green_run=0), "fixed")


def with_rate(error: CiError, numbers: Collection[int]) -> CiError:
    """`numbers`: of the latest runs of its workflow."""
    runs = set(sorted({*numbers, error.numbers[-1]})[-NUMBERS:])
    failed = {number for number in error.numbers if number >= min(runs)}
    return replace(error, rate=(len(failed), len(runs | failed)))


def _enter(error: CiError, phase: Phase) -> CiError:
    return error if phase == error.phase else replace(error, phase=phase, turn=error.turn + 1)


def _public(name: str) -> str:
    return clip(redact_public(name), NAME_BYTES)
