"""The first job chooses one error of a run, and wins the right to attempt its fix.

The claim `refs/error-aggregator/attempt/<group>` is never given back. So a branch that stays red pays for each error
once, whatever becomes of the attempt. Only a manual start advances the claim.
"""

from collections.abc import Mapping
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from aggregator.ci.issues.text import read_state
from aggregator.ci.logs.facts import read_facts
from aggregator.ci.runs import Run
from aggregator.github.calls import Head, ReadClaim, ReadHead, Steps, ask
from aggregator.github.claims import Claim
from aggregator.issues.creating.create import claim_for, win
from aggregator.issues.listing import read_open, read_own_issue
from aggregator.issues.task import FilingSettings, FilingTask, RetryState
from aggregator.pulls.calls import BRANCHES, ListPulls, Pull, Pulls, ReadPull, branch_of
from aggregator.pulls.comments.requests import bundle_of
from aggregator.pulls.failed_job import why_no_agent, why_no_fix
from aggregator.pulls.proposing.restraint import describe_limits, room
from aggregator.records.record import ErrorRecord
from aggregator.state.fixes import FixRequest


class Start(msgspec.Struct, frozen=True):
    """One start of our workflow."""

    nonce: str
    at: int  # Unix seconds
    run_attempt: str  # GitHub raises it with each re-run
    is_manual: bool


class Plan(msgspec.Struct, frozen=True):
    """The other jobs take these from the first one. It has no text of the failed run."""

    start: Start
    repository: str
    run: int  # id of the failed one
    head: Head
    group: str = ""
    issue: int = 0
    round: int = 0  # earlier pull requests for this error

    @property
    def branch(self) -> str:
        return branch_of(self.group, self.round)

    @property
    def task(self) -> FilingTask:
        bundle = bundle_of(self.group, self.repository, FixRequest(self.issue, "", self.start.at))
        bundle = replace(bundle, generation=self.round)
        return FilingTask(
            bundle, self.start.at, self.start.nonce, self.issue, kind="pull", round=self.round
        )


class _Candidate(NamedTuple):
    plan: Plan
    claim: Claim | None  # of the last attempt
    is_unpromising: bool  # no coding agent would get it

    def rank(self) -> tuple[int, bool]:
        """Repeated manual starts take the errors of a run in turn."""
        return self.claim.attempt if self.claim else 0, self.is_unpromising


def claim_attempt(
    run: Run,
    samples: Mapping[str, ErrorRecord],
    issues: Mapping[str, int],
    start: Start,
    settings: FilingSettings,
) -> Steps[Plan | str]:
    """The plan, or why there is none. `samples` and the numbers in `issues` are by group."""
    if run.from_fork or not run.on_default:
        return "fixes are made only for the default branch"
    if run.event == "workflow_run" and not start.is_manual:
        # GitHub shows such a run on the default branch, also if it works on the files of a fork.
        return "another run, perhaps a fork's, has started this one; start this workflow by hand"
    listed = yield from ask(ListPulls(run.repository))
    if room(listed, {}, settings.login, settings.draft_limits) <= 0:
        return describe_limits(settings.draft_limits)
    common = Plan(start, run.repository, run.id, (yield from ask(ReadHead(run.repository))))
    candidates, reasons = list[_Candidate](), list[str]()
    for group, number in issues.items():
        plan = replace(common, group=group, issue=number)
        found = yield from _consider(plan, samples[group], listed, settings)
        if isinstance(found, str):
            reasons.append(f"#{number} {found}")
        else:
            candidates.append(found)
    for plan, last, _ in sorted(candidates, key=_Candidate.rank):
        task = replace(plan.task.about(plan.group, 0), kind="attempt")
        won = yield from win(claim_for(task, settings, last, plan.issue), RetryState())
        if won and won.nonce == start.nonce:
            return plan
        reasons.append(f"#{plan.issue} is taken by another run")
    return "; ".join(reasons)


def _consider(
    plan: Plan, sample: ErrorRecord, listed: Pulls, settings: FilingSettings
) -> Steps[_Candidate | str]:
    """A text says why the issue gets no attempt."""
    issue = yield from read_open(plan.repository, plan.issue)
    if issue is None:
        return "is closed"
    if not read_own_issue(settings, issue):
        return "belongs to a fleet"
    error, job = read_state(issue.body), read_facts(sample)
    if error is None or job is None or error.phase != "broken":
        return "is flaky or over"
    if why := why_no_fix(job, plan.head.branch):
        return f"gets none: {why}"
    plan, pull = yield from _find_round(plan, listed, settings.login)
    if pull and pull.open:
        return f"has the pull request #{pull.number}"
    claim = yield from ask(ReadClaim(plan.repository, plan.group, "attempt"))
    if (claim or pull) and not plan.start.is_manual:
        return "has had its attempt; for another one, start this workflow by hand"
    return _Candidate(plan, claim, bool(why_no_agent(job, "\n".join(sample.logs))))


def _find_round(plan: Plan, listed: Pulls, login: str) -> Steps[tuple[Plan, Pull | None]]:
    """The plan with a branch that has had no pull request, and the error's last pull request."""
    claim = yield from ask(ReadClaim(plan.repository, plan.group, "pull"))
    if claim is None:
        return plan, None
    if claim.number:
        pull = yield from ask(ReadPull(plan.repository, claim.number))
    else:  # an answer may have been lost
        pull = index_own_pulls(listed, login).get(branch_of(plan.group, claim.generation))
    return replace(plan, round=claim.generation + 1 if pull else claim.generation), pull


def index_own_pulls(listed: Pulls, login: str) -> dict[str, Pull]:
    """The newest one of each branch."""
    return {
        pull.branch: pull
        for pull in reversed(listed.pulls)
        if pull.branch.startswith(BRANCHES) and not pull.is_by_stranger(login)
    }
