"""An approval holds for one diff, which a comment has shown before.

The reason why a change waits ends with the hash of that change, and an approval repeats the reason. So no filer can
use it for another change. A further round leaves the record of its pull request alone: only `ShownDiff` says that it
waits.
"""

import hashlib
from collections.abc import Iterable

import msgspec
from msgspec.structs import replace

from aggregator.base.commands import Command
from aggregator.base.reason import Reason
from aggregator.github.calls import Head, ListComments, ReadIssue, Steps, ask, save_decision, try_ask
from aggregator.github.markers import has_event
from aggregator.issues.listing import comment_once
from aggregator.issues.task import FilingSettings, FilingTask, Outcome
from aggregator.pulls.agent.explanation import adopt_explanation
from aggregator.pulls.checks.exposure import HOW_TO_EXEMPT, PUSHING
from aggregator.pulls.comments.shown_diff import show_changes
from aggregator.pulls.files.workflow_file import diff_workflows
from aggregator.pulls.fix import Checked, Checkout, Fix
from aggregator.pulls.fixers.engine import ENGINE
from aggregator.pulls.proposing.description import explain_for_approval
from aggregator.pulls.proposing.proposal import Proposal
from aggregator.pulls.proposing.restraint import OPEN
from aggregator.pulls.reverts.reverted import REVERT
from aggregator.state import PullRecord, SharedState, kinds
from aggregator.state.declaration import Change
from aggregator.state.fixes import ShownDiff

HASH_CHARS = 16


def make_proposal(
    task: FilingTask,
    fix: Fix,
    checked: Checked,
    head: Head,
    checkout: Checkout,
    extra: tuple[Command, ...] = (),
) -> Proposal:
    """`checkout` has the changed files as they were before. Large files take seconds."""
    workflows = diff_workflows(checked.changes, checkout.files)
    shown = show_changes(checked, checkout, fix.fixer != ENGINE)
    fix = adopt_explanation(fix, checked, checkout.files)
    return Proposal(task, fix, checked, head, extra, workflows, shown=shown)


def hash_change(proposal: Proposal) -> str:
    """It covers both sides of the diff. The next pull request for an error needs its own approval."""
    checked = proposal.checked
    files = sorted(
        (each.path, checked.originals.get(each.path, ""), each.content, each.executable, each.removed)
        for each in checked.changes
    )
    content = msgspec.msgpack.encode((proposal.task.round, proposal.diff, files))
    return hashlib.sha256(content).hexdigest()[:HASH_CHARS]


def read_shown(shared: SharedState, group: str, repository: str) -> ShownDiff | None:
    return shared.read(kinds.SHOWN, group, repository)


def find_asked(shared: SharedState, group: str, repository: str) -> ShownDiff | None:
    """The request whose change is neither pushed nor given up. It may be approved already."""
    record = shared.read(kinds.PULL, group, repository) or PullRecord("none")
    shown = read_shown(shared, group, repository)
    if record.state == "waiting" and not record.after:
        # A fix that has waited since 0.2.0 has no stored request.
        return shown if shown and shown.why == record.why else ShownDiff(record.why, issue=0)
    if shown and shown.why and record.state in OPEN:
        return shown if (shown.pull, shown.head) == (record.number, record.head) else None
    return None


def why_waiting(shared: SharedState, group: str, repository: str) -> str:
    """Why a change waits for an approval; empty: none does."""
    asked = find_asked(shared, group, repository)
    approved = shared.read(kinds.APPROVE, group, repository)
    return asked.why if asked and asked.why != approved else ""


def waits_only_for_ci(why: str) -> bool:
    """Whether `pulls.trusted_ci` can free a waiting change. Exposed CI is always the last of the reasons."""
    return why.partition(", because ")[2].startswith(PUSHING)


def find_waiting(shared: SharedState, repository: str, number: int) -> list[str]:
    """The groups with an open request in this issue or pull request."""
    return sorted(
        group
        for group, place in shared.subjects(kinds.SHOWN)
        if place == repository.lower()
        and (asked := find_asked(shared, group, repository))
        and number in {asked.issue, asked.pull} - {0}
    )


# Ask


