"""Decides whether CI would give something worth stealing to a change that no person has seen.

Error text can steer the coding agent, and CI runs the agent's code as soon as it is pushed. A job is exposed if it has
a secret, a write permission or a self-hosted runner. If the files cannot tell, the job counts as exposed.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from aggregator.base.text import brief, code_span
from aggregator.ci.workflows import (
    EmptyWorkflow,
    ParsedWorkflow,
    Unsuitable,
    as_list,
    as_map,
    is_workflow,
)
from aggregator.pulls.checks.expressions import UNKNOWN, Values, expand, list_rows
from aggregator.pulls.checks.judge import list_names
from aggregator.pulls.checks.triggers import Push, list_runs, list_started_jobs
from aggregator.pulls.fix import Change

PUSHING = "pushing it "  # Each reason begins with these words.
HOW_TO_EXEMPT = (
    "If this repository's CI may run the agent's changes unreviewed, add it to `pulls.trusted_ci`."
)

_OTHER_CI = re.compile(
    r"\.(?:circleci|buildkite|semaphore|woodpecker)/.*|\.?(?:gitlab-ci|travis|drone|cirrus|woodpecker|appveyor)\.ya?ml"
    r"|(?:.*/)?(?:Jenkinsfile|\.?azure-pipelines\.ya?ml|cloudbuild\.ya?ml|vercel\.json|netlify\.toml)"
)
_STANDARD_RUNNER = re.compile(
    r"(?i)(?:ubuntu|windows|macos)-(?:latest|slim|[\d.]+)(?:-(?:arm|intel|x?large))?"
)
# `toJSON(secrets)` and `secrets[matrix.key]` match without a name.
_SECRET = re.compile(r"(?i)(?<![\w.'/-])secrets(?![\w-])(?!\.GITHUB_TOKEN\b)(?:\.(\w+))?")
_FETCHES_CHANGE = re.compile(
    r"head(?:_commit)?[._](?:sha|ref|branch|id)|merge_commit_sha|\bpull/|pr checkout"
    r"|\brun-id\b|action-download-artifact|run download|downloadArtifact"
)


class _Exposed(Exception):
    """The text continues the words of `PUSHING`."""


def is_ci_file(path: str) -> bool:
    return is_workflow(path) or bool(_OTHER_CI.fullmatch(path))


def apply_changes(files: Mapping[str, str], changes: Iterable[Change]) -> dict[str, str]:
    """Returns the files that configure CI, as they are after the changes."""
    changed = {each.path: None if each.removed else each.text for each in changes}
    return {
        path: text
        for path, text in {**files, **changed}.items()
        if text is not None and is_ci_file(path)
    }


def why_exposed(files: Mapping[str, str], push: Push) -> str:
    """Names the first exposed job as Markdown. An empty text means that there is none. Large files take seconds."""
    try:
        for path in sorted(filter(is_workflow, files)):
            _check_workflow(path, files, push)
    except _Exposed as exposed:
        return f"{PUSHING}{exposed}"
    if others := sorted(filter(_OTHER_CI.fullmatch, files)):
        return (
            f"{PUSHING}may start the CI of {list_names(others[:1])}, whose secrets the node cannot see"
        )
    return ""


def _check_workflow(path: str, files: Mapping[str, str], push: Push) -> None:
    """Raises `_Exposed`."""
    workflow = _parse(path, files)
    if workflow is None:
        return
    for run in list_runs(workflow, push):
        jobs = list(_list_jobs(path, files, run.values, set()))
        if run.checks_out_change or any(_may_fetch_change(job, files) for _, _, job in jobs):
            for place, key, job in jobs:
                if risk := _find_risk(job, files):
                    raise _Exposed(
                        f"would start the job {list_names([key])} of {list_names([place])}, which {risk}"
                    )


def _parse(path: str, files: Mapping[str, str]) -> ParsedWorkflow | None:
    try:
        return ParsedWorkflow(files[path])
    except EmptyWorkflow:
        return None
    except Unsuitable:
        raise _Exposed(f"may start {list_names([path])}, which the node cannot read") from None


def _list_jobs(
    path: str, files: Mapping[str, str], values: Values, seen: set[str]
) -> Iterator[tuple[str, str, dict[str, Any]]]:
    """Yields the path, key and content of each job that may start, including the jobs of called workflows.

    The content includes the `permissions` and `env` that the job inherits from its workflow.
    """
    if path in seen or (workflow := _parse(path, files)) is None:
        return
    seen.add(path)
    inherited = {
        "permissions": workflow.data.get("permissions"),
        "workflow_env": workflow.data.get("env"),
    }
    for key in list_started_jobs(workflow, values):
        yield path, key, inherited | workflow.jobs[key]
        if called := _find_called(workflow.jobs[key], files):
            yield from _list_jobs(called, files, values, seen)


def _find_called(job: Mapping[str, Any], files: Mapping[str, str]) -> str:
    """Returns the path of the workflow that a job calls, if that is in this repository."""
    path = str(job.get("uses")).removeprefix("./")
    return path if path in files else ""


def _may_fetch_change(job: Mapping[str, Any], files: Mapping[str, str]) -> bool:
    """Whether a job that starts from trusted code may fetch the change, or an artifact of the change's run.

    Our generated workflows do neither. They name the branch only in an `if`, and download only their own artifacts.
    """
    if "uses" in job and not _find_called(job, files):
        return True
    steps = [as_map(step) | {"if": ""} for step in as_list(job.get("steps"))]
    return bool(_FETCHES_CHANGE.search(str({**job, "steps": steps, "if": "", "concurrency": ""})))


def _find_risk(job: Mapping[str, Any], files: Mapping[str, str]) -> str:
    if secret := _find_secret(job):
        return f"has {secret}"
    if permission := _find_write_permission(job["permissions"]):
        return f"has the permission {code_span(brief(permission))}"
    if "uses" in job:
        return "" if _find_called(job, files) else "calls a workflow in another repository"
    return "" if _has_standard_runner(job) else "may use a self-hosted runner"


def _find_secret(job: Mapping[str, Any]) -> str:
    """The `if` of a step does not matter, because the runner receives all secrets of its job."""
    for text in _list_texts(job):
        for expression in text.split("${{")[1:]:
            if found := _SECRET.search(expression.rpartition("}}")[0]):
                return f"the secret {list_names([found[1]])}" if found[1] else "secrets"
    return ""


def _list_texts(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    for each in as_list(value) or as_map(value).values():
        yield from _list_texts(each)


def _find_write_permission(permissions: object) -> str:
    """`security-events` does not count, because it only lets a code scanner upload its findings."""
    if permissions == "write-all":
        return "write-all"
    writable = (name for name, level in as_map(permissions).items() if level == "write")
    return next((f"{name}: write" for name in writable if name != "security-events"), "")


def _has_standard_runner(job: Mapping[str, Any]) -> bool:
    labels, rows = as_list(job.get("runs-on")) or [job.get("runs-on")], list_rows(job)
    if isinstance(as_map(as_map(job.get("strategy")).get("matrix")).get("include"), str):
        rows.append({"matrix": UNKNOWN})  # An expression adds rows.
    return all(_STANDARD_RUNNER.fullmatch(expand(label, row)) for label in labels for row in rows)
