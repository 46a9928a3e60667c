"""Some errors end by themselves: a workflow turns green, or a late job runs. Their issues follow that phase."""

from typing import Protocol

from aggregator.ci.issue import CiIssue
from aggregator.github import Issue, Steps
from aggregator.issues.content import Bundle
from aggregator.issues.listing import Work
from aggregator.issues.task import FilingSettings
from aggregator.reason import Reason
from aggregator.records.record import ErrorRecord
from aggregator.schedules.issue import JobIssue


class PhasedIssue(Protocol):
    @property
    def is_over(self) -> bool: ...

    def write_body(
        self, bundle: Bundle, record: ErrorRecord | None, settings: FilingSettings, now: float
    ) -> str: ...

    def why_current(self, issue: Issue) -> Reason | None:
        """None: the issue may need a change."""
        ...

    def follow(self, work: Work, issue: Issue) -> Steps[Reason]:
        """`issue` is ours, was just read, and was not declined."""
        ...


def find_phased(bundle: Bundle) -> PhasedIssue | None:
    """None: an ordinary error, whose issue people close."""
    if bundle.ci:
        return CiIssue(bundle.ci)
    return JobIssue(bundle.job) if bundle.job else None
