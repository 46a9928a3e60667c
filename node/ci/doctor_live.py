"""The step of `doctor --live` that tests what the CI watch assumes about GitHub."""

from functools import partial

from aggregator.ci.calls import AnalyzeLog, ListJobs, ListRuns, ReadRun
from aggregator.ci.logs.analyze import Analyzer
from aggregator.ci.runs import RED, Run
from node.ops.live.scratch import Mismatch, Scratch, Skip, Step, expect
from node.ops.live.steps import read_repository

RUN_PAGES = 5


async def read_failed_run(scratch: Scratch) -> str:
    perform, run = scratch.github.perform, await find_failed_run(scratch)
    expect(await perform(ReadRun(scratch.name, run.id, run.attempt)), f"run {run.id} is missing")
    jobs = await perform(ListJobs(run))
    if jobs is None:
        raise Mismatch(f"the jobs of run {run.id} are missing")
    job = next((each for each in jobs if each.conclusion in RED and each.has_run), None)
    if job is None:
        raise Skip(f"run {run.id} failed before a job ran, so it has no log")
    log = await perform(AnalyzeLog(scratch.name, job, partial(Analyzer, ())))
    if not isinstance(log, str):
        return f"run {run.id} and its log"
    text = f"cannot read the log of run {run.id}: {log}"
    if scratch.transcript.status in (404, 410):
        raise Skip(text)
    raise Mismatch(text, "Logs come from another host than the API. Check your proxy and firewall.")


async def find_failed_run(scratch: Scratch) -> Run:
    seen = 0
    for number in range(1, RUN_PAGES + 1):
        page = await scratch.github.perform(ListRuns(scratch.name, number))
        if run := next((each for each in page.runs if each.is_red), None):
            return run
        if not page.has_more:
            raise Skip("no run has failed")
        seen += len(page.runs)
    raise Skip(f"none of the newest {seen} runs has failed")


ACTIONS = "Actions: read"
CI_STEPS = (
    Step(
        "read the newest failed run", read_failed_run, ACTIONS, read_repository, only_for="CI and fixes"
    ),
)
