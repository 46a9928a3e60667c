"""Compares a failed job with the same job in the last green run.

The comparison is optional. If a request fails or a log has expired, the result names no packages.

The job must have the same matrix values. If the last green run skipped the job, the search continues through the last
five green runs. Only the first red run is compared, which costs one more download, and later failures keep its
result.
"""

from collections.abc import Sequence
from functools import partial

from aggregator.ci.calls import AnalyzeLog, ListJobs, ReadRun
from aggregator.ci.logs.analyze import Analyzer
from aggregator.ci.logs.packages import Installed, list_changed_packages
from aggregator.ci.logs.record import JobFailure
from aggregator.ci.runs import Job, Run
from aggregator.github.calls import Compute, Steps, ask
from aggregator.github.failures import Failure
from aggregator.state.ci import SinceGreen

_NAMED_PACKAGES = 10
_GREEN_RUNS = 5  # Each costs a request, until one of them has run the job.


class LastGreen:
    """Serves all errors of one red attempt, so that it reads each green log only once."""

    def __init__(self, red: Run, siblings: Sequence[Run]) -> None:
        self._red = red
        self._earlier = [each for each in siblings if each.is_green and each.number < red.number]
        self._jobs = dict[Run, Sequence[Job]]()
        self._installed = dict[Job, Installed]()

    def compare(self, failures: Sequence[JobFailure]) -> Steps[SinceGreen]:
        """`failures` are the jobs of one error. Reads at most one log, and raises no failure."""
        latest = SinceGreen((self._earlier[-1].commit if self._earlier else "", self._red.commit))
        # An equal commit is innocent only if the green run has not skipped the job.
        failures = [each for each in failures if each.installed.versions or latest.is_same_commit]
        if not failures:
            return latest
        try:
            for green in (yield from self._choose_runs()):
                for failure in failures:
                    if jobs := (yield from self._find_passed(green, failure.job.job)):
                        return (yield from self._compare_logs(green, jobs, failure))
        except Failure:  # The issue must not wait for the comparison.
            return latest
        return SinceGreen(("", self._red.commit)) if latest.is_same_commit else latest

    def _choose_runs(self) -> Steps[list[Run]]:
        """Many pushes may skip the jobs of a nightly run, so the last green run of the same event is included."""
        red = self._red
        if red.attempt > 1:
            previous = yield from ask(ReadRun(red.repository, red.id, red.attempt - 1))
            if previous and previous.is_green:
                return [previous]
        alike = [each for each in self._earlier if each.event == red.event]
        return [*reversed(self._earlier[-_GREEN_RUNS:]), *alike[-1:]]

    def _find_passed(self, green: Run, name: str) -> Steps[list[Job]]:
        if green not in self._jobs:
            self._jobs[green] = (yield from ask(ListJobs(green))) or ()
        jobs = [each for each in self._jobs[green] if each.name == name]
        return jobs if all(each.conclusion == "success" for each in jobs) else []

    def _compare_logs(self, green: Run, jobs: Sequence[Job], failure: JobFailure) -> Steps[SinceGreen]:
        """Jobs that share a name differ in matrix values that GitHub does not show, so they are not compared."""
        if len(jobs) > 1 or not failure.installed.versions:
            return SinceGreen((green.commit, self._red.commit))
        (job,) = jobs
        if job not in self._installed:
            log = yield from ask(
                AnalyzeLog(green.repository, job, partial(Analyzer, ()), is_optional=True)
            )
            self._installed[job] = Installed() if isinstance(log, str) else log.installed
        before, project = self._installed[job], green.repository.partition("/")[2]
        work = partial(list_changed_packages, before, failure.installed, project, failure.excerpt)
        changed = yield from ask(Compute(work))
        named = tuple(changed[:_NAMED_PACKAGES])
        return SinceGreen((green.commit, self._red.commit), named, len(changed) - len(named))
