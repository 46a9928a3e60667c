"""Closes or reopens an issue whose error has turned to another phase (see `phases`). Each step may be repeated."""

import re

from aggregator.github import EditIssue, Issue, RemoveLabel, Steps, ask, try_ask
from aggregator.issues.closings import case_of, record_reopening, stale_labels
from aggregator.issues.listing import Work, comment_once
from aggregator.issues.render import BODY_CHARS


def with_line(body: str, ending: re.Pattern[str], line: str) -> str:
    """`body` with `line` in the place of the line with this ending, or at its end if somebody removed that."""
    new = f"{body}\n\n{line}"
    if found := ending.search(body):
        new = body[: body.rfind("\n", 0, found.start()) + 1] + line + body[found.end() :]
    return new if len(new) <= BODY_CHARS else body


def close_issue(work: Work, issue: Issue, body: str, event: str, comment: str) -> Steps[None]:
    yield from comment_once(work.settings, issue, event, comment, work.retry.settled_events)
    yield from ask(EditIssue(issue.repository, issue.number, body, open=False, state_reason="completed"))


def reopen_issue(work: Work, issue: Issue, body: str, event: str, comment: str) -> Steps[None]:
    yield from comment_once(work.settings, issue, event, comment, work.retry.settled_events)
    for label in stale_labels(issue):  # else the bot would close it again at once
        yield from try_ask(RemoveLabel(issue.repository, issue.number, label))
    yield from ask(EditIssue(issue.repository, issue.number, body, open=True))
    yield from record_reopening(case_of(work), work.task.now)
