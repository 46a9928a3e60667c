"""Some errors end by themselves: a workflow turns green, or a late job runs. Their issues follow that phase.

A hidden comment holds the turn that the issue shows, and each turn is carried out once. So an issue that a person
closed or reopened stays so until there is news.
"""

from abc import abstractmethod

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly
from aggregator.github.calls import Issue, Steps
from aggregator.issues.kinds.error import ErrorIssue
from aggregator.issues.kinds.interface import IssuePlan, Remark, Subject
from aggregator.issues.kinds.view import WorkView
from aggregator.issues.life.endings import Ending, Progress
from aggregator.state.closing import Closing


class PhasedIssue(ErrorIssue):
    has_phases = True
    has_code = False

    @property
    @abstractmethod
    def failed_at(self) -> float:
        """Unix seconds: when its latest failure began."""
        raise NotImplementedError

    @property
    @abstractmethod
    def closed_reason(self) -> Reason:
        """Why its issue is closed, if it is."""
        raise NotImplementedError

    @abstractmethod
    def is_current(self, issue: Issue) -> bool:
        raise NotImplementedError

    @abstractmethod
    def plan_turn(self, work: WorkView, issue: Issue) -> Steps[IssuePlan]:
        """`plan` for an issue that is ours to change."""
        raise NotImplementedError

    def judge_ending(
        self, subject: Subject, ending: Ending, grace: float, window: int
    ) -> Slowly[Progress]:
        del subject, grace, window  # the phase decides, and not the counts
        yield
        if not self.is_over and self.failed_at > ending.at:
            return Progress("returned", Reason.REOPENING, ending.at)
        return Progress("resolved", self.closed_reason, ending.at)

    def plan_from_list(self, work: WorkView, listed: Issue, closing: Closing | None) -> IssuePlan | None:
        del closing
        if listed.open and not work.owns(listed):
            return None  # `plan` tells whether another key has signed it, which `refile` must know.
        return self.leave(listed) if self.is_current(listed) else None

    def plan(self, work: WorkView, issue: Issue, closing: Closing | None) -> Steps[IssuePlan]:
        if work.owns(issue) and work.may_write(issue):
            return self.plan_turn(work, issue)
        return super().plan(work, issue, closing)

    def leave(self, issue: Issue) -> IssuePlan:
        return IssuePlan(Reason.UP_TO_DATE if issue.open else self.closed_reason)

    def _move(self, issue: Issue, is_open: bool, body: str, remark: Remark | None) -> IssuePlan:
        """The remark is made only if the issue opens or closes."""
        if is_open == issue.open:
            return IssuePlan(Reason.UPDATED if is_open else self.closed_reason, body=body)
        return IssuePlan(
            Reason.REOPENED if is_open else self.closed_reason, is_open, body, remark=remark
        )
