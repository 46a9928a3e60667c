"""Translates a failed CI job for the fixers and coding agents, which know the errors of programs."""

import re
from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from aggregator.ci.logs.facts import JobFacts, read_facts
from aggregator.ci.logs.pytest_traces import PytestTraces
from aggregator.ci.logs.record import key_line_of
from aggregator.ci.workflows import ParsedWorkflow, Unsuitable, is_workflow
from aggregator.output.categories import CATEGORIES, is_plain_key_error, match_rule
from aggregator.pulls.causes.classify import Cause
from aggregator.pulls.proposing.restraint import why_manual
from aggregator.records.record import ErrorRecord, parse_traceback

FIX_IS_OFF = "its entry in the file of ci.patterns has `fix = false`"

_WORKSPACE = re.compile(r"^(?:(?:file://)?(?:[/~].*?)?/_{0,2}w(?:ork)?/([^/]+)/\1/|\./)")
_PLACE = re.compile(
    r'File "([^"]+)", line (\d+)|(?<!\S)(\S*(?:Dockerfile[\w.-]*|\.[a-z]{1,5}))(?::\[?|\()(\d+)'
)
_JEST = re.compile(r"(Cannot find module '[^']+') from '([^']+)'")


def find_program_errors(record: ErrorRecord, facts: JobFacts) -> Iterator[ErrorRecord]:
    """The records that the program in the failed step might have sent itself."""
    output = "\n".join(record.logs)
    if facts.kind == "invalid":  # GitHub does not say why; the fixer for tabs looks at the file itself
        yield ErrorRecord(message=f'found character that cannot start any token in "{facts.workflow}"')
    for text in (output, *(facts.stack_traces or _read_excerpt(record))):
        if trace := parse_traceback(text):
            message, *messages = trace.messages
            yield ErrorRecord(message=message, messages=messages, exceptions=trace.exceptions)
    if found := _JEST.search(output):
        yield ErrorRecord(message=f"{found[1]}\nRequire stack:\n- {found[2]}")
    yield ErrorRecord(message=key_line_of(record), logs=record.logs)


def _read_excerpt(record: ErrorRecord) -> tuple[str, ...]:
    """A record has no stack traces if an older node made it, or if its key line is not an exception."""
    traces = PytestTraces()
    for line in record.logs:
        traces.add(line.strip())
    return traces.find()


def locate_job(record: ErrorRecord, files: Mapping[str, str]) -> ErrorRecord:
    """A log alone names neither its workflow nor its job. Add them if only one job has the failed step."""
    facts = read_facts(record)
    found = list(_find_jobs(facts, files)) if facts else []
    if len(found) != 1:
        return record
    return replace(record, context={"ci": record.context["ci"] | found[0]})


def _find_jobs(facts: JobFacts, files: Mapping[str, str]) -> Iterator[dict[str, str]]:
    for path in filter(is_workflow, files):
        try:
            workflow = ParsedWorkflow(files[path])
        except Unsuitable:
            continue
        for key, job in workflow.jobs.items():
            try:
                workflow.find_step(key, facts.step, facts.command)
            except Unsuitable:
                continue
            yield {"workflow": path, "job": str(job.get("name", key))}


def describe_job(record: ErrorRecord, facts: JobFacts) -> dict[str, str]:
    """The job for a coding agent, with the file and the line that its output names."""
    about = {"workflow": facts.workflow, "job": facts.job, "step": facts.step, "command": facts.command}
    key_line = key_line_of(record)
    at = next((index for index, line in enumerate(record.logs) if key_line in line), 0)
    nearby = [
        key_line,
        *reversed(record.logs[max(0, at - 5) : at]),
        *facts.key_lines,
        *record.logs[at:],
    ]
    if facts.category == "docker_build":
        nearby = [line for line in (*nearby, *record.logs) if "Dockerfile" in line]
    if place := next(filter(None, map(_PLACE.search, nearby)), None):
        about |= {"file": _WORKSPACE.sub("", place[1] or place[3]), "line": place[2] or place[4]}
    return about


def why_no_fix(facts: JobFacts, default_branch: str) -> str:
    """Empty: fixers may try."""
    if not facts.fix:
        return FIX_IS_OFF
    if facts.branch not in ("", default_branch):
        return "only the default branch gets a fix without `/fix`"
    return ""


def why_no_agent(facts: JobFacts, log: str = "") -> str:
    """Empty: a coding agent may try."""
    if facts.kind in ("timeout", "no-log") or facts.category in ("no_output", "killed"):
        return "the log of the job names no cause"
    category = facts.category
    if category == "environment_variable" and is_plain_key_error(log):
        return ""
    if category == "docker_build":  # the line below the summary may show that a download failed
        category = match_rule("".join(facts.key_lines[1:2]))
    return why_manual(Cause(category, 1)) if category in CATEGORIES else ""
