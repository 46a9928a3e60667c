"""Runs, jobs and logs of GitHub Actions. Each function carries out the request that has its name."""

import base64
import time
from collections.abc import Awaitable, Callable
from datetime import datetime
from typing import Any
from urllib.parse import quote

import msgspec
import requests
import trio
from github import Github
from github.Repository import Repository

from aggregator.base.decoding import decode_text
from aggregator.base.reason import Reason
from aggregator.base.text import rfc3339
from aggregator.ci.calls import (
    AnalyzeLog,
    ListAnnotations,
    ListJobs,
    ListRuns,
    ListWorkflows,
    ReadRef,
    ReadRun,
    ReadWorkflow,
    RunPage,
)
from aggregator.ci.logs.analyze import Analysis, Analyzer
from aggregator.ci.runners import name_own_runner
from aggregator.ci.runs import RED, Job, Run, Step
from aggregator.github.calls import Call
from aggregator.github.failures import NotSent, Rejected, lacks_permission
from node.ci.refs import read_ref
from node.github.client import PER_PAGE, TIMEOUT, get
from node.github.issues import ListPart, read_list, read_page, read_problem
from node.github.repository import Session

BRANCH_AGE = 3_600.0  # seconds for which the name of the default branch is believed
REMEMBERED = 100  # answers with their ETag, for each repository
MOST_PAGES = 10  # of jobs or workflows
LOG_BYTES, LOG_SECONDS = 2**30, 300.0  # the rest of a log is not read
LOG_PAUSES = (0.0, 1.0, 3.0, 6.0, 10.0, 20.0, 40.0, 40.0)  # seconds before each try
LOG_FAILURES = 3  # downloads; the further tries only wait for a log to appear
LOG_DELAY = 120.0  # seconds after the end of a job in which its log may still appear
ABSENT = (Reason.REPOSITORY_MISSING, Reason.GONE)  # 404 and 410


class WireRepository(msgspec.Struct):
    id: int


class WireRun(msgspec.Struct):
    id: int
    run_number: int
    head_sha: str
    created_at: datetime
    updated_at: datetime
    html_url: str
    path: str = ""
    event: str = ""
    run_attempt: int = 1
    name: str | None = None
    head_branch: str | None = None
    status: str | None = None
    conclusion: str | None = None
    run_started_at: datetime | None = None
    head_repository: WireRepository | None = None  # None: the fork was deleted
    display_title: str | None = None


class WireStep(msgspec.Struct):
    name: str
    conclusion: str | None = None
    started_at: datetime | None = None


class WireJob(msgspec.Struct):
    id: int
    name: str
    conclusion: str | None = None
    started_at: datetime | None = None
    completed_at: datetime | None = None
    runner_name: str | None = None
    check_run_url: str = ""
    steps: list[WireStep] | None = None
    status: str | None = None
    labels: list[str] | None = None
    runner_group_name: str | None = None


class WireWorkflow(msgspec.Struct):
    name: str
    path: str
    state: str


class WireLists(msgspec.Struct):
    """An answer has one of them."""

    workflow_runs: list[WireRun] = []
    jobs: list[WireJob] = []
    workflows: list[WireWorkflow] = []


class WireAnnotation(msgspec.Struct):
    annotation_level: str | None = None
    message: str | None = None


_decode = msgspec.json.Decoder(WireLists).decode


def run_of(wire: WireRun, name: str, repository: Repository) -> Run:
    path = wire.path.partition("@")[0]
    is_finished = wire.status == "completed" and wire.conclusion != "action_required"
    return Run(
        repository=name.lower(),
        id=wire.id,
        number=wire.run_number,
        attempt=wire.run_attempt,
        path=path,
        name=_name_of(wire.name, path),
        event=wire.event,
        branch=wire.head_branch or "",
        on_default=wire.head_branch == repository.default_branch,
        from_fork=wire.head_repository is None or wire.head_repository.id != repository.id,
        commit=wire.head_sha,
        conclusion=wire.conclusion or "" if is_finished else "",
        created=_seconds(wire.created_at),
        started=_seconds(wire.run_started_at or wire.created_at),
        ended=_seconds(wire.updated_at),
        site=wire.html_url.rpartition("/actions/runs/")[0],
        title=wire.display_title or "",
        status=wire.status or "",
    )


