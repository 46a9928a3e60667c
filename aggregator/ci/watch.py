"""Polls the runs of one repository, and takes in each finished attempt once.

"The highest id so far" is no cursor: an old run may finish late, and a re-run keeps its id and its place in the list.
GitHub cannot list runs by their last change either. So each poll reads the list down to the runs that it knows, and
asks by id for older runs that are unfinished or red. Every few minutes it reads the newest 1,000 runs to find re-runs.
All these requests are conditional, and cost nothing while nothing changes.
"""

from collections.abc import Iterable, Iterator
from typing import Any

import msgspec
from msgspec.structs import replace

from aggregator.ci import flaky
from aggregator.ci.calls import ListRuns, ListWorkflows, NewAnalyzer, ReadRun
from aggregator.ci.runs import Run, Scope, workflow_key
from aggregator.ci.shared import CURSOR, ERROR, WORKFLOW, read_cursor, read_errors, read_summaries
from aggregator.ci.tracker import Found, Tracker
from aggregator.github import Steps, ask
from aggregator.state import SharedState
from aggregator.state.ci import Cursor

PAGES = 10
SWEEP_EVERY = 15  # polls
AT_ONCE = 20  # runs that are not green, in one poll
UNFINISHED = 250  # runs that a cursor has room for
BY_ID = 10  # unfinished runs, and as many red ones, that one poll asks for
RERUNS = 30  # whose first attempts the first poll reads, for the rate of flaky runs
CANCELLED = 3  # newest runs of a workflow among which the first poll looks for a time-out
# If less than this share of the hourly limit is left, polls are so many times further apart.
SLOWER = ((0.1, 45), (0.25, 15), (0.5, 3))


def slowdown(remaining: int, limit: int) -> int:
    return next((factor for share, factor in SLOWER if remaining < share * limit), 1)


