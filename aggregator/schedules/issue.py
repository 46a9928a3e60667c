"""The issue of a job: open while the job is late.

A hidden comment holds the turn that the issue shows, and each turn is carried out once. So an issue that a person
closed or reopened stays so until the job's next miss or return.
"""

import re
from datetime import UTC, datetime
from typing import NamedTuple

from aggregator.github import EditIssue, Issue, Steps, ask, issue_marker
from aggregator.issues.content import Bundle
from aggregator.issues.listing import Work
from aggregator.issues.render import MUTE_CHARS
from aggregator.issues.task import FilingSettings
from aggregator.issues.turns import close_issue, reopen_issue, with_line
from aggregator.reason import Reason
from aggregator.records.record import ErrorRecord
from aggregator.redact import redact_public
from aggregator.schedules.plans import describe_plan
from aggregator.state.jobs import ScheduledJob
from aggregator.text import code_span

_SHOWN = re.compile(r"<!-- error-aggregator-job turn=(\d{1,15}) -->")


class JobIssue(NamedTuple):
    job: ScheduledJob

    @property
    def is_over(self) -> bool:
        return not self.job.is_late

    def write_body(
        self, bundle: Bundle, record: ErrorRecord | None, settings: FilingSettings, now: float
    ) -> str:
        del record, now  # the job's entry has all facts
        job, name = self.job, bundle.group[:MUTE_CHARS]
        facts = {"Job": job.name, "Service": job.service, "Environment": job.environment}
        parts = [
            # A new issue is open. If the job is back already, that turn is still to be made.
            _status_line(job, job.turn if job.is_late else 1),
            "\n".join(f"- {label}: {_code(text)}" for label, text in facts.items() if text),
            "Check that its machine and the node there are running, that cron or its timer still starts it, "
            "and that no run hangs.",
            "---\nerror-aggregator created this issue, and closes it when the next run ends.\n"
            f"If the job no longer exists, run `aggregator jobs remove {name}`. "
            f"To mute this error, close the issue as not planned, or run `aggregator mute {name}`. "
            + issue_marker(settings.marker_key, bundle.repository, bundle.group, bundle.generation),
        ]
        return "\n\n".join(parts)

    def why_current(self, issue: Issue) -> Reason | None:
        shown = _SHOWN.search(issue.body)
        return self._why(issue.open) if shown and int(shown[1]) == self.job.turn else None

    def follow(self, work: Work, issue: Issue) -> Steps[Reason]:
        if reason := self.why_current(issue):
            return reason
        job = self.job
        body = with_line(issue.body, _SHOWN, _status_line(job, job.turn))
        event = f"job-{issue.number}-{job.turn}"
        if job.is_late == issue.open:
            yield from ask(EditIssue(issue.repository, issue.number, body=body))
            return Reason.UPDATED if issue.open else self._why(is_open=False)
        if job.is_late:
            yield from reopen_issue(work, issue, body, event, _describe_state(job))
            return Reason.REOPENED
        yield from close_issue(work, issue, body, event, _describe_state(job))
        return self._why(is_open=False)

    def _why(self, is_open: bool) -> Reason:
        if is_open:
            return Reason.UP_TO_DATE
        return Reason.CLOSED_QUIET if self.job.is_late else Reason.JOB_ENDED


def _status_line(job: ScheduledJob, turn: int) -> str:
    return f"{_describe_state(job)} <!-- error-aggregator-job turn={turn} -->"


def _describe_state(job: ScheduledJob) -> str:
    name, miss, last = _code(job.name), job.miss, _describe_run(job)
    if job.is_late:
        return (
            f"**Late:** {name} was expected at {_time(miss.expected)}, and no run had ended by "
            f"{_time(miss.deadline)}. Its schedule is {_code(describe_plan(job.plan))}. {last}"
        )
    missed = f" It had missed the run of {_time(miss.expected)}." if miss.expected else ""
    if job.is_watched:
        return f"**Back:** {name} runs again. {last}{missed}"
    return f"**Removed:** {name} is no longer watched. {last}{missed}"


def _describe_run(job: ScheduledJob) -> str:
    run = job.run
    if not run.ended:
        return f"A run started at {_time(job.started)}, but none has ended."
    where = f" on {_code(run.machine)}" if run.machine else ""
    return (
        f"Its last run {'succeeded' if run.result == 'ok' else 'failed'} at {_time(run.ended)}{where}."
    )


def _time(seconds: int) -> str:
    moment = datetime.fromtimestamp(seconds, UTC)
    return f"{moment.day} {moment:%b %Y %H:%M} UTC"


def _code(text: str) -> str:
    return code_span(redact_public(text))
