"""Fixers that change the workflow file of a failed CI job. Only a run on GitHub proves their fixes."""

import re
from collections.abc import Callable, Mapping
from fnmatch import fnmatch
from typing import Any, NamedTuple

from aggregator.ci.logs.facts import JobFacts
from aggregator.ci.workflows import Unsuitable, as_map, is_workflow
from aggregator.pulls.files.workflow_file import WorkflowFile
from aggregator.pulls.fix import Checkout, Fix
from aggregator.pulls.fixers.ci.runner_needs import choose_installation, find_permission

CLOSE = 0.8  # of its limit; a job that is usually faster has hung, and more time would not help
MOST_MINUTES = 360  # on GitHub's runners

_ABSENT = re.compile(r"(?i)no such file|does not exist|(?:file|directory) not found")


class _Job(NamedTuple):
    facts: JobFacts
    output: str
    checkout: Checkout
    file: WorkflowFile
    key: str

    @property
    def data(self) -> dict[str, Any]:
        return self.file.jobs[self.key]

    @property
    def is_optional(self) -> bool:
        name = self.facts.workflow.rpartition("/")[2]
        names = (self.key, f"{name}:{self.key}", str(self.data.get("name", self.key)))
        return any(fnmatch(each, listed) for listed in self.checkout.optional_jobs for each in names)

    def find_step(self) -> tuple[int, dict[str, Any]]:
        index = self.file.find_step(self.key, self.facts.step, self.facts.command)
        return index, as_map(self.data["steps"][index])


class _Edit(NamedTuple):
    title: str
    reason: str
    text: str


def _raise_timeout(job: _Job) -> _Edit | None:
    limit = str(job.data.get("timeout-minutes"))
    if job.facts.kind != "timeout" or not limit.isdecimal():
        return None
    old, longest = int(limit), max(job.facts.earlier_seconds, default=0) / 60
    new = min(-(-3 * old // 2), MOST_MINUTES)
    # A job that ended well before this limit met another one.
    if longest < CLOSE * old or job.facts.seconds < 0.95 * 60 * old or new <= old:
        return None
    return _Edit(
        f"Raise the time limit of {job.key} from {old} to {new} minutes",
        f"The job `{job.key}` ran out of time. A recent green run already took {longest:.0f} of its {old} minutes.",
        job.file.put(("jobs", job.key), "timeout-minutes", str(new)),
    )


def _install_missing(job: _Job) -> _Edit | None:
    index, failed = job.find_step()
    step = choose_installation(job.facts, job.data, index, job.checkout.files)
    if step is None:
        return None
    if "if" in failed:
        step = {
            "name": step["name"],
            "if": _join_conditions(failed["if"], step.get("if")),
            "run": step["run"],
        }
    return _Edit(
        f"{step['name']} in the job {job.key}",
        f"The job `{job.key}` needs `{step['name'].removeprefix('Install ')}`, but no earlier step installs it.",
        job.file.insert_step(job.key, index, step),
    )


def _add_permission(job: _Job) -> _Edit | None:
    needed = find_permission(job.facts, job.output)
    if needed is None or re.search(r"app-token|app[-_]id", str(job.data)):  # the token of an App
        return None
    scope, level = needed
    granted = job.data.get("permissions", job.file.data.get("permissions"))
    if granted is None and scope != "id-token":
        # So the repository gives read-only tokens. A list of permissions replaces those rights.
        uses_packages = re.search(r"ghcr|pkg\.github|NODE_AUTH_TOKEN", str(job.file.data))
        granted = {"contents": "read"} | ({"packages": "read"} if uses_packages else {})
    rights = as_map(granted)
    if granted != rights or rights.get(scope) in (level, "write"):
        return None
    if "permissions" in job.data:
        text = job.file.put(("jobs", job.key, "permissions"), scope, level)
    elif "permissions" in job.file.data and len(job.file.jobs) == 1:
        text = job.file.put(("permissions",), scope, level)
    else:
        text = job.file.put(("jobs", job.key), "permissions", rights | {scope: level})
    return _Edit(
        f"Give the job {job.key} the permission {scope}: {level}",
        f"GitHub refused a request of the job `{job.key}`, which needs `{scope}: {level}`. No other job gains it.",
        text,
    )


def _guard_step(job: _Job) -> _Edit | None:
    message = job.facts.message
    if not job.is_optional or not _ABSENT.search(message):
        return None
    index, step = job.find_step()
    words = {word.strip("'\"").removeprefix("./") for word in str(step.get("run", "")).split()}
    paths = [
        word
        for word in words
        if re.fullmatch(r"(?!.*\.\.)[\w.][\w./-]*\.[A-Za-z]\w*", word)
        and re.search(rf"(?<![\w.-]){re.escape(word)}(?![\w/])", message)
        and word not in job.checkout.files
    ]
    places = f"{step} {job.data.get('defaults')} {job.file.data.get('defaults')}"
    if len(paths) != 1 or words & {"cd", "pushd", ">", ">>"} or "working-directory" in places:
        return None
    condition = _join_conditions(step.get("if"), f"hashFiles('{paths[0]}') != ''")
    return _Edit(
        f"Skip a step of {job.key} while {paths[0]} is missing",
        f"A step of the optional job `{job.key}` fails, because `{paths[0]}` does not exist.",
        job.file.put(("jobs", job.key, "steps", index), "if", condition),
    )


def _allow_failure(job: _Job) -> _Edit | None:
    needs = " ".join(str(each.get("needs", "")) for each in job.file.jobs.values())
    is_needed = job.key in re.findall(r"[\w-]+", needs)  # those jobs would start after the failure
    if (
        not job.is_optional
        or job.facts.kind != "failure"
        or "continue-on-error" in job.data
        or is_needed
    ):
        return None
    return _Edit(
        f"Let the optional job {job.key} fail",
        f"The job `{job.key}` is listed as optional, so it should not fail the workflow. Its own failure remains.",
        job.file.put(("jobs", job.key), "continue-on-error", "true"),
    )


def _join_conditions(*conditions: object) -> str:
    parts = [
        " ".join(str(each).strip().removeprefix("${{").removesuffix("}}").split())
        for each in conditions
        if each
    ]
    text = " && ".join(f"({part})" if "||" in part and len(parts) > 1 else part for part in parts)
    return text if text[:1].isalpha() else f"${{{{ {text} }}}}"


WORKFLOW_FIXERS: Mapping[str, Callable[[_Job], _Edit | None]] = {
    "workflow-timeout": _raise_timeout,
    "workflow-install": _install_missing,
    "workflow-permission": _add_permission,
    "workflow-guard": _guard_step,
    "workflow-optional": _allow_failure,
}


def repair_workflow(facts: JobFacts, output: str, checkout: Checkout) -> Fix | None:
    """The fix of the first of these fixers that is certain."""
    if not is_workflow(facts.workflow):
        return None
    try:
        file = WorkflowFile(checkout.files.get(facts.workflow, ""))
        job = _Job(facts, output, checkout, file, file.find_job(facts.job))
    except Unsuitable:
        return None
    for name, fixer in WORKFLOW_FIXERS.items():
        try:
            edit = fixer(job)
        except Unsuitable:
            continue
        if edit:
            change = checkout.change(facts.workflow, edit.text)
            return Fix(fixer=name, title=edit.title, reason=edit.reason, changes=(change,), check=())
    return None
