"""Edits the notes about releases in the bodies of issues. An issue whose note is up to date costs no request."""

from collections.abc import Callable, Mapping

from aggregator.github.calls import EditIssue, Issue, ReadIssue, Steps, ask, try_ask
from aggregator.github.failures import Failure
from aggregator.issues.life.filed import FiledIssue
from aggregator.issues.life.review import draw

EDITS = 20  # One call changes at most this many issues.

# It returns the new body, or None if the issue stays as it is. The body of a listed issue has only hidden comments.
Rewrite = Callable[[FiledIssue, Issue], str | None]


def edit_notes(
    repository: str, issues: Mapping[FiledIssue, Issue], rewrite: Rewrite, now: float
) -> Steps[None]:
    """Raises nothing: the next run does what has failed."""
    outdated = [each for each, issue in issues.items() if rewrite(each, issue)]
    for each in draw(outdated, EDITS, now):
        try:
            issue = yield from try_ask(ReadIssue(repository, each.number))  # The list may lag.
            if issue and (body := rewrite(each, issue)):
                yield from ask(EditIssue(issue.repository, issue.number, body=body))
        except Failure as failure:
            if failure.stops:
                return
