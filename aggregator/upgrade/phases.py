"""Released names of what is in `aggregator.issues.kinds`."""

from aggregator.ci.issues import kind as ci
from aggregator.github import Issue, Steps
from aggregator.issues.bundles import Bundle
from aggregator.issues.kinds import job, phased
from aggregator.issues.life.turns import follow_plan
from aggregator.issues.listing import Work
from aggregator.reason import Reason


class PhasedIssue(phased.PhasedIssue):
    def why_current(self, issue: Issue) -> Reason | None:
        return self.leave(issue).reason if self.is_current(issue) else None

    def follow(self, work: Work, issue: Issue) -> Steps[Reason]:
        plan = yield from self.plan_turn(work, issue)
        yield from follow_plan(work, issue, plan)
        return plan.reason


class CiIssue(ci.CiIssue, PhasedIssue): ...


class JobIssue(job.JobIssue, PhasedIssue): ...


def find_phased(bundle: Bundle) -> PhasedIssue | None:
    return CiIssue(bundle.ci) if bundle.ci else JobIssue(bundle.job) if bundle.job else None
