"""Between two runs, the filer looks at the issues that changed last.

No node can see that an error has returned until its closing is recorded. A run makes up for whatever this misses.
"""

from collections.abc import MutableMapping
from dataclasses import dataclass
from typing import NamedTuple

from aggregator.github.calls import Call, Issue, Steps, ask
from aggregator.issues.life.duplicates import renew_marks
from aggregator.issues.life.filed import Filed
from aggregator.issues.life.review import review
from aggregator.issues.listing import with_numbers
from aggregator.issues.patterns.pattern_text import read_shown_pattern
from aggregator.issues.task import FilingSettings, RetryState
from aggregator.state.lookups import pattern_of


class ChangedIssues(NamedTuple):
    issues: tuple[Issue, ...]
    etag: str


class ListChangedIssues(Call[ChangedIssues], frozen=True):
    """One page of the issues with our label that changed last.

    With the `etag` of the last answer, it is empty if nothing has changed, and GitHub does not count the request.
    """

    repository: str
    etag: str


@dataclass
class LastLook:
    """The last look of this process at a repository."""

    etag: str = ""
    states: frozenset[object] = frozenset()


def review_changes(
    filed: Filed,
    last: LastLook,
    settings: FilingSettings,
    retries: MutableMapping[str, RetryState],
    now: float,
    listed: ChangedIssues | None = None,
) -> Steps[None]:
    """Record closings, reopenings and assignments. Raises the failure of the list, unless it is given."""
    issues, etag = listed or (yield from ask(ListChangedIssues(filed.repository, last.etag)))
    if changed := {each.number: each for each in issues if _state_of(each) not in last.states}:
        groups = {key.group for key, fact in filed.shared.facts() if fact.number in changed}
        ours = {
            each: changed[each.number]
            for each in filter(None, map(filed.issue_of, sorted(groups)))
            if each.number in changed and each.matches(changed[each.number], settings.login)
        }
        # Until an issue shows its pattern, only a run can tell what its closing means (see `pattern_issue`).
        ours = {
            each: issue
            for each, issue in ours.items()
            if read_shown_pattern(issue.body) or not pattern_of(filed.shared, each.group)
        }
        settings = with_numbers(settings, ((ours[each], each.group, each.generation) for each in ours))
        yield from renew_marks(filed, ours, settings)
        ours = {each: filed.interpret(each, issue) for each, issue in ours.items()}
        yield from review(filed, ours, settings, retries, now)
    last.etag, last.states = etag, frozenset(map(_state_of, issues)) or last.states


def _state_of(issue: Issue) -> object:
    """After a closing, any change may mark the issue as a duplicate, or take that back."""
    after_closing = None if issue.open else (issue.updated_at, issue.comments)
    return issue.number, issue.open, issue.closed_at, issue.state_reason, issue.assignees, after_closing
