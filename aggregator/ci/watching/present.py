"""Finds what is red now, when CI has just been turned on.

The latest run of a workflow does not tell: a green push may lack the jobs of a red nightly run. So the latest run of
each event is played in order, and only the failures that are left count.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from aggregator.ci.runs import MANUAL_EVENTS, Run
from aggregator.ci.states.flaky import WEEK
from aggregator.ci.states.tracker import Examined, Tracker
from aggregator.github.calls import Steps

CANCELLED = 3  # newest cancelled runs of a workflow and event that are looked into


def examine_present(tracker: Tracker, runs: Sequence[Run], now: int) -> Steps[list[Examined]]:
    """Changes nothing. `runs`: the finished ones, and the unfinished ones with jobs to take in, the oldest first."""
    lines = dict[tuple[str, str], list[Run]]()
    for run in runs:
        if run.is_green or not run.is_ignored:
            lines.setdefault((run.path, run.branch_key), []).append(run)
    examined: list[Examined] = []
    for line in lines.values():
        examined += yield from _examine_line(tracker, line, now)
    return sorted(examined, key=lambda each: each.attempt.run.id)


def _examine_line(
    tracker: Tracker, runs: list[Run], now: int, tries: int = CANCELLED
) -> Steps[list[Examined]]:
    trial, played = Tracker(dict(tracker.errors), {}, tracker.new_analyzer), list[Examined]()
    for run in _find_latest(runs, now):
        # A partial re-run has copies of the jobs that are still red, and nobody has counted those.
        whole = replace(run, started=run.created) if run.attempt > 1 and not run.is_green else run
        examined = yield from trial.examine(whole, runs)
        if examined is None:
            continue
        if run.is_red and not examined.attempt.run.is_red and tries:  # it hid the run before it
            runs = [examined.attempt.run if each is run else each for each in runs]
            return (yield from _examine_line(tracker, runs, now, tries - 1))
        trial.add(examined, is_first=True)
        played.append(examined)
    return _drop_past(played, {group for group, error in trial.errors.items() if not error.is_open})


def _find_latest(runs: Sequence[Run], now: int) -> list[Run]:
    """For each event and task of one line: its last green or red run, and the cancelled ones after that."""
    latest, cancelled = dict[tuple[str, str], Run](), dict[tuple[str, str], list[Run]]()
    for run in runs:
        key = run.event, run.task
        if run.is_green or run.is_red:
            latest[key], cancelled[key] = run, []
        elif run.conclusion == "cancelled":
            cancelled.setdefault(key, []).append(run)
    chosen = [*latest.values(), *(run for some in cancelled.values() for run in some[-CANCELLED:])]
    chosen += [run for run in runs if not run.conclusion]
    # On the default branch, the last result holds at any age, unless somebody started that run by hand.
    usual = (run for run in latest.values() if not run.is_ignored and run.event not in MANUAL_EVENTS)
    last = max((run.id for run in usual if run.on_default), default=0)
    recent = (run for run in chosen if now - run.ended < WEEK or run.is_green or run.id == last)
    return sorted(recent, key=lambda run: run.id)


def _drop_past(played: Sequence[Examined], repaired: set[str]) -> list[Examined]:
    """Keep only the last failure of each job and error, unless that error is over."""
    kept, seen = list[Examined](), set[tuple[str, str, str]]()
    for each in reversed(played):
        pairs = zip(each.failures, each.found, strict=True)
        keys = [(found.group, failure.job.job, each.attempt.run.task) for failure, found in pairs]
        places = [n for n, key in enumerate(keys) if key[0] not in repaired and key not in seen]
        seen.update(keys)
        failures, found = [each.failures[n] for n in places], [each.found[n] for n in places]
        kept.append(each._replace(failures=failures, found=found))
    return kept
