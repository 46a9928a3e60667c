"""The verbs of `aggregator ci` that ask GitHub themselves, and need no node."""

import sys
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import Any

import msgspec
import trio
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.steps import finish
from aggregator.ci.calls import ListJobs, ListWorkflows, NewAnalyzer, ReadRun
from aggregator.ci.issues.report import Report, marker_key_of
from aggregator.ci.issues.text import WITHOUT_FLEET
from aggregator.ci.logs.analyze import Analysis, Analyzer
from aggregator.ci.logs.failures import describe_run, read_attempt, read_log
from aggregator.ci.runs import RED, Run
from aggregator.ci.watching.tags import Tags
from aggregator.github.calls import Call, Compute, Elapsed, ReadSample, SaveDecision, SaveFact
from aggregator.github.failures import Failure, advise_on_refusal, lacks_permission
from aggregator.issues.task import FilingSettings, Outcome
from aggregator.records.record import ErrorRecord
from aggregator.records.sample import redact_in_steps
from node.ci.cli.address import host_of, read_address
from node.ci.patterns import find_patterns_file, load_matchers, warn_of_disabled
from node.ci.settings import scope_of
from node.cli.command import DONE, PROBLEM, Answer, Cli, Problem, Usage
from node.cli.github_access import find_access
from node.cli.settings.fleet_settings import in_force, read_fleet
from node.config import Config
from node.config.live import issue_address, settings_of
from node.github.access import GitHub
from node.tasks.perform import draw_nonce, drive

LONGEST_PAUSE = 60.0  # seconds between two looks at a claim
TAKEOVER_AGES = 2.5  # for which a report waits at most
PERMISSIONS = "Reading runs needs `actions: read`; filing needs `issues: write` and `contents: write`"
WORDS = {
    Reason.CREATED: "created",
    Reason.UPDATED: "updated",
    Reason.NOT_PLANNED: "closed as not planned, so it stays closed",
    Reason.CAP_REACHED: "no issue: the limit on new issues was reached",
    Reason.RATE_LIMITED: "GitHub's rate limit for GraphQL was reached; report this run again later",
    Reason.OUTCOME_UNKNOWN: "GitHub did not confirm the issue or its git ref; report this run again later",
}


class ReportedIssue(msgspec.Struct, frozen=True):
    group: str
    reason: str  # its name
    text: str
    number: int  # 0: there is no issue
    url: str


class Reported(msgspec.Struct, frozen=True):
    run: int
    conclusion: str
    ignored: str  # why the run is not watched
    issues: list[ReportedIssue]


def report(cli: Cli, run_id: int | str, repository: str = "") -> Answer:
    # A later attempt may be green.
    answer, _ = with_run(cli, repository, run_id, partial(report_run, cli), latest=True)
    return answer


async def report_run(cli: Cli, github: GitHub, run: Run) -> tuple[Answer, dict[str, ErrorRecord]]:
    """Also returns the errors of the run by group, not redacted."""
    config = cli.loaded.config
    patterns = load_matchers(find_patterns_file(cli.loaded))
    run = await drive(Tags().identify(run), github.perform)
    if why := scope_of(config).why_not(run) or ("" if run.is_green else run.why_ignored):
        return Answer(Reported(run.id, run.conclusion, why, []), f"Run {run.id} is ignored: {why}."), {}
    if not run.conclusion and run.attempt == 1 and not await has_ended_job(github, run):
        raise Problem(f"run {run.id} has not finished yet; report it afterwards")
    names = await github.perform(ListWorkflows(run.repository))
    settings = await read_settings(config, github, run.repository)
    job = Report(
        replace(run, name=names.get(run.path, run.name)),
        settings,
        partial(Analyzer, patterns),
    )
    outcomes = await file_patiently(github, job, TAKEOVER_AGES * settings.takeover_age)
    warn_of_disabled(patterns)
    issues = [
        ReportedIssue(
            each.group,
            each.reason.name,
            WORDS.get(each.reason, each.reason.value),
            each.number,
            issue_address(config, run.repository, each.number) if each.number else "",
        )
        for each in outcomes
    ]
    # No text of the run is printed, because a runner obeys commands in the output.
    lines = [f"{each.url}: {each.text}" if each.url else each.text for each in issues]
    code = DONE if all(each.number for each in issues) else PROBLEM
    text = "\n".join(lines) or f"Run {run.id} changes no issue."
    return Answer(Reported(run.id, run.conclusion, "", issues), text, code), job.samples


async def read_settings(config: Config, github: GitHub, repository: str) -> FilingSettings:
    return settings_of(config, WITHOUT_FLEET, await github.login(), marker_key_of(repository))


