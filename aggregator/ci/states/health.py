"""The health of a workflow on the default branch. It comes from runs, because two filers may double a count."""

from collections.abc import Collection, Iterable, Sequence
from itertools import takewhile

import msgspec
from msgspec.structs import replace

from aggregator.base.text import plain
from aggregator.ci.runs import Run, short_hash
from aggregator.counts.tally import clip
from aggregator.redact import redact_public
from aggregator.state.ci import CiError, Result, Summary

RECENT, EARLIER = 20, 100  # runs
FALL, RECOVERED = 20, 10  # points by which the recent success rate is below the earlier one
PATH_BYTES, NAME_BYTES = 280, 80


class Health(msgspec.Struct, frozen=True):
    """Rates are from 0 to 1."""

    success_rate: float  # runs whose last attempt is green
    flaky_rate: float  # runs with only flaky failures, or red and later green on the same commit
    usual_seconds: int | None  # median of the green runs
    seconds_to_green: int | None  # median from the end of a first red run to that of the next green one


def add_run(summary: Summary | None, run: Run) -> Summary:
    """Take in a green or red attempt. Doing so twice changes nothing."""
    summary = summary or Summary(clip(run.path, PATH_BYTES), "")
    results = {each.number: each for each in summary.results}
    if run.number < min(results, default=0) and run.id > summary.last_run:
        results.clear()  # the workflow was made again, and counts from 1
    old = results.get(run.number)
    # A waiting run with a failed job ends green if that job was allowed to fail.
    if old and (old.attempt, old.green) >= (run.attempt, run.is_green):
        return summary
    commit = int(short_hash(f"{run.commit} {run.event}{run.task}", 8), 16)  # others run other jobs
    for each in list(results.values()):
        if (
            run.is_green
            and not each.green
            and each.commit == commit
            and each.ended <= run.ended
            and each[:2] != run.position[:2]
        ):
            results[each.number] = each._replace(flaky=True)
    flaky = old is not None and results[run.number].flaky
    seconds = max(0, run.ended - run.started, old.seconds if old else 0)  # a re-run may be partial
    results[run.number] = Result(
        run.number, run.attempt, run.is_green, flaky, run.ended, seconds, commit
    )
    kept = tuple(sorted(results.values())[-RECENT - EARLIER :])
    if kept[-1].number == run.number:
        green = run.commit if run.is_green else summary.last_green
        summary = replace(summary, name=clip(run.name, NAME_BYTES), last_run=run.id, last_green=green)
    recent, earlier = compare_rates(kept)
    falling = round(100 * (earlier - recent), 6) >= (RECOVERED if summary.falling else FALL)
    return replace(summary, results=kept, red_since=_red_since(kept, summary), falling=falling)


def mark_flaky(summary: Summary, numbers: Collection[int], *, is_flaky: bool) -> Summary:
    """Correct the verdict on these runs. Only a red one turns flaky."""
    results = (
        each._replace(flaky=is_flaky)
        if each.number in numbers and not (each.green and is_flaky)
        else each
        for each in summary.results
    )
    return replace(summary, results=tuple(results))


def with_broken(summary: Summary, errors: Iterable[CiError]) -> Summary:
    """A workflow is red while a step of it is, although its last run may have skipped that step."""
    broken = (each.since for each in errors if each.phase == "broken" and each.on_default)
    return replace(summary, red_since=summary.red_since or min(broken, default=0))


def _red_since(results: Sequence[Result], before: Summary) -> int:
    red = [each.ended for each in takewhile(lambda each: not each.green, reversed(results))]
    if len(red) == len(results) and before.red_since:
        red.append(before.red_since)
    return min(red, default=0)


def compare_rates(results: Sequence[Result]) -> tuple[float, float]:
    """The success rate of the last 20 runs, and of those before. They are equal until there are 20 earlier runs."""
    recent, earlier = results[-RECENT:], results[:-RECENT]
    return _success_rate(recent), _success_rate(earlier if len(earlier) >= RECENT else recent)


def describe_fall(summary: Summary) -> str:
    recent, earlier = compare_rates(summary.results)
    name = plain(redact_public(summary.name))
    return f"workflow {name} succeeded in {recent:.0%} of its last {RECENT} runs, and in {earlier:.0%} before"


def health_of(summary: Summary) -> Health:
    results, repairs, broke = summary.results, list[int](), 0
    for each in results:
        if each.green and broke:
            repairs.append(max(0, each.ended - broke))
        broke = 0 if each.green else broke or each.ended
    return Health(
        success_rate=_success_rate(results),
        flaky_rate=sum(each.flaky for each in results) / max(1, len(results)),
        usual_seconds=_median([each.seconds for each in results if each.green]),
        seconds_to_green=_median(repairs),
    )


def _success_rate(results: Sequence[Result]) -> float:
    return sum(each.green for each in results) / max(1, len(results))


def _median(values: list[int]) -> int | None:
    values, middle = sorted(values), len(values) // 2
    return (values[middle] + values[~middle]) // 2 if values else None
