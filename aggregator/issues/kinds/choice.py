"""The list of the kinds, and which one a group has."""

from aggregator.ci.issues.kind import CiIssue
from aggregator.ci.states.shared import find_error
from aggregator.issues.bundles import Bundle
from aggregator.issues.kinds.error import ErrorIssue
from aggregator.issues.kinds.interface import IssueKind
from aggregator.issues.kinds.job import JobIssue
from aggregator.issues.kinds.outage import OutageIssue
from aggregator.schedules.entries import find_job
from aggregator.state import SharedState, joined
from aggregator.state.ci import CiError
from aggregator.state.jobs import ScheduledJob
from aggregator.state.outages import is_outage


def make_kind(group: str, ci: CiError | None = None, job: ScheduledJob | None = None) -> IssueKind:
    if ci:
        return CiIssue(ci)
    if job:
        return JobIssue(job)
    return OutageIssue() if is_outage(group) else ErrorIssue()


def find_kind(shared: SharedState, group: str) -> IssueKind:
    """The kind of a canonical group now. Merged groups of different kinds are an ordinary error."""
    return make_kind(group, find_error(shared, joined(shared, group)), find_job(shared, group))


def is_watched(shared: SharedState, group: str) -> bool:
    """Whether a node has found the failure by watching CI or a schedule, so that no program has reported it."""
    return isinstance(find_kind(shared, group), CiIssue | JobIssue)


def kind_of(bundle: Bundle) -> IssueKind:
    """The kind with the state that it had when the bundle was collected."""
    return make_kind(bundle.group, bundle.ci, bundle.job)
