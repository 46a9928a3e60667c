"""From an ordered revert to its draft. It takes the way of a fix, but has no check in the sandbox."""

from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.text import brief, code_span, word
from aggregator.github.calls import Compute, Steps, ask
from aggregator.github.failures import Rejected
from aggregator.issues.task import FilingSettings, FilingTask, RetryState
from aggregator.pulls.calls import Pulls, ReadPull
from aggregator.pulls.causes.report import MERGED
from aggregator.pulls.comments.approval import make_proposal, why_waiting
from aggregator.pulls.comments.renew import open_issue
from aggregator.pulls.comments.requests import bundle_of
from aggregator.pulls.fix import Fix, NoFix
from aggregator.pulls.following.merges import Merge, find_parent, list_merges
from aggregator.pulls.proposing.bases import read_base
from aggregator.pulls.proposing.choose import count_room
from aggregator.pulls.proposing.proposal import Proposal
from aggregator.pulls.proposing.propose import save, settle
from aggregator.pulls.proposing.recurring import read_round
from aggregator.pulls.proposing.restraint import OPEN, describe_limits, records, why_off
from aggregator.pulls.reverts.reverted import REVERT, revert_group
from aggregator.pulls.reverts.undo import Undo, read_undo
from aggregator.signature.s1 import digest
from aggregator.state import PullRecord
from aggregator.state.aftermath import RevertOrder
from aggregator.state.fixes import FixRequest


class RevertAttempt(NamedTuple):
    listed: Pulls
    protected: Sequence[str]
    settings: FilingSettings
    retry: RetryState
    now: float
    nonce: str


def take_back(merge: Merge, order: RevertOrder, attempt: RevertAttempt) -> Steps[None]:
    """Propose the revert if it is due, and answer the order. It sends nothing while nothing is new."""
    if _is_due(merge):
        yield from _propose(merge, order, attempt)
    if not (answer := _write_answer(merge, order)):
        return
    turn = read_round(merge.shared, revert_group(merge.number), merge.repository).number
    if (told := f"{turn}-{digest([answer], 8)}") != order.told:
        is_merged = merge.revert.state in MERGED
        if is_merged and not _has_later_fix(merge):
            yield from open_issue(merge.shared, merge.repository, merge.group)
        thread = merge.issue if is_merged else order.thread
        yield from merge.tell(thread, f"revert-{told}", answer, attempt.settings)
        if merge.aftermath.revert == order:  # a new order may have come meanwhile
            yield from merge.note(revert=replace(order, told=told))


def _has_later_fix(merge: Merge) -> bool:
    others = list_merges(merge.shared, merge.repository)
    return any(each.group == merge.group and each.number > merge.number for each in others)


def _is_due(merge: Merge) -> bool:
    record = merge.revert
    if record.state != "waiting":
        return record.state == "none"
    if record.after:
        others = records(merge.shared, merge.repository).values()
        return not any(each.number == record.after and each.state in OPEN for each in others)
    return not why_waiting(merge.shared, revert_group(merge.number), merge.repository)


def _propose(merge: Merge, order: RevertOrder, attempt: RevertAttempt) -> Steps[None]:
    shared, repository, group = merge.shared, merge.repository, revert_group(merge.number)
    listed, protected, settings, retry, now, _ = attempt
    why = "" if order.by else why_off(REVERT, shared)
    if not why and count_room(shared, repository, listed, settings.login, settings.draft_limits) <= 0:
        why = describe_limits(settings.draft_limits)
        if merge.revert.why != why:
            yield from save(group, repository, PullRecord("none", REVERT, int(now), why=why))
        return
    try:
        if not why:
            proposal = yield from _prepare(merge, order, attempt)
            yield from settle(proposal, listed, shared, protected, settings, retry)
            return
    except NoFix as error:
        why = str(error)
    except Rejected as failure:
        if failure.stops and failure.reason is not Reason.FORBIDDEN:
            raise
        why = brief(word(str(failure)))
    yield from save(group, repository, PullRecord("refused", REVERT, int(now), why=why))


def _prepare(merge: Merge, order: RevertOrder, attempt: RevertAttempt) -> Steps[Proposal]:
    """Raises `NoFix`."""
    repository, number, group = merge.repository, merge.number, revert_group(merge.number)
    commit = merge.aftermath.commit or (yield from ask(ReadPull(repository, number))).merge_commit
    if not commit:
        raise NoFix("GitHub does not name the commit that merged it")
    parent = merge.aftermath.parent or (yield from find_parent(repository, number, commit))
    head = yield from read_base(repository, merge.aftermath.branch)
    undo = yield from read_undo(repository, parent, commit, head.sha)
    # The title of the fix stays out: it may quote an error, or contain words that close the issue.
    title = f"{'Partly revert' if undo.kept else 'Revert'} pull request {number}"
    fix = Fix(
        fixer=REVERT, title=title, reason=f"It was merged as {commit[:12]}.", check=(), closes=False
    )
    turn = read_round(merge.shared, group, repository).number
    bundle = replace(
        bundle_of(group, repository, FixRequest(order.thread, title, order.at)), generation=turn
    )
    task = FilingTask(bundle, attempt.now, attempt.nonce, number=order.thread, kind="pull", round=turn)
    proposal = yield from ask(
        Compute(partial(make_proposal, task, fix, undo.checked, head, undo.present))
    )
    return replace(proposal, description=_describe(merge, order, undo))


def _describe(merge: Merge, order: RevertOrder, undo: Undo) -> str:
    kept = "\n".join(f"- {code_span(brief(path))}: {why}" for path, why in undo.kept.items())
    changes = "\n".join(
        f"- {'removes' if each.removed else 'restores'} {code_span(brief(each.path))}"
        for each in undo.checked.changes
    )
    parts = (
        f"Reverts #{merge.number}." + (f" Related to #{merge.issue}." if merge.issue else ""),
        order.evidence or f"{code_span(order.by)} asked for this in #{order.thread}.",
        kept and f"**This revert is incomplete.** Undo the rest by hand before you merge:\n\n{kept}",
        f"This draft changes only files that are as the merge left them:\n\n{changes}",
        "No check ran in the sandbox. The error may come back after this revert.",
        "---\nerror-aggregator proposes this revert, and only a person merges it. To keep the fix, close this "
        "pull request. To edit the revert, push to this branch.",
    )
    return "\n\n".join(filter(None, parts))


def _write_answer(merge: Merge, order: RevertOrder) -> str:
    """Empty: there is no result yet, or the request for an approval says it all."""
    record, number = merge.revert, merge.number
    if record.state in MERGED:
        return f"#{record.number} has reverted the fix in #{number}. For a new fix, comment `/fix` and a hint."
    if record.number:
        text = f"#{record.number} proposes to revert #{number}."
    elif record.state == "refused":
        text = (
            f"#{number} was not reverted, because {record.why}.\n\n"
            "Use `git revert`, or remove the obstacle and comment `/revert`."
        )
    elif record.after:
        text = f"The revert of #{number} {record.why}."
    elif record.state == "none":
        text = record.why and f"The revert of #{number} follows later, because {record.why}."
    else:
        text = order.evidence and f"The fleet proposes to revert #{number}, and waits for an approval."
    return text and f"{text}\n\n{order.evidence}".strip()
