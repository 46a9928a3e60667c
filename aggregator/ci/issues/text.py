"""The text of an issue about CI. It begins with the reason, and `with_failure` and `with_status` keep it up to date.

A hidden comment at the end of the status line says which state that line shows. Without a fleet, a second one holds the
whole state, because there is no other place for it. A third one holds a hash of the title that we wrote.
"""

import base64
import re
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from aggregator.base.text import code_span, dated_time, join_with_and, plural, prose, restore, word
from aggregator.ci.issues import outage_text as ci_outage_text
from aggregator.ci.issues.body import ADVICE_END, read_key_line, replace_parts
from aggregator.ci.logs.advice import split_advice
from aggregator.ci.logs.record import TESTS, bare_test, failed_job_of, key_line_of
from aggregator.ci.runs import JOB_CHARS, TAGS, short_hash
from aggregator.ci.states.flaky import IN_A_ROW, NAMED_RUNNERS
from aggregator.github.calls import Issue
from aggregator.issues.bundles import Bundle
from aggregator.issues.task import FilingSettings
from aggregator.issues.text import heading
from aggregator.issues.text.footer import finish_body
from aggregator.issues.text.heading import short
from aggregator.issues.text.issue_status import BODY_CHARS, with_line
from aggregator.issues.text.render import ERROR_BYTES, LOG_BYTES, fence
from aggregator.records.record import ErrorRecord
from aggregator.redact import redact_strictly
from aggregator.signature import sign
from aggregator.state.ci import CiError

NAMED_TESTS = 20
KEY_LINE_CHARS = 400
WITHOUT_FLEET = "ci-report"  # the name of the node in the claims of `aggregator ci report`

_TITLE = re.compile(r"<!-- ci-title (\w{8}) -->")
_OWN_ENDING = re.compile(r" \(s1-[0-9a-f]{1,32}\)\Z")  # see `compose.tell_apart`
_FLAKY = "**Flaky:**"
_RETURNS = "This issue opens at each failure and closes after seven quiet days, without comments."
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
    except ValueError, msgspec.DecodeError:
        return None


def body(
    bundle: Bundle, error: CiError, record: ErrorRecord | None, settings: FilingSettings, now: float
) -> str:
    opening = [
        reason(record, settings) if record else fence(bundle.total.title, ERROR_BYTES),
        # A new issue is open. If its error is over already, that turn is still to be made.
        status_line(error, settings, now, error.turn if error.is_open else 0)
        + _mark_title(heading.title(bundle, record, settings)),
    ]
    facts = [details(record, settings.stack_trace) if record else ""]
    promise, has_node = "and closes it when the failure is over.", settings.node != WITHOUT_FLEET
    return finish_body(bundle, settings, opening, facts, promise, has_node=has_node)


def with_failure(body: str, record: ErrorRecord, settings: FilingSettings) -> str:
    """`body` with the key line, excerpt and details of `record`. The lines that people added stay."""
    new = replace_parts(body, reason(record, settings), details(record, settings.stack_trace))
    return new if len(new) <= BODY_CHARS else body


def title_of(bundle: Bundle, record: ErrorRecord, settings: FilingSettings) -> str:
    """The title for this very failure. That of the counts is about the first one."""
    return heading.title(_with_error_title(bundle, record), record, settings)


def has_own_title(issue: Issue, bundle: Bundle, record: ErrorRecord, settings: FilingSettings) -> bool:
    """Whether nobody has changed the title that we wrote. `record`: any failure of the error."""
    if found := _TITLE.search(issue.body):
        return found[0] == _mark_title(issue.title)
    # Earlier releases left no hash. They masked the key line, like the message of any other error.
    lines = restore(read_key_line(issue.body)), key_line_of(record)
    kinds = {record.type}
    if job := failed_job_of(record):  # another key line may have had another subject
        tests = [bare_test(each).rpartition("::")[2] for each in job.tests]
        kinds.update(f"{each} failed" for each in (job.name, job.step, *tests) if each in issue.title)
    masked = [ErrorRecord(type=kind, message=line) for kind in kinds for line in lines]
    ours = [bundle, *(_with_error_title(bundle, each) for each in masked)]
    titles = {heading.format_title(each.total.title, each, None, settings) for each in ours}
    return _OWN_ENDING.sub("", issue.title) in titles