def ask_approval(
    proposal: Proposal,
    why: str,
    shared: SharedState,
    settings: FilingSettings,
    pull: PullRecord | None = None,
) -> Steps[None]:
    """Show the diff once. `pull`: the open pull request of a further round, which then gets the comment."""
    task, before = proposal.task, read_shown(shared, proposal.task.group, proposal.task.repository)
    shown = ShownDiff(why, task.number, request=task.request)
    if pull:
        shown = replace(shown, pull=pull.number, head=pull.head)
    if before and before == replace(shown, comment=before.comment, count=before.count):
        return
    shown = replace(shown, count=before.count + 1 if before else 1)
    # The issue of a revert is usually closed.
    issue = yield from try_ask(ReadIssue(task.repository, shown.pull or shown.issue))
    if issue and issue.repository.lower() == task.repository.lower():
        event = f"pull-waiting-{issue.number}-{shown.count}-{hash_change(proposal)}"
        yield from comment_once(settings, issue, event, _write_request(proposal, shown), set())
        comments = yield from ask(ListComments(task.repository, issue.number))
        ids = (each.id for each in comments if has_event(settings.marker_key, each.body, event))
        shown = replace(shown, comment=max(ids, default=0))
    yield from _save(task.group, task.repository, shown)


def _write_request(proposal: Proposal, shown: ShownDiff) -> str:
    subject = "The next version of this pull request" if shown.pull else "A fix for this error"
    if proposal.fix.fixer == REVERT:
        subject = "The revert"
    again = " An earlier approval does not count for it." if shown.count > 1 else ""
    exempt = f" {HOW_TO_EXEMPT}" if proposal.exposure else ""
    diff = proposal.shown or show_changes(proposal.checked, Checkout({}), is_own=False)
    return (
        f"{subject} {shown.why}.{again} People with write access can also comment `/approve`.{exempt}"
        f"{explain_for_approval(proposal.fix, proposal.checked)}\n\n"
        f"The approval holds only for this diff:\n\n{diff}"
    )


def withdraw(shared: SharedState, group: str, repository: str) -> Steps[None]:
    """A further round no longer waits, because its change is given up."""
    if (shown := read_shown(shared, group, repository)) and shown.why:
        yield from _save(group, repository, replace(shown, why=""))


def _save(group: str, repository: str, shown: ShownDiff) -> Steps[None]:
    return save_decision(kinds.SHOWN, group, repository, value=shown)


def find_news(
    shared: SharedState, group: str, repository: str, before: ShownDiff | None
) -> Outcome | None:
    """The notification about a request that is newer than `before`."""
    shown = read_shown(shared, group, repository)
    if shown is None or (before and before.count == shown.count):
        return None
    return Outcome(group, repository, "filed", Reason.PULL_WAITS, shown.pull or shown.issue)


# Approve


def approve_error(shared: SharedState, repository: str, group: str) -> list[Change]:
    """The decisions for `aggregator pulls approve`. A revert waits in the error's issue, under a group of its own."""
    facts = shared.facts_about(group)
    numbers = {fact.number for key, fact in facts if key.repository.lower() == repository.lower()}
    if request := shared.read(kinds.REQUEST, group, repository):
        numbers.add(request.number)
    others = (each for number in sorted(numbers) for each in find_waiting(shared, repository, number))
    return approve_groups(shared, repository, [group]) or approve_groups(shared, repository, others)


def approve_groups(shared: SharedState, repository: str, groups: Iterable[str]) -> list[Change]:
    return [
        kinds.APPROVE.change(group, repository, value=asked.why)
        for group in dict.fromkeys(groups)
        if (asked := find_asked(shared, group, repository))
    ]


def approve_by_comment(
    shared: SharedState, repository: str, number: int, comment: int, group: str
) -> tuple[list[Change], str]:
    """The decisions and the answer for an `/approve` with the id `comment`, in an issue or pull request.

    If a fix and a revert both wait there, it means the last diff before it.
    """
    groups = (group, *find_waiting(shared, repository, number))
    found = {each: asked for each in groups if (asked := find_asked(shared, each, repository))}
    if not found:
        return [], "Nothing was approved, because no fix for this issue waits for an approval."
    seen = [each for each, asked in found.items() if not asked.issue or 0 < asked.comment < comment]
    if not seen:
        asked = max(found.values(), key=lambda each: each.comment)
        if not asked.comment:
            return [], f"Nothing was approved, because no comment shows the diff. The fix {asked.why}."
        return [], (
            "Nothing was approved, because your comment is older than the diff that waits. "
            f"Read it in #{asked.pull or asked.issue}, and comment `/approve` again."
        )
    group = max(seen, key=lambda each: found[each].comment)
    result = f"The commit on #{found[group].pull}" if found[group].pull else "The draft pull request"
    return approve_groups(shared, repository, [group]), f"Approved. {result} follows."
