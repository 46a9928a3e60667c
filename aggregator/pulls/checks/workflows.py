"""Choose the job of a project's workflows that runs its tests on Linux."""

import re
from collections.abc import Iterator, Mapping
from itertools import islice
from typing import Any, NamedTuple

from aggregator.ci.logs.facts import JobFacts
from aggregator.ci.workflows import ParsedWorkflow, Unsuitable, as_list, as_map, is_workflow
from aggregator.pulls.checks.commands import SHIPPING, is_vague
from aggregator.pulls.checks.expressions import Values, expand, list_rows, may_run
from aggregator.pulls.checks.job import JobRun
from aggregator.pulls.checks.tools import NODE, PYTHON

_WORKFLOWS, _JOBS, _ROWS = 30, 30, 12  # that are read: of a repository, a workflow and a job
_OTHER_SYSTEM = re.compile(r"(?i)windows|macos")
_UNUSUAL = re.compile(
    r"(?i)e2e|end.to.end|integration|browser|playwright|cypress|bench|nightly|downstream|smoke|fuzz|gpu|wheel"
    r"|pypy|graal|-dev\b|3\.\d+t\b|\bdocs?\b|lint"
)
# A job with such a name runs a special suite, to which a fix rarely adds its test.
_SPECIAL_SUITE = re.compile(
    rf"{_UNUSUAL.pattern}|regression|visual|acceptance|selenium|puppeteer|conformance|performance|stress"
)
_MAIN_SUITE = re.compile(r"(?i)(?:run[-_ ])?(?:tests?|unit(?:[-_ ]?tests?)?)")
_SERVERS = "redis|valkey|postgres|mysql|mariadb|mongo|rabbitmq|memcached|elasticsearch"
_SERVICE_ACTION = re.compile(f"(?i){_SERVERS}|compose-action")
_SERVICE_COMMAND = re.compile(
    rf"\bdocker[ -]compose\b.{{0,200}} up\b|\b(?:docker run|systemctl start|sudo service) .{{0,200}}(?:{_SERVERS})"
)


class Wanted(NamedTuple):
    """What is known about the error and the machine."""

    path: str = ""  # of the project's file that raised the error
    job: JobFacts | None = None
    python: str = ""  # a version that the machine certainly has


class Candidate(NamedTuple):
    run: JobRun
    job: tuple[str, str]  # the path of the workflow, and the key
    has_failed: bool
    drawbacks: tuple[bool, ...]  # the gravest first
    has_services: bool = False  # the job starts a server for its tests, such as a database
    is_doubtful: bool = False  # it may run no test at all, like `make check` in a job called `lint`


def rank_runs(files: Mapping[str, str], wanted: Wanted) -> list[Candidate]:
    """The runs that have tests, the best first."""
    failed = wanted.job.workflow if wanted.job else ""
    paths = sorted(
        filter(is_workflow, files),
        key=lambda path: (path != failed, not re.search(r"test|\bci\b", path), path),
    )
    found = list[Candidate]()
    for path in paths[:_WORKFLOWS]:
        try:
            found += _read_workflow(path, files, wanted)
        except Unsuitable:
            continue
    return sorted(found, key=lambda each: (not each.has_failed, each.drawbacks))


def find_job_with_services(files: Mapping[str, str]) -> tuple[str, str] | None:
    """The path and the key of the first one. Its tests may hide in a script, so its steps do not matter."""
    paths = sorted(filter(is_workflow, files))
    for path in paths[:_WORKFLOWS]:
        try:
            jobs = ParsedWorkflow(files[path]).jobs
        except Unsuitable:
            continue
        for key, job in jobs.items():
            if _has_services(job):
                return path, key
    return None


def _has_services(job: Mapping[str, Any]) -> bool:
    """A check leaves out the steps that start a server, so they count like `services:`."""
    return bool(job.get("services")) or any(
        _SERVICE_ACTION.search(str(step.get("uses"))) or _SERVICE_COMMAND.search(str(step.get("run")))
        for step in map(as_map, as_list(job.get("steps")))
    )