async def has_ended_job(github: GitHub, run: Run) -> bool:
    return any(job.conclusion for job in await github.perform(ListJobs(run)) or ())


async def file_patiently(github: GitHub, job: Report, patience: float) -> list[Outcome]:
    """The most telling outcome of each error. Waits for other processes, and for a stuck claim to age."""
    clock, results, pause = github.clock, dict[str, Outcome](), 1.0
    end = clock.elapsed() + patience
    while True:
        outcomes = await drive(
            job.file(clock.now(), draw_nonce()), partial(perform, github, job.samples)
        )
        for each in outcomes:
            earlier = results.get(each.group)
            if not (earlier and earlier.number and each.reason in (Reason.UP_TO_DATE, Reason.UPDATED)):
                results[each.group] = each
        waiting = [each for each in outcomes if each.again]
        if any(each.reason in (Reason.CREATED, Reason.FOUND) for each in waiting):
            continue
        if not waiting or clock.elapsed() > end:
            return list(results.values())
        if pause == 1.0:
            print(f"waiting: {waiting[0].reason.value}", file=sys.stderr)
        await trio.sleep(min(pause, *(each.again for each in waiting)))
        pause = min(2 * pause, LONGEST_PAUSE)


async def perform(github: GitHub, samples: Mapping[str, ErrorRecord], call: Call[Any]) -> Any:
    match call:
        case Elapsed():
            return github.clock.elapsed()
        case Compute():
            return call.work()
        case ReadSample():
            return finish(redact_in_steps(samples[call.group], {})) if call.group in samples else None
        case SaveFact() | SaveDecision():
            return None  # there is no shared state
        case _:
            return await github.perform(call)


def analyze_run(
    cli: Cli, repository: str, run_id: int | str, new_analyzer: NewAnalyzer
) -> list[tuple[str, Analysis]]:
    """Name and analysis of each failed job, not redacted. Without a log, the advice says why."""

    async def work(github: GitHub, run: Run) -> list[tuple[str, Analysis]]:
        if not run.conclusion and not await has_ended_job(github, run):
            raise Problem(f"run {run.id} has not finished yet")
        attempt = await drive(read_attempt(run), partial(perform, github, {}))
        found = list[tuple[str, Analysis]]()
        for job in (each for each in (attempt.jobs if attempt else ()) if each.conclusion in RED):
            log = await drive(read_log(run, job, new_analyzer), github.perform)
            found.append(
                (
                    job.name,
                    Analysis(advice=f"The job has no log: {log}.") if isinstance(log, str) else log,
                )
            )
        if attempt and run.is_red and not found:
            failure = describe_run(run, has_jobs=bool(attempt.jobs))
            found.append(("", Analysis(advice=f"{failure.message}. See {failure.job.url}")))
        return found

    return with_run(cli, repository, run_id, work)


async def connect(cli: Cli) -> GitHub:
    """Raises `Problem` without a token."""
    access = await find_access(cli)
    if access.github is None:
        raise Problem(
            access.token_trouble or "no GitHub token was found: set GITHUB_TOKEN, or run `gh auth login`"
        )
    return access.github


def with_run[T](
    cli: Cli,
    repository: str,
    run_id: int | str,
    work: Callable[[GitHub, Run], Awaitable[T]],
    latest: bool = False,
) -> T:
    """`latest`: ignore the attempt in an address. Raises `Usage` and `Problem`."""
    address = read_address(run_id, repository)
    if latest:
        address = address._replace(attempt=0)
    name = (
        address.repository
        or cli.environment.get("GITHUB_REPOSITORY")
        or in_force(cli, read_fleet(cli)).config.github.repository
    )
    if not name:
        raise Usage("no repository is configured: add --repo OWNER/REPO")
    site, elsewhere = cli.loaded.config.github.site, ""
    if address.host not in ("", host_of(site)):  # the token goes only to the configured server
        elsewhere = f"This command asked {site}. For {address.host}, set github.api_url"

    async def start() -> T:
        github = await connect(cli)
        run = await github.perform(ReadRun(name, address.id, address.attempt))
        if run is None:
            attempt = f" with an attempt {address.attempt}" if address.attempt else ""
            remedy = elsewhere or "Its ID is the number after /actions/runs/ in its address"
            raise Problem(f"{name} has no run {address.id}{attempt}. {remedy}")
        return await work(github, run)

    try:
        return trio.run(start)
    except Failure as failure:
        remedy = PERMISSIONS if failure.reason is Reason.FORBIDDEN else elsewhere
        if failure.reason is Reason.FORBIDDEN and not lacks_permission(failure.text):
            remedy = f"To fix it, {advise_on_refusal(failure.text)}"
        raise Problem(f"{str(failure).rstrip('.')}. {remedy}" if remedy else str(failure)) from None
