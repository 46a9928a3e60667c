"""Released names of what is in `aggregator.ci.issues.kind`."""

from aggregator.ci.issues.kind import FLAKY as FLAKY
from aggregator.ci.issues.kind import is_quiet_repeat as is_quiet_repeat
from aggregator.ci.issues.kind import should_be_open as should_be_open
from aggregator.github import Issue, Steps
from aggregator.issues.listing import Work
from aggregator.reason import Reason
from aggregator.state.ci import CiError
from aggregator.upgrade.phases import CiIssue


def is_current(issue: Issue, error: CiError) -> bool:
    return CiIssue(error).is_current(issue)


def unchanged(issue: Issue, error: CiError) -> Reason:
    return CiIssue(error).leave(issue).reason


def follow_state(work: Work, issue: Issue, error: CiError) -> Steps[Reason]:
    return CiIssue(error).follow(work, issue)
