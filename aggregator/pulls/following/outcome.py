"""Tells an issue once whether its merged fix has worked.

| since the merge | the issue hears |
|---|---|
| code that may have the fix has failed (see `issues/life`) | that the error returned, unless it is muted or in an
outage |
| only old releases or flaky runs fail, or the fix needs a person's step | nothing yet |
| the error has not occurred for seven days | that |
| the fix was partial | at once, that the issue stays open |
| the fix was reverted or replaced, or a person wrote the issue | nothing |
"""

from collections.abc import Collection
from typing import NamedTuple

from aggregator.base.steps import Slowly
from aggregator.base.times import DAY, WEEK
from aggregator.ci.states.shared import find_error
from aggregator.counts.history import KEPT_DAYS
from aggregator.github.calls import Steps
from aggregator.issues.due.verdict import judge
from aggregator.issues.kinds.choice import find_kind
from aggregator.issues.kinds.interface import Subject
from aggregator.issues.life.endings import Ending, Evidence, judge_return, last_seen
from aggregator.issues.life.filed import find_closing
from aggregator.issues.life.returns import select_returning
from aggregator.issues.task import FilingSettings
from aggregator.knowledge.deploys.releases import failed_before
from aggregator.knowledge.totals import Knowledge, Policy, signatures_of
from aggregator.pulls.causes.report import MERGED
from aggregator.pulls.comments.requests import PREFIX
from aggregator.pulls.following.merges import Merge
from aggregator.pulls.proposing.bases import list_red
from aggregator.state import joined
from aggregator.state.ci import CiError
from aggregator.state.closing import Closing

QUIET, RETURNED, UNTOLD = "quiet", "returned", "untold"
NEWS_AGE = 2 * WEEK  # a merge that is older when the fleet first looks at it gets no comment
LONGEST = 90 * DAY  # that the fleet waits for an outcome
CLOSING_DELAY = 60  # seconds after a merge in which GitHub closes its issue
NEEDS_PERSON = ("environment-example",)  # fixers whose merge does not end the error


class ReturnRules(NamedTuple):
    policy: Policy
    grace: float  # `filing.closing_grace`
    window: int  # seconds
    watched: Collection[str]  # repositories whose workflows are watched


def judge_outcome(merge: Merge, known: Knowledge, rules: ReturnRules, now: float) -> Slowly[str]:
    """A value of `Aftermath.outcome`."""
    group, at = merge.group, merge.fix.at
    if merge.fix.is_partial:  # The error is expected to go on.
        return UNTOLD
    if group.startswith(PREFIX) or merge.revert.state in MERGED or now - at > LONGEST:
        return UNTOLD
    if error := find_error(known.shared, joined(known.shared, group)):
        outcome = (
            judge_runs(error, at, merge.aftermath.commit, now, merge.aftermath.branch)
            if error.repository in rules.watched
            else ""
        )
    else:
        outcome = yield from _judge_occurrences(merge, known, rules, now)
    if outcome != RETURNED:
        return outcome
    verdicts = yield from judge(group, known, rules.policy)
    return "" if any(each.state in ("muted", "covered") for each in verdicts) else RETURNED


def judge_runs(error: CiError, merged_at: int, commit: str, now: float, base: str = "") -> str:
    """A run that began before the merge lacks the fix. So may a re-run, and a run on a branch other than `base`."""
    red = list_red(error, base)
    has_fix = any(each.attempt == 1 and each.started > merged_at for each in red)
    if error.phase == "broken" and (has_fix or error.has_occurred_on(commit)):
        return RETURNED
    return QUIET if not error.is_open and not red and now - max(merged_at, error.last) >= WEEK else ""


def _judge_occurrences(merge: Merge, known: Knowledge, rules: ReturnRules, now: float) -> Slowly[str]:
    shared, repository, group, at = known.shared, merge.repository, merge.group, merge.fix.at
    subject = Subject(
        group, repository, known, select_returning(group, repository, shared, rules.policy)
    )
    evidence = yield from find_kind(shared, group).find_evidence(subject, at)
    if merge.fix.fixer not in NEEDS_PERSON and _has_returned(merge, evidence, rules):
        return RETURNED
    last = last_seen(signatures_of(group, known), known)  # also where rules exclude it
    if not last and now - merge.fix.since < KEPT_DAYS * DAY:
        return ""  # a new filer has not received the counts yet
    return QUIET if now - max(at, last) >= WEEK else ""


def _has_returned(merge: Merge, evidence: Evidence, rules: ReturnRules) -> bool:
    """The merge counts as a closing, also if the issue has stayed open."""
    at, closing = merge.fix.at, find_closing(merge.shared, merge.group, merge.repository)
    old = (*merge.aftermath.releases, *failed_before(evidence.spans, at, rules.window))
    if closing and closing.at <= at + CLOSING_DELAY:
        old += closing.releases
    ending = Ending(Closing(merge.issue, "", at, "completed", "fixed", old))
    return judge_return(ending, evidence, rules.grace, rules.window).is_regression


def tell_outcome(merge: Merge, outcome: str, settings: FilingSettings) -> Steps[None]:
    texts = {
        QUIET: f"This error was not seen for seven days after the fix in #{merge.number} was merged.",
        RETURNED: (
            f"This error returned despite the fix in #{merge.number}.\n\nPeople with write access can comment "
            "`/fix` and a hint to get a new fix, or `/revert` to take this one back."
        ),
    }
    if merge.fix.is_partial:
        texts[UNTOLD] = (
            f"The fix in #{merge.number} was merged. It repairs only a part of this bug, "
            "so it does not close the issue. People with write access can comment `/fix` to ask for the rest."
        )
    if outcome in texts:
        yield from merge.tell(merge.issue, "outcome", texts[outcome], settings)
    yield from merge.note(outcome=outcome)
