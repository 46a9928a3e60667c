"""Flaky or broken: how red and green jobs change the state of an error.

    fixed     ── a failure ───────────────────────────────────────▶ broken
    broken    ── each failed step passes in a later run ──────────▶ fixed
    broken    ── it passes on the same commit ────────────────────▶ flaky
    flaky     ── three failures in a week ────────────────────────▶ frequent
    any       ── a test's third separate failure, and later ones ─▶ frequent
    frequent  ── seven quiet days ────────────────────────────────▶ flaky
    frequent  ── ten red commits in a row, two with a new reason ─▶ broken

An error stays known as flaky. Taking in an attempt twice changes nothing, so a new filer may read runs again.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from aggregator.base.times import WEEK
from aggregator.ci.logs.failures import Attempt
from aggregator.ci.runs import COMMIT_CHARS, EDITING_EVENTS, JOB_CHARS, Run, mask_numbers
from aggregator.ci.states.passes import ANYWHERE, WHOLE_RUN, has_passed_again, is_over
from aggregator.counts.tally import clip
from aggregator.redact import redact_public, redact_text
from aggregator.state.ci import CiError, Occurrence, Phase, Position, SinceGreen, Spot

MONTH = 30 * 86_400  # seconds
TOO_OFTEN = 3  # times in a week
SEPARATE = 3  # failures of a test in a month that make it flaky
IN_A_ROW = 10  # red commits that make a flaky error broken
# These keep an error within the size of one decision.
RED_JOBS, OCCURRENCES, JOBS_OF_OCCURRENCE, NUMBERS, NAMED_JOBS, NAME_BYTES = 32, 16, 3, 100, 5, 70
EVENT_BYTES, CAUSE_BYTES, TESTS, REASONS, NEW_REASONS = 20, 256, 100, 20, 2
NAMED_RUNNERS = 5
ERROR_BYTES = 3_680


class Tests(NamedTuple):
    """The tests of an error that failed in one attempt."""

    cause: str = ""
    keys: frozenset[str] = frozenset()
    reasons: frozenset[str] = frozenset()  # hashes
    has_more: bool = False
    starts: tuple[int, ...] = ()  # of their earlier separate failures in this month

    def join(self, other: Tests) -> Tests:
        starts, has_more = max(self.starts, other.starts, key=len), self.has_more or other.has_more
        return Tests(other.cause, self.keys | other.keys, self.reasons | other.reasons, has_more, starts)


NO_TESTS = Tests()


def add_failure(
    error: CiError,
    run: Run,
    jobs: Sequence[tuple[int, str]],
    commits: tuple[str, str],
    spots: Mapping[int, Spot] | None = None,
    tests: Tests = NO_TESTS,
) -> CiError:
    """`jobs`: id and name of those that had the error. `commits`: the last green and the first red one.

    `spots`: by id of a job.
    """
    error, failed = _join_tags(error, run), dict[str, Spot]()
    for job, name in jobs:
        spot = (spots or {}).get(job, ANYWHERE)
        failed[
            run.key_of(name, spot.title if spot.is_task else "") if name else run.branch_key + WHOLE_RUN
        ] = spot
    if error.has_occurred_in(run.position):  # further jobs of a waiting run may have failed since
        is_latest = (
            error.red and error.run == run.id and error.occurrences[-1].position[:2] == run.position[:2]
        )
        return _fit(_add_tests(_add_red(error, run, failed), tests)) if is_latest else error
    if is_past(error, run, failed):
        return _fit(_count(error, run, (), is_late=True))
    if not error.red:
        error = _begin(error, run, commits, tests)
    if not error.streak or not error.has_occurred_on(run.commit):
        error = replace(error, streak=(*error.streak, run.number)[-IN_A_ROW:])
    is_late = bool(error.red) and run.id < error.run
    error = _count(error, run, tuple(failed), is_late=is_late)
    error = _add_tests(_add_red(error if is_late else _describe(error, run, jobs), run, failed), tests)
    if error.was_flaky and error.phase != "broken":
        return _fit(_judge_flaky(error, run, commits, tests.reasons))
    return _fit(_enter(_learn(error, tests.reasons), "broken"))


def add_runners(error: CiError, names: Iterable[str]) -> CiError:
    """`names`: the runners of its failed jobs in one attempt. One more is kept than an issue names."""
    new = list(dict.fromkeys(_public(name) for name in names if name))[: NAMED_RUNNERS + 1]
    runners = tuple(dict.fromkeys([*new, *error.runners]))[: NAMED_RUNNERS + 1]
    return _fit(replace(error, runners=runners)) if runners else error


def add_packages(error: CiError, since: SinceGreen) -> CiError:
    return _fit(replace(error, packages=since.packages, more_packages=since.more_packages))


def is_past(error: CiError, run: Run, jobs: Collection[str]) -> bool:
    """Whether this run tests a commit from before these jobs passed. `jobs`: their keys."""
    known = {*error.spots, *(key for each in error.occurrences for key in each.jobs)}
    is_earlier = run.id < (error.passed_run or error.green_run) or (
        error.phase == "fixed"
        and run.on_default
        and any(each.jobs and run.commit.startswith(each.commit) for each in error.occurrences)
    )
    return is_earlier and not known.isdisjoint(jobs)


def belongs_to_event(error: CiError, run: Run, siblings: Sequence[Run]) -> bool:
    """Whether it fails again at an event such as `schedule`, and has passed only at other events since."""
    if error.was_flaky or error.event != clip(run.event, EVENT_BYTES):
        return False
    if error.red:
        return any(error.spots.get(key, ANYWHERE).needs_event for key in error.red)
    earlier = [each for each in siblings if error.run < each.id < run.id]
    return any(each.id == error.passed_run for each in earlier) and all(
        each.event != run.event for each in earlier
    )


def _begin(error: CiError, run: Run, commits: tuple[str, str], tests: Tests) -> CiError:
    """A separate failure: no job was red before it."""
    starts = (*tests.starts, run.ended)[-SEPARATE:]
    flaky_by = (
        "returns" if len(starts) == SEPARATE else error.flaky_by or ("rerun" if error.is_flaky else "")
    )
    return replace(
        error,
        since=run.ended,
        commits=commits,
        starts=starts,
        flaky_by=flaky_by,
        tests="",
        has_more_tests=False,
    )


def _count(error: CiError, run: Run, jobs: tuple[str, ...], *, is_late: bool) -> CiError:
    occurrence = Occurrence(run.position, run.commit[:COMMIT_CHARS], jobs[:JOBS_OF_OCCURRENCE])
    # The last one is the failure that the issue links, so that of an older run goes before it.
    *older, last = (*error.occurrences, occurrence)[-OCCURRENCES:]
    return replace(
        error,
        count=error.count + 1,
        occurrences=(*older[:-1], last, *older[-1:]) if is_late else (*older, last),
        numbers=tuple(sorted({*error.numbers, run.number})[-NUMBERS:]),
        quiet=0 if run.event in EDITING_EVENTS else error.quiet + 1,
    )


def _describe(error: CiError, run: Run, jobs: Sequence[tuple[int, str]]) -> CiError:
    return replace(
        error,
        last=max(error.last, run.ended),
        event=clip(run.event, EVENT_BYTES),
        site=run.site,
        branch=_public(run.branch),
        on_default=run.on_default,
        run=run.id,
        jobs=tuple((job, _public(name)) for job, name in jobs[:NAMED_JOBS] if job),
        more_jobs=max(0, len(jobs) - NAMED_JOBS),
    )


def _add_red(error: CiError, run: Run, failed: Mapping[str, Spot]) -> CiError:
    """A job that has not run for a month, such as a task that nobody repeats, gives way to those that fail now."""
    red = {key: at for key, at in error.red.items() if run.started - at.started <= MONTH}
    spots = dict(error.spots)
    for key, spot in failed.items():
        kept = key if key in red or len(red) < RED_JOBS else run.branch_key + WHOLE_RUN
        has_room = kept in red or len(red) < RED_JOBS + NAMED_JOBS
        if has_room and run.position >= red.get(kept, run.position):
            red[kept], spots[kept] = run.position, spot
    return replace(error, red=red, spots=spots)


def _add_tests(error: CiError, tests: Tests) -> CiError:
    keys, cause = sorted(error.test_keys | tests.keys), tests.cause
    may_share = (
        keys and len(cause.encode(errors="replace")) <= CAUSE_BYTES and redact_text(cause) == cause
    )
    has_more = error.has_more_tests or tests.has_more or len(keys) > TESTS
    return replace(
        error, cause=cause if may_share else "", tests="".join(keys[:TESTS]), has_more_tests=has_more
    )


def _judge_flaky(
    error: CiError, run: Run, commits: tuple[str, str], reasons: Collection[str]
) -> CiError:
    if not error.reasons:  # there is nothing to compare with
        error = _learn(error, reasons)
    new = dict(error.new_reasons)
    for reason in sorted(set(reasons).difference(error.reasons))[:NEW_REASONS]:
        first = new.setdefault(reason, commits)
        if first[1] != run.commit:
            return _break(replace(error, commits=first))
    error = replace(error, new_reasons=dict(list(new.items())[-NEW_REASONS:]))
    if len(error.streak) >= IN_A_ROW:
        return _break(error)
    flakes = tuple(sorted((*error.flakes, run.ended))[-TOO_OFTEN:])
    is_often = len(flakes) == TOO_OFTEN and flakes[-1] - flakes[0] <= WEEK
    is_open = is_often or error.is_open or error.flaky_by == "returns"
    return _enter(replace(error, flakes=flakes), "frequent" if is_open else "flaky")


def _break(error: CiError) -> CiError:
    return _enter(replace(error, flakes=()), "broken")


def _learn(error: CiError, reasons: Collection[str]) -> CiError:
    older = (each for each in error.reasons if each not in reasons)
    return replace(error, reasons=(*older, *sorted(reasons)[: REASONS // 2])[-REASONS:])


def _join_tags(error: CiError, run: Run) -> CiError:
    """Earlier releases took each tag for a branch."""
    if not run.is_tag or error.spots or mask_numbers(error.branch) != mask_numbers(run.branch):
        return error
    ordered = sorted(error.red.items(), key=lambda each: each[1])
    return replace(
        error, red={(key[:-JOB_CHARS] and run.branch_key) + key[-JOB_CHARS:]: at for key, at in ordered}
    )


def _fit(error: CiError) -> CiError:
    """An error with many jobs and tests remembers less of its past, and then fewer spots."""
    while True:
        used = {*error.red, *(key for each in error.occurrences for key in each.jobs)}
        spots = [
            each for each in error.spots.items() if each[0] in used or len(error.spots) <= NAMED_JOBS
        ]
        error = replace(error, spots=dict(spots))
        if len(msgspec.msgpack.encode(error)) <= ERROR_BYTES or not (
            spots or error.runners or error.packages
        ):
            return error
        if len(error.occurrences) > TOO_OFTEN:
            error = replace(
                error, occurrences=error.occurrences[1:], numbers=error.numbers[-OCCURRENCES:]
            )
        elif error.runners:
            error = replace(error, runners=error.runners[:-1])
        elif error.jobs:
            error = replace(error, jobs=(), more_jobs=0)
        elif error.packages:
            error = replace(error, packages=error.packages[:-1], more_packages=error.more_packages + 1)
        else:
            error = replace(error, spots=dict(spots[:-1]))


def is_waiting_for(error: CiError, run: Run) -> bool:
    """Whether green jobs of this run could change the error."""
    if error.workflow != run.workflow:
        return False
    if run.is_ignored:
        return bool(error.red) and not outweighs(error, run)
    return bool(error.red) or (not error.is_flaky and error.has_occurred_on(run.commit))


def outweighs(error: CiError, ignored: Run) -> bool:
    """Whether a run that counts has failed on the same commit. Its own issue may have started the ignored run."""
    return bool(error.event) and error.has_occurred_on(ignored.commit)


def add_green_jobs(
    error: CiError, attempt: Attempt, tested: Mapping[str, Spot] | None = None
) -> CiError:
    """`tested`: by key, the jobs whose logs name all their failed tests.

    A runner may stop at its first failure. So a test that is not among them is not fixed, but it ends a flaky streak.
    """
    run = attempt.run
    if not is_waiting_for(error, run):
        return error
    error = _join_tags(error, run)
    if not error.is_flaky:
        before, error = error, _strike_passed(error, attempt)
        pairs = zip(before.occurrences, error.occurrences, strict=True)
        flaked = [old for old, new in pairs if old.jobs and not new.jobs]
        # That an older commit was flaky is no news about a flaky test that has broken since.
        if flaked and not (error.red and error.was_flaky and not _is_newest(flaked[-1], error)):
            error = replace(
                _end_streak(error), red={}, green_run=run.id, passed_run=max(error.passed_run, run.id)
            )
            return _enter(replace(error, flaky_by=error.flaky_by or "rerun"), "flaky")

    def has_ended(key: str, failed: Position) -> bool:
        spot, other = error.spots.get(key, ANYWHERE), (tested or {}).get(key)
        if error.is_flaky and other and other.step == spot.step and run.position[:2] > failed[:2]:
            return True
        return is_over(key, spot, failed, attempt)

    red = {key: at for key, at in error.red.items() if not has_ended(key, at)}
    if red == error.red:
        return error
    if red:
        return replace(error if error.has_occurred_in(run.position) else _end_streak(error), red=red)
    ended = replace(_end_streak(error), red={}, passed_run=run.id)
    return ended if error.is_flaky else _enter(replace(ended, green_run=run.id), "fixed")


def _strike_passed(error: CiError, attempt: Attempt) -> CiError:
    """Take from each occurrence the jobs that have now passed on its commit."""
    run = attempt.run

    def strike(each: Occurrence) -> Occurrence:
        if not run.commit.startswith(each.commit) or not _began_later(run.position, each.position):
            return each
        left = (
            key
            for key in each.jobs
            if not has_passed_again(key, error.spots.get(key, ANYWHERE), attempt)
        )
        return each._replace(jobs=tuple(left))

    return replace(error, occurrences=tuple(map(strike, error.occurrences)))


def _is_newest(occurrence: Occurrence, error: CiError) -> bool:
    return occurrence.commit == max(error.occurrences).commit


def _end_streak(error: CiError) -> CiError:
    return replace(_learn(error, error.new_reasons), streak=(), new_reasons={})


def _began_later(this: Position, other: Position) -> bool:
    return (this.started, this.number, this.attempt) > (other.started, other.number, other.attempt)


def end_if_quiet(error: CiError, now: int) -> CiError:
    """Several red commits in a row may be a break, however long ago they ran."""
    if error.phase == "frequent" and now - error.last >= WEEK and len(error.streak) <= 1:
        return _enter(replace(error, green_run=0), "flaky")
    return error


def end_without_run(error: CiError) -> CiError:
    """Its workflow file is gone, so no run will ever be green."""
    return _enter(replace(_end_streak(error), red={}, green_run=0), "fixed")


def with_rate(error: CiError, numbers: Collection[int]) -> CiError:
    """`numbers`: of the latest runs of its workflow."""
    runs = set(sorted({*numbers, error.numbers[-1]})[-NUMBERS:])
    failed = {number for number in error.numbers if number >= min(runs)}
    return replace(error, rate=(len(failed), len(runs | failed)))


def _enter(error: CiError, phase: Phase) -> CiError:
    return error if phase == error.phase else replace(error, phase=phase, turn=error.turn + 1)


def _public(name: str) -> str:
    return clip(redact_public(name), NAME_BYTES)
