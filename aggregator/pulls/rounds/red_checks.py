"""The red checks of a commit with the key lines of their logs, for the coding agent."""

from collections.abc import Collection
from typing import NamedTuple

from aggregator.ci.calls import ListJobs, NewAnalyzer, ReadRun
from aggregator.ci.logs.failures import read_log
from aggregator.github.calls import Steps, ask
from aggregator.github.failures import Rejected
from aggregator.pulls.calls import CommitCheck
from aggregator.pulls.following.statuses import list_counted_checks

MOST_CHECKS, MOST_LOGS = 10, 5
MOST_TESTS = 20


class RedCheck(NamedTuple):
    """Its texts are not redacted."""

    name: str
    key_lines: str = ""
    command: str = ""
    failed_tests: str = ""
    output: str = ""

    @property
    def has_log(self) -> bool:
        return bool(self.output)


def read_red_checks(
    repository: str, sha: str, new_analyzer: NewAnalyzer, ignored: Collection[str] = ()
) -> Steps[list[RedCheck]]:
    """Workflows share the logs that are read, so that a large matrix hides no other failure."""
    checks, _ = yield from list_counted_checks(repository, sha, ignored)
    red = [each for each in checks if each.is_red][:MOST_CHECKS]
    runs = [each for each in red if each.run][:MOST_LOGS]
    found = list[RedCheck]()
    for check in red:
        jobs = list[RedCheck]()
        if check in runs:
            try:
                jobs = yield from _read_jobs(repository, check, MOST_LOGS // len(runs), new_analyzer)
            except Rejected:  # the token may not read logs, and the name alone helps
                jobs = []
        found += jobs or [RedCheck(check.name, check.summary or check.result)]
    return found


def _read_jobs(
    repository: str, check: CommitCheck, most: int, new_analyzer: NewAnalyzer
) -> Steps[list[RedCheck]]:
    run = yield from ask(ReadRun(repository, check.run, check.attempt))
    if run is None:
        return []
    jobs = (yield from ask(ListJobs(run))) or ()
    failed = [job for job in jobs if job.conclusion in ("failure", "timed_out")]
    found = list[RedCheck]()
    for job in sorted(failed, key=lambda job: job.ended)[:most]:  # later ones may only report the first
        name, log = f"{check.name} / {job.name}", (yield from read_log(run, job, new_analyzer))
        if isinstance(log, str):
            found.append(RedCheck(name, log))
        else:
            lines, tests = "\n".join(each.text for each in log.key_lines), log.tests[:MOST_TESTS]
            found.append(RedCheck(name, lines, log.command, "\n".join(tests), log.excerpt))
    return found