def job_of(wire: WireJob) -> Job:
    failed = (step for step in wire.steps or () if step.conclusion in (*RED, "cancelled"))
    step = next(failed, WireStep(""))
    check = wire.check_run_url.rpartition("/")[2]
    return Job(
        id=wire.id,
        name=wire.name,
        conclusion=wire.conclusion or "",
        started=_seconds(wire.started_at),
        ended=_seconds(wire.completed_at),
        step=step.name,
        step_started=_seconds(step.started_at),
        has_run=bool(wire.runner_name or wire.steps),
        check=int(check) if check.isdecimal() else wire.id,
        steps=tuple(Step(each.name, each.conclusion or "") for each in wire.steps or ()),
        is_running=wire.status == "in_progress" and bool(wire.runner_name or wire.steps),
        runner=name_own_runner(wire.runner_name or "", wire.runner_group_name or "", wire.labels or ()),
    )


def _name_of(name: str | None, path: str) -> str:
    """GitHub names a workflow after its path if the file has no name, or is invalid."""
    return name if name and name != path else path.rpartition("/")[2]


def _seconds(moment: datetime | None) -> int:
    return int(moment.timestamp()) if moment else 0


async def _read_if_changed[T](
    session: Session,
    repository: Repository,
    path: str,
    page: int,
    convert: Callable[[str], list[T]],
    size: int = PER_PAGE,
) -> ListPart[T]:
    """A conditional request. If GitHub says that nothing has changed, this returns its last answer again."""
    answers, key = session.answers.setdefault(repository.id, {}), f"{path} {page} {size}"
    last: ListPart[T] = answers.get(key) or ListPart([], "", 0.0)
    query = {"per_page": str(size), "page": str(page)} if page else {}
    part = await read_page(session.client, f"{repository.url}/actions/{path}", query, convert, last.etag)
    if last.etag and part.etag == last.etag:
        part = part._replace(items=last.items, next_url=last.next_url)
    answers.pop(key, None)
    answers[key] = part
    if len(answers) > REMEMBERED:
        del answers[next(iter(answers))]
    return part


async def _unless_absent[T](reading: Awaitable[T]) -> T | None:
    try:
        return await reading
    except Rejected as failure:
        if failure.reason not in ABSENT:
            raise
        return None


async def list_runs(session: Session, call: ListRuns) -> RunPage:
    repository = await session.readable(call.repository, BRANCH_AGE)
    path = f"workflows/{quote(call.path.rpartition('/')[2])}/runs" if call.path else "runs"
    part = await _read_if_changed(
        session, repository, path, call.page, lambda text: _decode(text).workflow_runs, call.size
    )
    runs = tuple(run_of(each, call.repository, repository) for each in part.items)
    return RunPage(runs, bool(part.next_url), int(part.at or session.clock.now()), part.wait)


async def list_workflows(session: Session, call: ListWorkflows) -> dict[str, str]:
    repository, names = await session.readable(call.repository), dict[str, str]()
    for page in range(1, MOST_PAGES + 1):
        part = await _read_if_changed(
            session, repository, "workflows", page, lambda text: _decode(text).workflows
        )
        names |= {
            each.path: _name_of(each.name, each.path)
            for each in part.items
            if each.state == "active" or (call.with_disabled and each.state != "deleted")
        }
        if not part.next_url:
            break
    return names


async def read_run(session: Session, call: ReadRun) -> Run | None:
    repository = await session.readable(call.repository)
    path = f"runs/{call.id}/attempts/{call.attempt}" if call.attempt else f"runs/{call.id}"
    part = await _unless_absent(
        _read_if_changed(
            session, repository, path, 0, lambda text: [msgspec.json.decode(text, type=WireRun)]
        )
    )
    return run_of(part.items[0], call.repository, repository) if part else None


