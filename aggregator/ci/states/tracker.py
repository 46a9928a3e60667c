"""Takes finished attempts into the errors and summaries of a repository. The filer and `ci report` both use it."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import partial, reduce
from typing import NamedTuple

from aggregator.ci.calls import NewAnalyzer
from aggregator.ci.logs.failures import Attempt, read_attempt
from aggregator.ci.logs.last_green import LastGreen
from aggregator.ci.logs.outside import Outside, find_outside
from aggregator.ci.logs.record import JobFailure, with_since_green
from aggregator.ci.runs import Job, Run
from aggregator.ci.states import flaky, health
from aggregator.ci.states.owners import Owners
from aggregator.ci.states.passes import is_over, spot_of
from aggregator.ci.states.verdict import judge
from aggregator.github.calls import Compute, Steps, ask
from aggregator.records.record import ErrorRecord
from aggregator.state.ci import CiError, SinceGreen, Summary


class Found(NamedTuple):
    """A failed job, or those of its tests that belong to one error."""

    key: str  # names the job of this attempt, which must count once
    group: str
    record: ErrorRecord
    tests: flaky.Tests = flaky.NO_TESTS
    outside: Outside | None = None  # its reason, if that may be an outage
    since_green: SinceGreen = SinceGreen()


class Examined(NamedTuple):
    """All that GitHub said about an attempt."""

    attempt: Attempt
    failures: Sequence[JobFailure] = ()
    found: Sequence[Found] = ()  # one for each failure
    siblings: Sequence[Run] = ()
    later: Attempt | None = None  # a green run that began later, but was not seen later


class Tracker:
    """`errors`: by group. `summaries`: by `Run.workflow`. `counts_returns`: see `Owners`."""

    def __init__(
        self,
        errors: dict[str, CiError],
        summaries: dict[str, Summary],
        new_analyzer: NewAnalyzer,
        *,
        counts_returns: bool = True,
    ) -> None:
        self.errors, self.summaries, self.new_analyzer = errors, summaries, new_analyzer
        self._counts_returns = counts_returns

    def examine(
        self, run: Run, others: Iterable[Run], counted: Collection[int] = ()
    ) -> Steps[Examined | None]:
        """Changes nothing. `others`: runs that were taken in. None: the attempt tells nothing."""
        if run.is_ignored and not run.is_green:
            return None
        if run.is_green and not any(flaky.is_waiting_for(each, run) for each in self.errors.values()):
            return Examined(Attempt(run))
        attempt = yield from read_attempt(run)
        if attempt is None:
            return None
        siblings = run.siblings(others)
        attempt, failures = yield from judge(run, attempt, siblings, self.new_analyzer, counted)
        failures, found = yield from ask(Compute(partial(self._name, run, failures)))
        later = (yield from read_later_green(run, siblings)) if failures else None
        if later and run.attempt > 1:  # a re-run of an old commit begins no error that is over already
            passed = {job.id for job in attempt.jobs if _passes_later(run, job, later)}
            kept = [
                at
                for at, each in enumerate(found)
                if each.group in self.errors or failures[at].id not in passed
            ]
            failures, found = [failures[at] for at in kept], [found[at] for at in kept]
        found = yield from self._compare(LastGreen(run, siblings), failures, found)
        return Examined(attempt, failures, found, siblings, later)

    def _compare(
        self, last_green: LastGreen, failures: Sequence[JobFailure], found: Sequence[Found]
    ) -> Steps[list[Found]]:
        """Add what has changed since the last green run. An error that is still red keeps its first result."""
        results = dict[str, SinceGreen]()
        for group, parts in _by_group(failures, found).items():
            error = self.errors.get(group)
            if error and error.red:
                results[group] = error.since_green
            else:
                jobs = [failure for failure, each in parts if not each.outside]
                results[group] = yield from last_green.compare(jobs)
        return [
            each._replace(
                record=with_since_green(each.record, results[each.group]),
                since_green=results[each.group],
            )
            for each in found
        ]

    def _name(self, run: Run, failures: Sequence[JobFailure]) -> tuple[list[JobFailure], list[Found]]:
        shares = Owners(run, self.errors, counts_returns=self._counts_returns).share(failures)
        found: dict[str, Found] = {}
        for each in shares:
            key = f"{run.repository} {run.id} {run.attempt} {each.failure.id}"
            key = f"{key} {each.group}" if key in found else key
            found[key] = Found(key, each.group, each.record, each.tests, find_outside(each.failure))
        return [each.failure for each in shares], list(found.values())

    def add(self, examined: Examined, *, is_first: bool = False) -> None:
        """`is_first`: earlier runs were not examined, so the error may be older than this run."""
        (run, jobs), before = examined.attempt, dict(self.errors)
        steps = {each.id: each.job.step for each in examined.failures}
        spots = {
            job.id: spot_of(run, job, has_step=bool(steps[job.id])) for job in jobs if job.id in steps
        }
        commits = self._find_commits(run, examined.siblings, is_first)
        has_green_sibling = any(each.is_green and each.number < run.number for each in examined.siblings)
        for group, parts in _by_group(examined.failures, examined.found).items():
            error = self.errors.get(group) or CiError(run.repository, run.workflow)
            failed = [(failure.id, failure.job.job) for failure, _ in parts]
            tests = reduce(flaky.Tests.join, (found.tests for _, found in parts))
            own = spots
            if flaky.belongs_to_event(error, run, examined.siblings):
                own = {job: each._replace(needs_event=True) for job, each in spots.items()}
                tests = tests._replace(starts=())
            since = parts[0][1].since_green
            # The latest green run may have skipped the job, so the comparison may know a better commit.
            is_better = not error.red and (since.commits[0] or has_green_sibling)
            compared = (since.commits[0], commits[1]) if is_better else commits
            new = flaky.add_failure(error, run, failed, compared, own, tests)
            if new.red and not error.red:
                new = flaky.add_packages(new, since)
            if new != error:  # An attempt that is read again must not displace later runners.
                new = flaky.add_runners(new, (failure.job.runner for failure, _ in parts))
            self.errors[group] = new
        tested = {
            run.key_of(each.job.job, run.task): spots[each.id]
            for each in examined.failures
            if each.job.tests and not each.has_more_tests and each.id in spots
        }
        self.errors = {
            group: flaky.add_green_jobs(each, examined.attempt, tested)
            for group, each in self.errors.items()
        }
        if later := examined.later:
            self.errors = {
                group: flaky.add_green_jobs(each, later) for group, each in self.errors.items()
            }
        self.add_to_summary(run)
        self._rate_flaky(examined, before)

    def _rate_flaky(self, examined: Examined, before: Mapping[str, CiError]) -> None:
        """Bring the rates of errors and of the workflow in line with the new verdicts."""
        run = examined.attempt.run
        summary = self.summaries.get(run.workflow) if run.on_default else None
        results = summary.results if summary else ()
        numbers = [each.number for each in (run, *examined.siblings, *results)]
        flaked, broken = set[int](), set[int]()
        for group, error in self.errors.items():
            old = before.get(group)
            has_turned = old is None or old.turn != error.turn
            if not error.was_flaky or (old and not has_turned and old.count == error.count):
                continue
            self.errors[group] = flaky.with_rate(error, numbers)
            if error.phase == "broken":
                broken.update(error.streak)
            elif not (old and old.was_flaky):
                flaked.update(each.number for each in results if each.ended in error.starts[:-1])
        if examined.found and all(self.errors[each.group].is_flaky for each in examined.found):
            flaked.add(run.number)
        if summary and (flaked or broken):
            summary = health.mark_flaky(summary, flaked, is_flaky=True)
            self.summaries[run.workflow] = health.mark_flaky(summary, broken, is_flaky=False)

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


def _by_group(
    failures: Sequence[JobFailure], found: Sequence[Found]
) -> dict[str, list[tuple[JobFailure, Found]]]:
    groups = dict[str, list[tuple[JobFailure, Found]]]()
    for failure, each in zip(failures, found, strict=True):
        groups.setdefault(each.group, []).append((failure, each))
    return groups


def _passes_later(run: Run, job: Job, later: Attempt) -> bool:
    return is_over(run.key_of(job.name, run.task), spot_of(run, job, has_step=True), run.position, later)


def read_later_green(run: Run, siblings: Sequence[Run]) -> Steps[Attempt | None]:
    later = [each for each in siblings if each.is_green and each.number > run.number]
    alike = [each for each in later if each.event == run.event] or later
    return (yield from read_attempt(alike[-1])) if alike else None
