"""Takes finished attempts into the errors and summaries of a repository. The filer and `ci report` both use it."""

from collections.abc import Iterable, Sequence
from functools import partial
from typing import NamedTuple

from aggregator.ci import flaky, health
from aggregator.ci.calls import NewAnalyzer
from aggregator.ci.failures import Attempt, find_failures, read_attempt
from aggregator.ci.record import JobFailure, make_records
from aggregator.ci.runs import Run
from aggregator.github import Compute, Steps, ask
from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from aggregator.state.ci import CiError, Summary


class Found(NamedTuple):
    """A failed job."""

    key: str  # names the job of this attempt, which must count once
    group: str
    record: ErrorRecord


class Examined(NamedTuple):
    """All that GitHub said about an attempt."""

    attempt: Attempt
    failures: Sequence[JobFailure] = ()
    found: Sequence[Found] = ()  # one for each failure
    siblings: Sequence[Run] = ()
    later: Attempt | None = None  # a green run that began later, but was not seen later


class Tracker:
    """`errors`: by group. `summaries`: by `Run.workflow`."""

    def __init__(
        self, errors: dict[str, CiError], summaries: dict[str, Summary], new_analyzer: NewAnalyzer
    ) -> None:
        self.errors, self.summaries, self.new_analyzer = errors, summaries, new_analyzer

    def examine(self, run: Run, others: Iterable[Run]) -> Steps[Examined | None]:
        """Changes nothing. `others`: runs that were taken in. None: the attempt counts as neither green nor red."""
        if run.is_ignored and not run.is_green:
            return None
        if run.is_green and not any(flaky.is_waiting_for(each, run) for each in self.errors.values()):
            return Examined(Attempt(run))
        attempt = yield from read_attempt(run)
        if attempt is None:
            return None
        siblings = run.siblings(others)
        failures = yield from find_failures(attempt, siblings, self.new_analyzer)
        found = yield from ask(Compute(partial(self._name, run, failures)))
        later = (yield from read_later_green(run, siblings)) if failures else None
        return Examined(attempt, failures, found, siblings, later)

    def _name(self, run: Run, failures: Sequence[JobFailure]) -> list[Found]:
        return [
            Found(f"{run.repository} {run.id} {run.attempt} {failure.id}", sign(record).group, record)
            for failure, record in zip(failures, make_records(failures, self.errors), strict=True)
        ]

    def add(self, examined: Examined, *, is_first: bool = False) -> None:
        """`is_first`: earlier runs were not examined, so the error may be older than this run."""
        run, before = examined.attempt.run, dict(self.errors)
        jobs = dict[str, list[tuple[int, str]]]()
        for failure, found in zip(examined.failures, examined.found, strict=True):
            jobs.setdefault(found.group, []).append((failure.id, failure.job.job))
        commits = self._find_commits(run, examined.siblings, is_first)
        for group, failed in jobs.items():
            error = self.errors.get(group) or CiError(run.repository, run.workflow)
            self.errors[group] = flaky.add_failure(error, run, failed, commits)
        for attempt in filter(None, (examined.attempt, examined.later)):
            self.errors = {
                group: flaky.add_green_jobs(each, attempt) for group, each in self.errors.items()
            }
        self.add_to_summary(run)
        summary = self.summaries.get(run.workflow)
        runs = [run, *examined.siblings, *(summary.results if summary and run.on_default else ())]
        for group, error in self.errors.items():
            if error.is_flaky and error != before.get(group):
                self.errors[group] = flaky.with_rate(error, [each.number for each in runs])

    def add_to_summary(self, run: Run) -> None:
        counts = self._ends_red_state(run) if run.is_ignored else run.is_green or run.is_red
        if run.on_default and counts:
            self.summaries[run.workflow] = health.add_run(self.summaries.get(run.workflow), run)

    def _ends_red_state(self, ignored: Run) -> bool:
        """A workflow that has only ignored runs must not look red for ever."""
        summary = self.summaries.get(ignored.workflow)
        if not (ignored.is_green and summary and summary.red_since):
            return False
        errors = (each for each in self.errors.values() if each.workflow == ignored.workflow)
        return not any(each.phase == "broken" or flaky.outweighs(each, ignored) for each in errors)

    def _find_commits(self, run: Run, siblings: Sequence[Run], is_first: bool) -> tuple[str, str]:
        """The last green commit, and the first red one."""
        red = run.commit
        for each in reversed([each for each in siblings if each.number < run.number]):
            if each.is_green:
                return each.commit, red
            red = each.commit if is_first else red
        summary = self.summaries.get(run.workflow)
        return (
            summary.last_green if summary and run.on_default and summary.last_run <= run.id else "",
            red,
        )


def read_later_green(run: Run, siblings: Sequence[Run]) -> Steps[Attempt | None]:
    later = [each for each in siblings if each.is_green and each.number > run.number]
    return (yield from read_attempt(later[-1])) if later else None
