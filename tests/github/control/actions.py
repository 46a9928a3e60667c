"""Workflow runs, check runs and statuses: planted, finished, or with their logs gone."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from tests.github.acts import actions, refs
from tests.github.control.ask import Ask
from tests.github.git import commits
from tests.github.git.refs import plan_create
from tests.github.model.actions import CheckRun, Run, Status
from tests.github.model.repositories import Repository
from tests.github.view import actions as view
from tests.github.view import checks as checks_view
from tests.github.wire.problem import Problem


async def sha_of(ask: Ask, repository: Repository) -> str:
    name = str(ask.body.get("sha") or ask.body.get("branch") or repository.default_branch)
    sha = await commits.resolve(repository.git, name)
    if sha is None:
        raise Problem(422, f"There is no commit {name!r} in {repository.full_name}")
    return sha


def created(ask: Ask) -> float:
    given = ask.body.get("created_at")
    return (
        ask.now
        if given is None
        else datetime.fromisoformat(str(given).replace("Z", "+00:00")).timestamp()
    )


async def plant(ask: Ask) -> Any:
    """The docstring of `tests.github` lists the fields. The answer is the last run."""
    sha = await sha_of(ask, ask.repository)
    repository, subject = ask.repository, ""
    if tag := ask.body.get("tag"):
        async with repository.ref_lock:
            if not await repository.git.ref(f"refs/tags/{tag}"):
                change = await plan_create(repository.git, f"refs/tags/{tag}", sha)
                await refs.apply(ask.world, repository, ask.person, ask.now, [change])
    if ask.body.get("event", "push") == "push":
        subject = await repository.git.line("log", "-1", "--format=%s", sha)
    return shown(ask, [plant_one(ask, sha, subject) for _ in range(ask.body.get("times", 1))][-1])


def plant_one(ask: Ask, sha: str, subject: str = "") -> Run:
    repository, at = ask.repository, created(ask)
    name = str(ask.body.get("workflow") or "CI")
    path = str(ask.body.get("path") or ".github/workflows/ci.yml")
    workflow = actions.workflow(ask.world, repository, name, path, at)
    branch, title = (
        str(ask.body.get("tag") or ask.body.get("branch") or repository.default_branch),
        str(ask.body.get("run_name") or ask.body.get("title") or subject or name),
    )
    event, number = str(ask.body.get("event") or "push"), len(repository.runs) + 1
    run = Run(ask.world.new_id(), number, workflow, event, branch, sha, title, ask.person, at, at)
    run.fork, run.updated_at = ask.body.get("fork", ""), at + ask.body.get("seconds", 0)
    run.name, run.conclusion = ask.body.get("run_name", ""), ask.body.get("conclusion", "failure")
    run.status = str(ask.body.get("status") or ("completed" if run.conclusion else "in_progress"))
    if run.status != "completed":
        run.conclusion = None
    actions.add_jobs(ask.world, run, ask.body.get("jobs", [{"log": ask.body.get("log", "")}]), at)
    repository.runs[run.id] = run
    actions.announce(
        ask.world, repository, run, "completed" if run.status == "completed" else "requested"
    )
    return run


def shown(ask: Ask, run: Run) -> dict[str, Any]:
    jobs = [view.job(ask.links, ask.repository, run, job) for job in run.jobs]
    return {**view.run(ask.links, ask.repository, run), "jobs": jobs}


async def edit(ask: Ask) -> Any:
    """{conclusion, logs, conclusions} finishes the present attempt; {logs_gone: true} lets retention pass."""
    run = ask.repository.runs.get(ask.params["run_id"])
    if run is None:
        raise Problem(404, f"There is no run {ask.params['run_id']}")
    run.logs_gone = bool(ask.body.get("logs_gone", run.logs_gone))
    actions.change_jobs(ask.world, run, ask.body.get("jobs", ()), ask.now)
    if ask.body.get("status"):
        run.status, run.updated_at = ask.body["status"], ask.now
    if ask.body.get("conclusion"):
        logs = {str(name): str(text) for name, text in dict(ask.body.get("logs") or {}).items()}
        actions.finish(ask.world, ask.repository, run, ask.now, str(ask.body["conclusion"]), logs)
        for job in run.jobs_of(run.attempt):
            job.conclusion = ask.body.get("conclusions", {}).get(job.name, job.conclusion)
    return shown(ask, run)


async def add_check(ask: Ask) -> Any:
    """{sha, name, status, conclusion, output}."""
    sha, name = await sha_of(ask, ask.repository), str(ask.body.get("name") or "build")
    conclusion = ask.body.get("conclusion")
    status = str(ask.body.get("status") or ("completed" if conclusion else "in_progress"))
    done = ask.now if status == "completed" else None
    output = dict(ask.body.get("output") or {})
    made = CheckRun(ask.world.new_id(), sha, name, status, conclusion, ask.now, done, output)
    ask.repository.check_runs[made.id] = made
    return checks_view.check_run(ask.links, ask.repository, made)


async def add_status(ask: Ask) -> Any:
    """{sha, state, context, description}."""
    sha, state = await sha_of(ask, ask.repository), str(ask.body.get("state") or "success")
    context, description = str(ask.body.get("context") or "ci"), ask.body.get("description")
    made = Status(ask.world.new_id(), sha, state, context, description, None, ask.person, ask.now)
    ask.repository.statuses.append(made)
    return checks_view.status(ask.links, ask.repository, made)