def with_title(body: str, title: str) -> str:
    """`body` for an edit that also sets `title`, so that `has_own_title` knows it later."""
    mark = _mark_title(title)
    new = _TITLE.sub(mark, body) if _TITLE.search(body) else f"{body}\n\n{mark}"
    return new if len(new) <= BODY_CHARS else body


def _mark_title(title: str) -> str:
    return f"<!-- ci-title {short_hash(_OWN_ENDING.sub('', title), 8)} -->"


def _with_error_title(bundle: Bundle, record: ErrorRecord) -> Bundle:
    return replace(bundle, total=replace(bundle.total, title=sign(record).title))


def reason(record: ErrorRecord, settings: FilingSettings) -> str:
    """The key line and the excerpt."""
    line, excerpt = f"**{_code(key_line_of(record), KEY_LINE_CHARS)}**", "\n".join(record.logs)
    return (
        f"{line}\n\n{fence(excerpt, LOG_BYTES, 0.5)}"
        if excerpt.strip() and settings.stack_trace
        else line
    )


def details(record: ErrorRecord, with_script: bool = True) -> str:
    job = failed_job_of(record)
    if job is None:
        return ""
    advice, command = split_advice(job.advice)
    facts = {"Workflow": job.workflow, "Manual run": job.title, "Step": job.step}
    if not command and "\n" not in job.command and job.command not in job.step:
        facts["Command"] = job.command
    lines = [f"- {name}: {_code(text)}" for name, text in facts.items() if text]
    if job.tests:
        lines += ["- Failing tests:", *(f"  - {_code(test)}" for test in job.tests[:NAMED_TESTS])]
    if (more := len(job.tests) - NAMED_TESTS) > 0:
        lines.append(f"  - and {'at least ' if len(job.tests) == TESTS else ''}{more} more")
    if advice:
        lines += ["", prose(redact_strictly(advice)) + ADVICE_END]
    if command:
        first, _, rest = command.partition("\n")
        lines += ["", fence(command if with_script or not rest else f"{first}\n…", ERROR_BYTES)]
    return "\n".join(lines)


def shows_other_test(body: str, record: ErrorRecord) -> bool:
    """Whether the test that the issue begins with is missing from this failure."""
    job, listed = failed_job_of(record), body.partition("- Failing tests:")[2].strip().splitlines()
    if not (job and listed and 0 < len(job.tests) < TESTS):
        return False
    return all(listed[0] != f"- {_code(test)}" for test in job.tests)


def status_line(error: CiError, settings: FilingSettings, now: float, turn: int) -> str:
    hidden = f"<!-- error-aggregator-ci workflow={error.workflow} turn={turn} count={error.count} -->"
    if settings.node == WITHOUT_FLEET:
        hidden += f"<!-- ci-state {base64.urlsafe_b64encode(msgspec.msgpack.encode(error)).decode()} -->"
    ending = f"{_name_runners(error)} {hidden}"
    if error.outage:
        return f"{ci_outage_text.status(error, error.outage, now)}{ending}"
    if error.is_flaky:
        state = f"{_FLAKY} it failed in {_rate(error)}, last in {_last_failure(error)}."
        if error.flaky_by == "returns":
            state += (
                f" It counts as flaky, because it failed three separate times within 30 days. {_RETURNS}"
            )
        return f"{state}{ending}"
    place, since = code_span(error.branch), dated_time(error.since)
    state = f"**Broken** on {place} since {since} UTC."
    if _is_on_tag(error):
        state = f"**Broken** since {since} UTC, last for the tag {place}."
    if not error.is_open and not error.green_run:
        state = "**Ended:** its workflow file was deleted or renamed."
    elif not error.is_open:
        state = f"**Fixed:** {_passed(error)}."
    if error.flaky_by:
        state += " It is also known to be flaky."
    often = f"{plural(error.count, 'time')}, last " if error.count > 1 else ""
    return f"{state} It failed {often}in {_last_failure(error)}. {_changes(error)}{ending}"


