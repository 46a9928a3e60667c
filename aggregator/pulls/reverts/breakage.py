"""Whether a merged fix broke a job: it was green on the parent, and is red on the merge and on the next run.

In doubt it did not. A failure without a log, a reason outside the repository, two different reasons, or any sign of a
flake clears the merge.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from aggregator.base.text import code_span, truncate
from aggregator.base.times import DAY
from aggregator.ci.calls import ListJobs, ListRuns, NewAnalyzer, ReadRun
from aggregator.ci.runs import COMMIT_CHARS, RED, Run, Scope
from aggregator.ci.states.shared import read_errors
from aggregator.ci.states.tracker import Examined, Tracker
from aggregator.github.calls import Steps, ask
from aggregator.pulls.calls import ListChecks
from aggregator.pulls.following.merges import Merge, find_parent
from aggregator.redact import hide_quoted_values, redact_public
from aggregator.state.ci import CiError

WATCHED = 7 * DAY  # after a merge; a quiet repository may need that long for its next run
LATE_RUNS = DAY  # after a merge, in which its commit may still get a first run
PAGES = 5  # of a workflow's runs
RUNS = 3  # of the parent, and latest ones, whose jobs are read
MOST_CLEARED = 20
NAME_BYTES, LINE_BYTES = 150, 300


class Series(NamedTuple):
    """Runs of one workflow on the default branch, the oldest first."""

    parent: Sequence[Run]
    merge: Run
    later: Sequence[Run]  # green or red ones


def find_breakage(merge: Merge, scope: Scope, new_analyzer: NewAnalyzer, now: float) -> Steps[str]:
    """The evidence as Markdown; empty if there is none so far. Logs are read only once for each red run."""
    after, age = merge.aftermath, now - merge.fix.at
    if after.branch:  # The fleet reverts by itself only on the default branch.
        return ""
    if after.revert or after.is_harmless or age > WATCHED or len(after.cleared) >= MOST_CLEARED:
        return ""
    checks = (yield from ask(ListChecks(merge.repository, after.commit))).checks
    red = [each.run for each in checks if each.run and each.is_red and each.run not in after.cleared]
    for run in red[:MOST_CLEARED]:
        evidence = yield from _judge_run(merge, run, scope, new_analyzer)
        if evidence:
            return evidence
        if evidence is not None:
            yield from merge.note(cleared=(*merge.aftermath.cleared, run))
    if not red and age > LATE_RUNS and all(each.result != "pending" for each in checks):
        yield from merge.note(is_harmless=True)
    return ""


def _judge_run(merge: Merge, run_id: int, scope: Scope, new_analyzer: NewAnalyzer) -> Steps[str | None]:
    """None: a run is still missing."""
    repository, after = merge.repository, merge.aftermath
    run = yield from ask(ReadRun(repository, run_id))
    if run is None or not run.on_default or run.is_ignored or scope.why_not(run):
        return ""
    if not (parent := after.parent):
        parent = yield from find_parent(repository, merge.number, after.commit)
        yield from merge.note(parent=parent)
    runs = list[Run]()
    for page in range(1, PAGES + 1):
        listed = yield from ask(ListRuns(repository, page, run.path))
        runs += listed.runs
        if not listed.has_more or any(each.commit == parent and each.on_default for each in runs):
            break
    series = arrange_runs(run, parent, runs)
    if series is None:
        return None
    tracker = Tracker(dict(read_errors(merge.shared, repository)), {}, new_analyzer)
    return (yield from _judge_series(series, tracker))


def arrange_runs(red: Run, parent: str, runs: Sequence[Run]) -> Series | None:
    """None: the parent's run or the next one has not ended. Another event may run other steps."""
    ended = sorted((red, *red.siblings(runs)), key=lambda each: each.number)
    first = next(each for each in ended if (each.commit, each.event) == (red.commit, red.event))
    later = [each for each in ended if each.number > first.number]
    running = [each for each in runs if each.on_default and not each.from_fork and not each.conclusion]
    if not later or any(
        each.commit == parent or first.number < each.number < later[0].number for each in running
    ):
        return None
    return Series(
        [each for each in ended if (each.commit, each.event) == (parent, red.event)], first, later
    )


def _judge_series(series: Series, tracker: Tracker) -> Steps[str]:
    parent, merge, later = series
    if not parent or any(each.is_green for each in (merge, later[0])):
        return ""
    passed, failed = yield from _read_results(parent[-RUNS:])
    green = [each for each in later if each.is_green]
    recovered, _ = yield from _read_results(
        dict.fromkeys((merge, later[0], *green[:RUNS], *later[-RUNS:]))
    )
    if not (suspects := passed - failed - recovered):
        return ""
    first = yield from tracker.examine(merge, parent)
    second = yield from tracker.examine(later[0], parent)
    if first and second:
        for job in sorted(suspects):
            again = find_causes(job, second, tracker.errors)
            for cause, line in find_causes(job, first, tracker.errors).items():
                if cause in again:
                    return _describe(job, line, series)
    return ""


def _read_results(runs: Iterable[Run]) -> Steps[tuple[set[str], set[str]]]:
    """The names of the jobs that passed and of those that failed. A re-run hides its first attempt."""
    passed, failed = set[str](), set[str]()
    for run in runs:
        first = (yield from ask(ReadRun(run.repository, run.id, 1))) if run.attempt > 1 else None
        for attempt in filter(None, (first, run)):
            jobs = (yield from ask(ListJobs(attempt))) or ()
            passed.update(job.name for job in jobs if job.conclusion == "success")
            failed.update(job.name for job in jobs if job.conclusion in RED)
    return passed, failed


def find_causes(job: str, examined: Examined, errors: Mapping[str, CiError]) -> dict[str, str]:
    """The failed tests or errors of a job that a commit may have caused, each with its key line."""
    causes = dict[str, str]()
    for failure, found in zip(examined.failures, examined.found, strict=True):
        is_flaky = found.group in errors and errors[found.group].was_flaky
        is_excused = is_flaky or found.outside or failure.job.kind == "no-log" or not failure.job.fix
        if failure.job.job == job and not is_excused:
            causes |= dict.fromkeys(failure.job.tests or [found.group], failure.message)
    return causes


def _describe(job: str, line: str, series: Series) -> str:
    def quote(text: str, size: int = NAME_BYTES) -> str:
        return code_span(truncate(hide_quoted_values(redact_public(text)), size))

    def link(run: Run) -> str:
        return f"[run {run.number}]({run.site}/actions/runs/{run.id}) of {run.commit[:COMMIT_CHARS]}"

    return (
        f"The job {quote(job)} of {quote(series.merge.path)} broke with this merge:\n\n"
        f"- green on the parent: {link(series.parent[-1])}\n"
        f"- red on the merge: {link(series.merge)}\n"
        f"- red on the next run: {link(series.later[0])}\n\n"
        f"Nothing points to a flake or an outage. The log says: {quote(line, LINE_BYTES)}"
    )
