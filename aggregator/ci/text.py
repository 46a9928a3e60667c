"""The text of an issue about CI. It begins with the reason. Only its status line is written again.

A hidden comment at the end of that line says which state the line shows. Without a fleet, a second one holds the whole
state, because there is no other place for it.
"""

import base64
import re
from typing import NamedTuple

import msgspec

from aggregator.ci.record import TESTS, failed_job_of
from aggregator.github import issue_marker
from aggregator.issues.content import Bundle
from aggregator.issues.render import ERROR_BYTES, LOG_BYTES, MUTE_CHARS, fence, short
from aggregator.issues.task import FilingSettings
from aggregator.issues.turns import with_line
from aggregator.records.record import ErrorRecord
from aggregator.redact import redact_strictly
from aggregator.state.ci import CiError
from aggregator.text import clock_time, code_span, join_with_and, plural, prose, word

NAMED_TESTS = 20
KEY_LINE_CHARS = 400
WITHOUT_FLEET = "ci-report"  # the name of the node in the claims of `aggregator ci report`

_STATE = r"<!-- ci-state ([\w=-]{1,8000}) -->"
_SHOWN = re.compile(
    rf"<!-- error-aggregator-ci workflow=(\w+) turn=(\d{{1,9}}) count=(\d{{1,9}}) -->(?:{_STATE})?"
)


class Shown(NamedTuple):
    """The state that an issue shows."""

    workflow: str = ""
    turn: int = 0
    failures: int = 0


def read_shown(body: str) -> Shown:
    found = _SHOWN.search(body)
    return Shown(found[1], int(found[2]), int(found[3])) if found else Shown()


def read_state(body: str) -> CiError | None:
    found = _SHOWN.search(body)
    try:
        return (
            msgspec.msgpack.decode(base64.urlsafe_b64decode(found[4] or ""), type=CiError)
            if found
            else None
        )
    except (ValueError, msgspec.DecodeError):
        return None


def body(
    bundle: Bundle, error: CiError, record: ErrorRecord | None, settings: FilingSettings, now: float
) -> str:
    mute = (
        ""
        if settings.node == WITHOUT_FLEET
        else f", or run `aggregator mute {bundle.group[:MUTE_CHARS]}`"
    )
    parts = [
        reason(record, settings) if record else fence(bundle.total.title, ERROR_BYTES),
        # A new issue is open. If its error is over already, that turn is still to be made.
        status_line(error, settings, now, error.turn if error.is_open else 0),
        details(record) if record else "",
        "---\nerror-aggregator created this issue, and closes it when the failed jobs are green.\n"
        f"To mute this error, close the issue as not planned{mute}. "
        + issue_marker(settings.marker_key, bundle.repository, bundle.group, bundle.generation),
    ]
    return "\n\n".join(filter(None, parts))


def reason(record: ErrorRecord, settings: FilingSettings) -> str:
    """The key line and the excerpt."""
    line, excerpt = f"**{_code(record.message, KEY_LINE_CHARS)}**", "\n".join(record.logs)
    return (
        f"{line}\n\n{fence(excerpt, LOG_BYTES, 0.5)}"
        if excerpt.strip() and settings.stack_trace
        else line
    )


def details(record: ErrorRecord) -> str:
    job = failed_job_of(record)
    if job is None:
        return ""
    facts = {"Workflow": job.workflow, "Step": job.step}
    if "\n" not in job.command and job.command not in job.step:
        facts["Command"] = job.command
    lines = [f"- {name}: {_code(text)}" for name, text in facts.items() if text]
    if job.tests:
        lines += ["- Failing tests:", *(f"  - {_code(test)}" for test in job.tests[:NAMED_TESTS])]
    if (more := len(job.tests) - NAMED_TESTS) > 0:
        lines.append(f"  - and {'at least ' if len(job.tests) == TESTS else ''}{more} more")
    return "\n".join([*lines, "", prose(redact_strictly(job.advice))]).strip()


def status_line(error: CiError, settings: FilingSettings, now: float, turn: int) -> str:
    hidden = f"<!-- error-aggregator-ci workflow={error.workflow} turn={turn} count={error.count} -->"
    if settings.node == WITHOUT_FLEET:
        hidden += f"<!-- ci-state {base64.urlsafe_b64encode(msgspec.msgpack.encode(error)).decode()} -->"
    if error.is_flaky:
        return f"**Flaky:** it failed in {_rate(error)}, last in {_last_failure(error)}. {hidden}"
    state = f"**Broken** on {code_span(error.branch)} since {clock_time(error.since, now)} UTC."
    if not error.is_open and not error.green_run:
        state = "**Ended:** its workflow file was deleted or renamed."
    elif not error.is_open:
        state = f"**Fixed:** {_run(error, error.green_run, 'a later run')} is green."
    often = f"{plural(error.count, 'time')}, last " if error.count > 1 else ""
    return f"{state} It failed {often}in {_last_failure(error)}. {_commits(error)} {hidden}"


def with_status(body: str, line: str) -> str:
    return with_line(body, _SHOWN, line)


def why_reopened(error: CiError) -> str:
    if not error.is_flaky:
        return f"This failure is back in {_last_failure(error)}. {_commits(error)}"
    return (
        f"This flaky failure occurred three times within a week, last in {_last_failure(error)}. "
        f"It failed in {_rate(error)}. The issue closes after seven quiet days."
    )


def why_closed(error: CiError, settings: FilingSettings) -> str:
    green = _run(error, error.green_run, "a later run")
    if not error.is_flaky and not error.green_run:
        return "The workflow file was deleted or renamed. If it fails under another name, it gets a new issue."
    if not error.is_flaky:
        return f"Every job that had this failure is green in {green}."
    again = (
        ""
        if settings.node == WITHOUT_FLEET
        else " The issue reopens if it fails three times within a week."
    )
    if not error.green_run:
        return f"This flaky failure has not occurred for seven days.{again}"
    return f"This failure is flaky: the same commit is green in {green}. It failed in {_rate(error)}.{again}"


def _rate(error: CiError) -> str:
    return f"{error.rate[0]} of {plural(error.rate[1], 'run')}"


def _run(error: CiError, run: int, words: str) -> str:
    return f"[{words}]({error.site}/actions/runs/{run})"


def _last_failure(error: CiError) -> str:
    number = error.occurrences[-1].position.number if error.occurrences else error.run
    jobs = [
        f"[{word(name)}]({error.site}/actions/runs/{error.run}/job/{job})" for job, name in error.jobs
    ]
    jobs += [f"{error.more_jobs} more"] if error.more_jobs else []
    named = f", {'jobs' if len(jobs) > 1 else 'job'} {join_with_and(jobs)}" if jobs else ""
    return _run(error, error.run, f"run {number}") + named


def _commits(error: CiError) -> str:
    green, red = error.commits
    first = f"The first red commit is [`{red[:7]}`]({error.site}/commit/{red})"
    if green == red:
        return f"{first}, which was green before."
    return (
        f"{first} ([commits since the last green run]({error.site}/compare/{green}...{red}))."
        if green
        else f"{first}."
    )


def _code(text: str, size: int = 200) -> str:
    return code_span(short(redact_strictly(text), size))
