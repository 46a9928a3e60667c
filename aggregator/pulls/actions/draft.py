"""The third job opens the draft, or says in the issue why there is none. Nobody can approve a change here."""

from collections.abc import Iterable

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.text import BREAK
from aggregator.github.calls import AddLabels, Issue, ReadClaim, RemoveLabel, Steps, ask
from aggregator.github.failures import NotSent
from aggregator.issues.listing import comment_once
from aggregator.issues.task import FilingSettings, RetryState
from aggregator.pulls.actions.plan import Plan
from aggregator.pulls.calls import Pull, branch_of
from aggregator.pulls.checks.judge import why_doubt
from aggregator.pulls.proposing.description import explain_for_approval
from aggregator.pulls.proposing.proposal import Proposal, body
from aggregator.pulls.proposing.propose import (
    MANUAL,
    propose,
    quote_diagnosis,
    recover_pushes,
    why_refused,
    why_unwanted,
)
from aggregator.pulls.proposing.restraint import find_conflict, why_ask
from aggregator.signature.s1 import digest
from aggregator.state import PullRecord

FOOTER = (
    "---\nerror-aggregator proposes this change from GitHub Actions, and does not follow it. "
    "**Its CI does not start by itself:** read the change, then approve its workflows, or close and reopen it. "
    "To reject the fix, close this pull request. To edit the fix, push to this branch."
)


def why_no_draft(proposal: Proposal, own: Iterable[Pull], protected: Iterable[str]) -> Steps[str]:
    """Markdown for `explain_attempt`; empty: the change gets its draft. `own`: our pull requests."""
    checked, task = proposal.checked, proposal.task
    if why := why_refused(proposal):
        return f"{why}.{quote_diagnosis(checked)}"
    others = list[PullRecord]()
    for pull in own:
        # After a closed pull request for this very error, a person has asked for a new one.
        if not pull.merged and (pull.open or not pull.branch.startswith(branch_of(task.group))):
            record = PullRecord("draft" if pull.open else "rejected", number=pull.number)
            others.append((yield from recover_pushes(task.repository, record)))
    # Some file systems ignore the case of a name.
    protected = (*protected, ".[gG][iI][tT][hH][uU][bB]/*")
    doubts = why_ask(checked.changes, protected), why_doubt(checked), why_unwanted(proposal, others)
    if any(doubts):
        why = f"the fix needs approval: {', and '.join(filter(None, doubts))}"
        return with_diff(why, proposal, explain_for_approval(proposal.fix, checked))
    if number := find_conflict(checked.changes, others):
        return with_diff(f"#{number} changes the same file, and may fix this error, too", proposal)
    return ""


def with_diff(why: str, proposal: Proposal, explanation: str = "") -> str:
    # An invisible character follows each `@` of a mention.
    command = r"perl -pe 's/\xe2\x80\x8b//g' | " * (BREAK in proposal.shown) + "git apply --recount"
    return f"{why}.{explanation}\n\nIf you agree with this change, paste it into `{command}`:\n\n{proposal.shown}"


def open_draft(proposal: Proposal, issue: Issue, settings: FilingSettings) -> Steps[int]:
    """Returns its number."""
    task = proposal.task
    # The claim of a job that failed is taken over at once. Both use one branch, so there is no second draft.
    claim = yield from ask(ReadClaim(task.repository, task.group, "pull"))
    retry = RetryState(unsent=claim.nonce if claim and claim.node == settings.node else "")
    record = yield from propose(replace(proposal, description=body(proposal, FOOTER)), settings, retry)
    if record is None:
        raise NotSent(Reason.CLAIMED_BY_OTHER)
    if MANUAL in issue.labels:
        yield from ask(RemoveLabel(task.repository, issue.number, MANUAL))
    return record.number


def explain_attempt(plan: Plan, issue: Issue, why: str, settings: FilingSettings) -> Steps[None]:
    text = (
        f"This error gets no pull request, because {why}\n\n"
        f"To try again, open *Report and fix failed workflows* under *Actions*, "
        f"and choose *Run workflow* with the run ID `{plan.run}`."
    )
    event = f"pull-attempt-{issue.number}-{digest([plan.start.nonce, why], 8)}"
    yield from comment_once(settings, issue, event, text, set())
    yield from ask(AddLabels(plan.repository, issue.number, (MANUAL,)))
