"""A log or a run as the redacted record that a node would keep, and its repository."""

import re
import sys
from functools import partial

from msgspec.structs import replace

from aggregator.base.steps import finish
from aggregator.ci.calls import ListRuns
from aggregator.ci.logs.analyze import Analyzer
from aggregator.ci.logs.failures import describe_job, find_failures, read_attempt
from aggregator.ci.logs.last_green import LastGreen
from aggregator.ci.logs.record import JobFailure, make_records
from aggregator.ci.runs import Job, Run
from aggregator.records.record import ErrorRecord
from aggregator.records.sample import redact_in_steps
from aggregator.redact import redact_text
from node.api.words.answers import safe
from node.ci.cli.analyze import read_log
from node.ci.cli.run import perform, with_run
from node.ci.patterns import find_patterns_file, load_matchers, warn_of_disabled
from node.cli.command import Cli, Problem
from node.github.access import GitHub
from node.tasks.perform import drive

JOB_ID = re.compile(r"/job/(\d+)")


def from_log(cli: Cli, file: str, repository: str) -> tuple[ErrorRecord, str]:
    patterns = load_matchers(find_patterns_file(cli.loaded))
    analysis = read_log(file, Analyzer(patterns))
    warn_of_disabled(patterns)
    if not analysis.excerpt.strip() and not analysis.step:
        raise Problem(f"{safe(file)} shows no failure: name the log of a failed job")
    repository = (
        repository or cli.environment.get("GITHUB_REPOSITORY") or cli.loaded.config.github.repository
    )
    run = Run(
        repository=repository,
        id=0,
        number=0,
        path="",
        name="CI",
        branch="",
        commit="",
        conclusion="failure",
        started=0,
        ended=0,
    )
    return to_record(describe_job(run, Job(0, "", "failure"), analysis)), repository


def from_run(cli: Cli, run_id: int | str, repository: str) -> tuple[ErrorRecord, str]:
    """The job that the address names, or else the first one whose log has a reason."""
    patterns = load_matchers(find_patterns_file(cli.loaded))

    async def work(github: GitHub, run: Run) -> JobFailure:
        if run.from_fork:
            raise Problem(f"run {run.id} comes from a fork. If you trust its log, save it and use --log")
        ask = partial(perform, github, {})
        attempt = await drive(read_attempt(run), ask)
        page = await github.perform(ListRuns(run.repository, path=run.path))
        siblings, failures = run.siblings(page.runs), list[JobFailure]()
        if attempt:
            failures = await drive(find_failures(attempt, siblings, partial(Analyzer, patterns)), ask)
        warn_of_disabled(patterns)
        chosen = _choose_job(failures, run_id)
        since = await drive(LastGreen(run, siblings).compare([chosen]), ask)
        return chosen._replace(job=replace(chosen.job, since_green=since))

    failure = with_run(cli, repository, run_id, work)
    return to_record(failure), failure.job.repository


def _choose_job(failures: list[JobFailure], run_id: int | str) -> JobFailure:
    if named := JOB_ID.search(str(run_id)):
        failures = [each for each in failures if str(each.id) == named[1]]
    if not failures:
        raise Problem(f"there is no failed job in {safe(str(run_id))}: name a run that has failed")
    chosen = min(failures, key=lambda each: not each.job.key_lines)
    if len(failures) > 1:
        name = safe(redact_text(chosen.job.job))
        print(f"Trying the job {name}. For another one, give --run that job's address.", file=sys.stderr)
    return chosen


def to_record(failure: JobFailure) -> ErrorRecord:
    (record,) = make_records([failure], {})
    return finish(redact_in_steps(record, {}))
