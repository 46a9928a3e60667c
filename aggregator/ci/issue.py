"""Opens and closes the issue of a CI error as its state changes (see `flaky`).

Each change is carried out once. So an issue that a person reopened stays open. An issue that a person closed stays
closed, until a run that began later fails.
"""

from typing import NamedTuple

from aggregator.ci import text
from aggregator.github import AddLabels, EditIssue, Issue, ReadSample, Steps, ask, try_ask
from aggregator.issues.content import Bundle
from aggregator.issues.listing import Work
from aggregator.issues.task import FilingSettings
from aggregator.issues.turns import close_issue, reopen_issue
from aggregator.reason import Reason
from aggregator.records.record import ErrorRecord
from aggregator.state.ci import CiError

FLAKY = "flaky"  # label


class CiIssue(NamedTuple):
    error: CiError

    @property
    def is_over(self) -> bool:
        return not self.error.is_open

    def write_body(
        self, bundle: Bundle, record: ErrorRecord | None, settings: FilingSettings, now: float
    ) -> str:
        return text.body(bundle, self.error, record, settings, now)

    def why_current(self, issue: Issue) -> Reason | None:
        return unchanged(issue, self.error) if is_current(issue, self.error) else None

    def follow(self, work: Work, issue: Issue) -> Steps[Reason]:
        return follow_state(work, issue, self.error)


def is_current(issue: Issue, error: CiError) -> bool:
    shows_all = text.read_shown(issue.body) == (error.workflow, error.turn, error.count)
    return shows_all or is_quiet_repeat(issue, error)


def is_quiet_repeat(issue: Issue, error: CiError) -> bool:
    """Whether the issue lacks only failures that an edit could cause again (see `EDITING_EVENTS`)."""
    shown = text.read_shown(issue.body)
    return (
        shown.turn == error.turn
        and 0 < error.count - shown.failures <= error.quiet
        and should_be_open(issue, error) == issue.open
    )


def unchanged(issue: Issue, error: CiError) -> Reason:
    if issue.open:
        return Reason.UP_TO_DATE
    return (
        Reason.CI_FLAKY if error.is_flaky else Reason.CLOSED_QUIET if error.is_open else Reason.CI_GREEN
    )


def should_be_open(issue: Issue, error: CiError) -> bool:
    shown = text.read_shown(issue.body)
    if shown.turn != error.turn:
        return error.is_open
    began = max((each.position.started for each in error.occurrences), default=0)
    return issue.open or (error.is_open and shown.failures != error.count and began >= issue.closed_at)


def follow_state(work: Work, issue: Issue, error: CiError) -> Steps[Reason]:
    """`issue` is ours, was just read, and was not declined."""
    task, settings = work.task, work.settings
    is_open = should_be_open(issue, error)
    body = text.with_status(issue.body, text.status_line(error, settings, task.now, error.turn))
    if (body == issue.body and is_open == issue.open) or is_quiet_repeat(issue, error):
        return unchanged(issue, error)
    if error.is_flaky and FLAKY not in issue.labels:
        yield from try_ask(AddLabels(issue.repository, issue.number, (FLAKY,)))
    if is_open == issue.open:
        yield from ask(EditIssue(issue.repository, issue.number, body=body))
        return Reason.UPDATED if is_open else unchanged(issue, error)
    event = f"ci-{issue.number}-{error.turn}-{int(issue.closed_at)}"
    if not is_open:
        yield from close_issue(work, issue, body, event, text.why_closed(error, settings))
        return Reason.CI_FLAKY if error.is_flaky else Reason.CI_GREEN
    comment = text.why_reopened(error)
    if sample := (yield from ask(ReadSample(task.bundle.total, task.group))):
        comment += f"\n\n{text.reason(sample, settings)}"
    yield from reopen_issue(work, issue, body, event, comment)
    return Reason.REOPENED