class Watch:
    """After each `poll`, also a failed one: commit `urgent_changes`, count `found`, and only then commit `changes`."""

    def __init__(self, repository: str, shared: SharedState, new_analyzer: NewAnalyzer) -> None:
        self.repository = repository.lower()
        errors, summaries = dict(read_errors(shared, repository)), read_summaries(shared, repository)
        self.tracker = Tracker(errors, summaries, new_analyzer)
        self.cursor = read_cursor(shared, repository)  # None: CI was just turned on
        self.found: list[Found] = []
        self.wait = 0.0  # seconds that GitHub wants between two polls
        self._shared = shared
        self._start = self.cursor or Cursor()  # what earlier filers have read
        self._read = dict(self._start.unfinished)  # by id: how many attempts
        self._runs: dict[int, Run] = {}
        self._names: dict[str, str] = {}  # of the active workflows, by path
        self._polls = 0

    def poll(self, scope: Scope) -> Steps[None]:
        """Raises the failures of its calls. The next poll continues where this one stopped."""
        is_sweep = self._polls % SWEEP_EVERY == 0
        runs, now = yield from self._list(is_sweep)
        if is_sweep:
            self._names = yield from ask(ListWorkflows(self.repository))
        runs = [replace(run, name=self._names.get(run.path, run.name)) for run in runs]
        self._runs |= {run.id: run for run in runs}
        if self.cursor is None:
            yield from self._begin(runs, scope, now)
        elif not (yield from self._continue(self.cursor, runs, scope, now, is_sweep)):
            return
        if is_sweep:
            yield from self._end_deleted()
        self._polls += 1
        tracker = self.tracker
        tracker.errors = {group: flaky.end_if_quiet(each, now) for group, each in tracker.errors.items()}
        if is_sweep and runs:
            self._forget(runs)

    def _list(self, is_sweep: bool) -> Steps[tuple[list[Run], int]]:
        """The runs that may have changed, the oldest first, and GitHub's time before they were read."""
        cursor, runs, now = self.cursor or Cursor(), dict[int, Run](), 0
        for number in range(1, PAGES + 1):
            page = yield from ask(ListRuns(self.repository, number))
            now, self.wait = now or page.at, page.wait
            runs |= {run.id: run for run in page.runs}
            if not page.has_more or (not is_sweep and min(runs, default=0) <= cursor.newest):
                break
        red = {each.run for each in self.tracker.errors.values() if each.phase == "broken"}
        for ids in (set(dict(cursor.unfinished)), red & self._runs.keys()):
            absent = sorted(ids - runs.keys())
            turn = self._polls * BY_ID % max(1, len(absent))
            for each in (absent[turn:] + absent[:turn])[:BY_ID]:
                if run := (yield from ask(ReadRun(self.repository, each))):
                    runs[each] = run
                elif self.cursor:
                    self._runs.pop(each, None)
                    self.cursor = _note(self.cursor, each, None)
        return [runs[each] for each in sorted(runs)], now

    def _begin(self, runs: list[Run], scope: Scope, now: int) -> Steps[None]:
        """Learn the health from earlier runs, but take in only the latest run of each workflow and branch."""
        watched = [run for run in runs if run.path in self._names and not scope.why_not(run)]
        counted = [run for run in watched if not run.is_ignored]
        for run in [each for each in counted if each.attempt > 1 and each.is_green][-RERUNS:]:
            if first := (yield from ask(ReadRun(self.repository, run.id, 1))):
                self.tracker.add_to_summary(first)
        for run in counted:
            self.tracker.add_to_summary(run)
        recent = (run for run in watched if run.on_default or now - run.ended < flaky.WEEK)
        for first, *cancelled in _find_latest(recent):
            for run in reversed([first, *cancelled[-CANCELLED:]]):
                # A partial re-run has copies of the jobs that are still red, and nobody has counted those.
                whole = replace(run, started=run.created) if run.is_red and run.attempt > 1 else run
                if (yield from self._take(whole, watched, is_first=True)):
                    break
        self._read = {run.id: _finished_attempts(run) for run in runs}
        cursor = Cursor(max(self._read, default=0), now)
        for run in watched:
            cursor = _note(cursor, run.id, None if run.conclusion else self._read[run.id])
        self.cursor = self._start = cursor

    def _continue(
        self, cursor: Cursor, runs: list[Run], scope: Scope, now: int, is_sweep: bool
    ) -> Steps[bool]:
        """Returns whether all runs were taken in."""
        room = AT_ONCE
        for run in runs:
            is_watched = not scope.why_not(run)
            if is_watched and (attempts := (yield from self._find_unread(run))):
                if room <= 0:
                    return False
                room -= not (run.is_green or run.is_ignored)
                others = [each for each in self._runs.values() if each.id <= cursor.newest]
                for attempt in attempts:
                    yield from self._take(replace(attempt, name=run.name), others)
                    self._read[run.id] = attempt.attempt
            read = self._read[run.id] = max(self._read.get(run.id, 0), _finished_attempts(run))
            self.cursor = cursor = _note(
                cursor, run.id, read if is_watched and not run.conclusion else None
            )
        # Only a sweep sees all re-runs. If none has ended, the old time is as good, and need not be written.
        if is_sweep and any(run.attempt > 1 and run.ended >= cursor.at for run in runs):
            self.cursor = replace(cursor, at=now)
        return True

    def _find_unread(self, run: Run) -> Steps[list[Run]]:
        """The list shows only the latest attempt, and a green one may hide a red one."""
        is_known = run.id in self._read or run.id > self._start.newest
        # Otherwise an earlier filer has read at least its first attempt.
        read, since = (self._read.get(run.id, 0), 0) if is_known else (1, self._start.at)
        attempts: list[Run] = []
        for number in range(_finished_attempts(run), read, -1):
            attempt = (
                run
                if number == run.attempt
                else (yield from ask(ReadRun(self.repository, run.id, number)))
            )
            if attempt is None or attempt.ended < since:
                break
            attempts.insert(0, attempt)
        return attempts

    def _take(self, run: Run, others: Iterable[Run], *, is_first: bool = False) -> Steps[bool]:
        """Returns whether the attempt was green or red."""
        examined = yield from self.tracker.examine(run, others)
        if examined:
            self.tracker.add(examined, is_first=is_first)
            self.found += examined.found
        return examined is not None

    def _end_deleted(self) -> Steps[None]:
        """End the errors of workflow files that left the default branch. A disabled workflow is still broken."""
        errors = self.tracker.errors
        broken = {
            group: each for group, each in errors.items() if each.phase == "broken" and each.on_default
        }
        gone = {each.workflow for each in broken.values()}.difference(map(workflow_key, self._names))
        if gone:
            paths = yield from ask(ListWorkflows(self.repository, with_disabled=True))
            gone.difference_update(map(workflow_key, paths))
        errors |= {
            group: flaky.end_without_run(each) for group, each in broken.items() if each.workflow in gone
        }

    def _forget(self, swept: list[Run]) -> None:
        """Drop old runs, and workflows that were deleted or disabled."""
        unfinished = dict(self.cursor.unfinished if self.cursor else ())
        kept = {*sorted(self._read)[-200 * PAGES :], *unfinished, *(run.id for run in swept)}
        self._read = {each: self._read[each] for each in kept & self._read.keys()}
        self._runs = {run.id: run for run in swept}
        if self._names:
            summaries = self.tracker.summaries
            self.tracker.summaries = {
                key: each for key, each in summaries.items() if each.path in self._names
            }

    def urgent_changes(self) -> Iterator[tuple[str, str, Any]]:
        """Decisions (kind, subject, value) for the errors whose issue must be opened or closed."""
        for group, error in self.tracker.errors.items():
            stored = self._shared.value(ERROR, group)
            if not stored or stored.get("turn") != error.turn:
                yield ERROR, group, _plain(error)

    def changes(self) -> Iterator[tuple[str, str, Any]]:
        """Decisions for all that differs from the shared state."""
        shared, repository, tracker = self._shared, self.repository, self.tracker
        errors, summaries = dict(read_errors(shared, repository)), read_summaries(shared, repository)
        for group, error in tracker.errors.items():
            if error != errors.get(group):
                yield ERROR, group, _plain(error)
        for key in sorted(summaries | tracker.summaries):
            if summaries.get(key) != tracker.summaries.get(key):
                yield WORKFLOW, f"{repository} {key}", _plain(tracker.summaries.get(key))
        if self.cursor != read_cursor(shared, repository):
            yield CURSOR, repository, _plain(self.cursor)


def _find_latest(runs: Iterable[Run]) -> Iterable[list[Run]]:
    """For each workflow and branch: its last green or red run, and the cancelled ones after that."""
    latest = dict[tuple[str, str], list[Run]]()
    for run in runs:
        key = run.path, run.branch
        if run.is_ignored:
            if run.is_green and all(each.commit != run.commit for each in latest.get(key, ())):
                latest[key] = [run]
        elif run.is_green or run.is_red:
            latest[key] = [run]
        elif run.conclusion == "cancelled":
            latest.setdefault(key, []).append(run)
    return latest.values()


def _finished_attempts(run: Run) -> int:
    return run.attempt if run.conclusion else run.attempt - 1


def _note(cursor: Cursor, run: int, read: int | None) -> Cursor:
    """The cursor after a run was seen. `read`: its attempts that were read, if another one is under way."""
    unfinished = [each for each in cursor.unfinished if each[0] != run]
    unfinished += [] if read is None else [(run, read)]
    return replace(
        cursor, newest=max(cursor.newest, run), unfinished=tuple(sorted(unfinished)[-UNFINISHED:])
    )


def _plain(value: object) -> Any:
    return msgspec.msgpack.decode(msgspec.msgpack.encode(value))