def _name_runners(error: CiError) -> str:
    if not error.runners:
        return ""
    names = [code_span(each) for each in error.runners[:NAMED_RUNNERS]]
    if len(error.runners) > NAMED_RUNNERS:
        names.append("others")
    return (
        f" It occurred on the self-hosted {'runners' if names[1:] else 'runner'} {join_with_and(names)}."
    )


def shows_flaky(body: str) -> bool:
    """Whether the status line calls the failure flaky."""
    found = _SHOWN.search(body)
    return found is not None and _FLAKY in body[: found.start()].rpartition("\n")[2]


def with_status(body: str, line: str) -> str:
    return with_line(body, _SHOWN, line)


def why_broken(error: CiError) -> str:
    """A flaky failure turned out to be broken."""
    why = (
        "on ten commits in a row" if len(error.streak) >= IN_A_ROW else "on two commits for a new reason"
    )
    return (
        f"This flaky failure now counts as broken: it occurred {why}, last in {_last_failure(error)}. "
        f"{_changes(error)} The issue closes when the step passes."
    )


def why_reopened(error: CiError) -> str:
    if error.outage:
        return ci_outage_text.why_reopened(error, error.outage)
    if not error.is_flaky:
        return f"This failure is back in {_last_failure(error)}. {_changes(error)}"
    if error.flaky_by == "returns":
        return f"This flaky failure is back in {_last_failure(error)}. {_RETURNS}"
    return (
        f"This flaky failure occurred three times within a week, last in {_last_failure(error)}. "
        f"It failed in {_rate(error)}. The issue closes after seven quiet days."
    )


def why_closed(error: CiError, settings: FilingSettings) -> str:
    if error.outage:
        return ci_outage_text.why_closed(error)
    green = _run(error, error.green_run, "a later run")
    if not error.is_flaky and not error.green_run:
        return "The workflow file was deleted or renamed. If it fails under another name, it gets a new issue."
    if not error.is_flaky:
        known = " It is still known to be flaky." if error.flaky_by else ""
        return f"This failure is over: {_passed(error)}.{known}"
    if error.flaky_by == "returns" and not error.green_run:
        return "This flaky failure has not occurred for seven days. The issue reopens if it fails again."
    again = (
        ""
        if settings.node == WITHOUT_FLEET
        else " The issue reopens if it fails three times within a week."
    )
    if not error.green_run:
        return f"This flaky failure has not occurred for seven days.{again}"
    return f"This failure is flaky: the same commit is green in {green}. It failed in {_rate(error)}.{again}"


def _passed(error: CiError) -> str:
    """Other steps of that run may have failed."""
    run = _run(error, error.green_run, "a later run")
    return f"the failed step passed in {run}, or was removed" if error.jobs else f"{run} is green"


def _is_on_tag(error: CiError) -> bool:
    key = max(error.red, key=lambda each: error.red[each].started, default="")
    return key.startswith(TAGS) and len(key) > JOB_CHARS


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


def _changes(error: CiError) -> str:
    packages = f" {word(error.since_green.describe_packages())}" if error.packages else ""
    return _commits(error) + packages


def _commits(error: CiError) -> str:
    green, red = error.commits
    link = f"[`{red[:7]}`]({error.site}/commit/{red})"
    if green == red:
        return f"The last green run and the first red run had the same commit, {link}."
    first = f"The first red commit is {link}"
    return (
        f"{first} ([commits since the last green run]({error.site}/compare/{green}...{red}))."
        if green
        else f"{first}."
    )


def _code(text: str, size: int = 200) -> str:
    return code_span(short(redact_strictly(text), size))