def _read_workflow(path: str, files: Mapping[str, str], wanted: Wanted) -> Iterator[Candidate]:
    workflow = ParsedWorkflow(files[path])
    failed_job, failed_step = _find_failure(workflow, path, wanted.job)
    is_regular = bool(re.search("push|pull_request|workflow_call", str(workflow.data.get("on"))))
    for key, job in islice(workflow.jobs.items(), _JOBS):
        shown = wanted.job.job if wanted.job and key == failed_job else ""
        name = f"{path} {key} {job.get('name', '')}"
        is_shipping = bool(SHIPPING.search(name)) or "environment" in job
        rows = _choose_rows(job, shown, wanted.python)
        runs = [
            JobRun(
                workflow, key, row, files, failed_step if shown and not index and not is_shipping else -1
            )
            for index, row in enumerate(rows)
        ]
        usual = [
            run
            for row, run in zip(rows, runs, strict=True)
            if not _UNUSUAL.search(" ".join(row.values()))
        ]
        for index, run in enumerate(runs):
            has_failed = bool(shown) and index == 0
            for other in usual:
                run.add_tests_of(other)
            tests = [line for line in run.lines if line.is_test]
            if tests and (has_failed or _fits_language(run, wanted.path)):
                are_vague = all(is_vague(line.command) for line in tests)
                is_doubtful = are_vague and not has_failed and bool(_UNUSUAL.search(name))
                drawbacks = (
                    not any(wanted.path.startswith(line.folder) for line in tests),
                    are_vague,
                    bool(_SPECIAL_SUITE.search(name)) or is_shipping or not is_regular,
                    "container" in job,
                    not any(line.folder and wanted.path.startswith(line.folder) for line in tests),
                    all(_SPECIAL_SUITE.search(line.command.partition(" -")[0]) for line in tests),
                    not any(_MAIN_SUITE.fullmatch(str(each)) for each in (key, job.get("name"))),
                    "test" not in name.removeprefix(path).lower(),
                )
                yield Candidate(run, (path, key), has_failed, drawbacks, _has_services(job), is_doubtful)


def _find_failure(workflow: ParsedWorkflow, path: str, facts: JobFacts | None) -> tuple[str, int]:
    """The key of the job and the index of the step, as far as they are in this file."""
    key = ""
    if facts is None or facts.workflow != path:
        return key, -1
    try:
        key = workflow.find_job(facts.job)
        return key, workflow.find_step(key, facts.step, facts.command)
    except Unsuitable:
        return key, -1


def _choose_rows(job: Mapping[str, Any], shown: str, python: str) -> list[Values]:
    """`shown`: the name of the run that failed."""

    def rank(row: Values) -> tuple[int, ...]:
        text = " ".join(row.values())
        return (
            -sum(
                bool(re.search(rf"(?<![\w.]){re.escape(each)}(?![\w.])", shown))
                for each in row.values()
                if shown
            ),
            bool(_UNUSUAL.search(text)),
            python not in row.values(),
            -max(map(int, re.findall(r"\b3\.(\d\d?)\b", text)), default=0),
        )

    rows: list[Values] = [
        row
        for row in list_rows(job)
        if not _OTHER_SYSTEM.search(expand(job.get("runs-on"), row)) and may_run(job, row)
    ]
    return sorted(rows, key=rank)[:_ROWS]


def _fits_language(run: JobRun, path: str) -> bool:
    """The tests of a web page say nothing about its server."""
    text = "\n".join(run.list_texts())
    if not re.search(r"\.(?:py|[cm]?[jt]sx?)$", path):
        return True
    own, other = (PYTHON, NODE) if path.endswith(".py") else (NODE, PYTHON)
    return bool(own.search(text)) or not other.search(text)