async def list_jobs(session: Session, call: ListJobs) -> tuple[Job, ...] | None:
    repository = await session.readable(call.run.repository)
    path, jobs = f"runs/{call.run.id}/attempts/{call.run.attempt}/jobs", list[Job]()

    def convert(text: str) -> list[Job]:
        return [job_of(each) for each in _decode(text).jobs]

    if call.run.conclusion:  # they are read once, so the answer is not kept
        url = f"{repository.url}/actions/{path}"
        part = await _unless_absent(read_list(session.client, url, {}, convert, MOST_PAGES))
        return tuple(part.items) if part else None
    for page in range(1, MOST_PAGES + 1):
        part = await _unless_absent(_read_if_changed(session, repository, path, page, convert))
        if part is None:
            return None
        jobs += part.items
        if not part.next_url:
            break
    return tuple(jobs)


async def list_annotations(session: Session, call: ListAnnotations) -> tuple[str, ...] | None:
    repository = await session.readable(call.repository)
    url = f"{repository.url}/check-runs/{call.job.check}/annotations"
    try:
        part = await read_list(
            session.client, url, {}, msgspec.json.Decoder(list[WireAnnotation]).decode, 1
        )
    except Rejected:
        return None
    return tuple(
        each.message for each in part.items if each.message and each.annotation_level == "failure"
    )


async def read_workflow(session: Session, call: ReadWorkflow) -> str:
    repository = await session.readable(call.run.repository)
    url, query = f"{repository.url}/contents/{quote(call.run.path)}", {"ref": call.run.commit}
    try:
        content = await session.client.read(lambda g: base64.b64decode(get(g, url, query)["content"]))
    except Rejected:
        return ""
    return decode_text(content, "replace")


async def analyze_log(session: Session, call: AnalyzeLog) -> Analysis | str:
    """GitHub redirects to a signed address on another host. Never send the token there, or log the address."""
    repository = await session.readable(call.repository)

    def locate(g: Github) -> str:
        status, headers, text = g.requester.requestJson(
            "GET", f"{repository.url}/actions/jobs/{call.job.id}/logs"
        )
        if status != 302:
            raise g.requester.createException(status, headers, read_problem(text))
        return str(headers["location"])

    trouble, since = "", rfc3339(call.job.step_started).rstrip("Z") if call.job.step_started else ""
    failures = 0
    for pause in LOG_PAUSES[:2] if call.is_optional else LOG_PAUSES:
        await trio.sleep(pause)
        try:
            location = await session.client.read(locate)
            return await trio.to_thread.run_sync(
                _stream,
                location,
                call.new_analyzer(since),
                abandon_on_cancel=True,
                limiter=session.downloads,
            )
        except requests.RequestException as error:
            trouble = f"its download failed ({type(error).__name__})"
        except NotSent as failure:
            if failure.reason is not Reason.GITHUB_AWAY:
                raise
            # If GitHub is away, this raises. If it only fails for this log, later runs must not wait for ever.
            await session.client.read(lambda g: get(g, repository.url))
            trouble = "GitHub could not send it"
        except Rejected as failure:
            if failure.reason is Reason.GONE:
                return "it has expired"
            if lacks_permission(failure.text):
                return "the token may not read it, and needs the permission Actions: read"
            if failure.reason is not Reason.REPOSITORY_MISSING:
                return "GitHub refuses to send it; run aggregator doctor"
            trouble = "GitHub has none"
            if session.clock.now() - call.job.ended > LOG_DELAY:
                break
            continue
        failures += 1
        if failures == LOG_FAILURES:
            break
    return trouble


def _stream(location: str, analyzer: Analyzer) -> Analysis:
    size, end = 0, time.monotonic() + LOG_SECONDS
    # Without `auth`, `requests` would look for a login in ~/.netrc.
    with requests.get(location, stream=True, timeout=TIMEOUT, auth=lambda request: request) as answer:
        answer.raise_for_status()
        for part in answer.iter_content(2**18):
            trio.from_thread.check_cancelled()
            analyzer.feed(part)
            size += len(part)
            if size > LOG_BYTES or time.monotonic() > end:
                break
    return analyzer.finish()


HANDLERS: dict[type[Call[Any]], Callable[[Session, Any], Awaitable[Any]]] = {
    ListRuns: list_runs,
    ListWorkflows: list_workflows,
    ReadRun: read_run,
    ReadRef: read_ref,
    ListJobs: list_jobs,
    ListAnnotations: list_annotations,
    ReadWorkflow: read_workflow,
    AnalyzeLog: analyze_log,
}
