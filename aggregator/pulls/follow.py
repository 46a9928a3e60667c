"""Follow a pull request to its end: mark it as ready for review, try again, or note that it was merged or closed."""

from collections.abc import Collection, Iterable
from typing import Any, NamedTuple

from msgspec.structs import replace

from aggregator.counts.tally import UserRelease
from aggregator.github import EditIssue, ReadIssue, Rejected, Steps, ask
from aggregator.issues.knowledge import Knowledge, all_totals, signatures_of
from aggregator.issues.listing import DAY, comment_once
from aggregator.issues.task import FilingSettings
from aggregator.pulls.calls import HIDDEN, AddLabels, MarkReady, Pull, ReadChecks, RemoveLabel
from aggregator.pulls.propose import (
    MANUAL,
    Proposal,
    commit_of,
    limit_paths,
    recover_pushes,
    save,
    why_wrong,
)
from aggregator.pulls.restraint import why_ask
from aggregator.state import PullRecord
from aggregator.steps import Slowly
from aggregator.text import join_with_and

ATTEMPTS = 3
RELEASES = 10  # that a record names, because other nodes refuse a large decision
STALE = 14 * DAY
GOOD = frozenset({"success", "neutral", "skipped"})
# these need a person or more time, and say nothing about the change
UNDECIDED = frozenset({"pending", "action_required", "cancelled", "stale"})


def judge_checks(results: Collection[str]) -> str:
    """`green`, `red`, or nothing if that is not decided. No check at all is not green."""
    if set(results) - GOOD - UNDECIDED:
        return "red"
    return "green" if "success" in results and GOOD.issuperset(results) else ""


def read_verdict(repository: str, sha: str) -> Steps[tuple[str, str]]:
    """The verdict on the checks that the token can read, and a sentence about the others, if there may be any."""
    results = yield from ask(ReadChecks(repository, sha))
    missing = [f"`{each.removeprefix(HIDDEN)}: read`" for each in results if each.startswith(HIDDEN)]
    unseen = f"the token lacks {join_with_and(missing)}, so it may not see all checks" if missing else ""
    return judge_checks([each for each in results if not each.startswith(HIDDEN)]), unseen


class Followed(NamedTuple):
    record: PullRecord
    failed: bool = False  # its checks are red, and another attempt may help


class OpenPull(NamedTuple):
    """An open pull request of ours."""

    repository: str
    group: str
    record: PullRecord
    releases: frozenset[UserRelease]  # see `known_releases`


def known_releases(group: str, known: Knowledge) -> Slowly[frozenset[UserRelease]]:
    """The releases that a merged fix excuses: none if several users have reported the error.

    A fix comes from the sample of one user. It must not silence the errors of another one.
    """
    totals = yield from all_totals(signatures_of(group, known), known)
    users = {user for total in totals for user in total.users}
    return totals[0].user_releases if len(users) == 1 else frozenset()


def resume(old: PullRecord, pull: Pull) -> PullRecord | None:
    """The record of a pull request of ours that was reopened or never recorded. None: `old` is right."""
    if not pull.open and not pull.merged:
        return None
    if not old.number:  # a lost answer or a partition; `follow` adds the commits and files
        return PullRecord("draft", old.fixer, int(pull.created_at), pull.number)
    if old.number == pull.number and old.state in ("rejected", "ignored"):
        state = {"": "draft", "green": "ready", "red": "failed"}[old.checks]
        return replace(old, state=state, reopened=True)
    return None


def follow(this: OpenPull, pull: Pull, settings: FilingSettings, now: float) -> Steps[Followed]:
    """Do what is due. `pull`: as GitHub shows it now. `now`: Unix seconds on GitHub's clock."""
    record, repository = this.record, this.repository
    if record.state == "draft" and pull.head != record.head:
        record = yield from recover_pushes(repository, record)
        if record != this.record:
            this = this._replace(record=(yield from save(this.group, repository, record)))
    untouched = pull.head == record.head
    if pull.merged:
        state = "merged" if untouched or record.state == "assigned" else "merged-changed"
        releases = tuple(sorted(this.releases)[:RELEASES])
        return Followed((yield from update(this, state=state, releases=releases)))
    if not pull.open:
        # We close only drafts without commits of people. The answer to that may have been lost.
        ignored = pull.draft and untouched and pull.closed_at - record.at >= STALE
        return Followed((yield from update(this, state="ignored" if ignored else "rejected")))
    if record.state == "assigned" and now - record.at >= STALE:  # so Copilot may get the next issue
        return Followed((yield from update(this, state="ignored")))
    if record.state == "ready" or pull.unfinished:
        return Followed(record)
    verdict, unseen = yield from read_verdict(repository, pull.head)
    checks = (verdict or record.checks) if record.state == "assigned" else record.checks
    if (unseen, checks) != (record.why, record.checks):
        this = this._replace(record=(yield from update(this, why=unseen, checks=checks)))
    if record.state == "assigned":  # it is Copilot's
        return Followed(this.record)
    return (yield from follow_checks(this, pull, verdict, settings, now))


def follow_checks(
    this: OpenPull, pull: Pull, verdict: str, settings: FilingSettings, now: float
) -> Steps[Followed]:
    record, repository = this.record, this.repository
    untouched = pull.head == record.head
    if verdict == "green":
        if record.why:
            text = f"The visible checks are green, but {record.why}. Look at them before you merge."
            yield from comment(this, settings, "unseen", text)
        if pull.draft:
            yield from ask(MarkReady(repository, pull.number, pull.node_id))
        if record.state == "failed":
            yield from ask(RemoveLabel(repository, pull.number, MANUAL))
        return Followed((yield from update(this, state="ready", checks=record.checks or "green")))
    if pull.draft and untouched and not record.reopened and now - record.at >= STALE:
        text = "Nobody has pushed to this draft for 14 days, so it was closed. Reopen it if you need it."
        yield from comment(this, settings, "stale", text)
        yield from ask(EditIssue(repository, pull.number, open=False))
        return Followed((yield from update(this, state="ignored")))
    if verdict != "red" or not untouched or record.state == "failed":
        return Followed(record)
    if record.attempt >= ATTEMPTS:
        return Followed((yield from give_up(this, settings)))
    return Followed(record, failed=True)


def try_again(
    this: OpenPull, proposal: Proposal | None, protected: Iterable[str], settings: FilingSettings
) -> Steps[PullRecord]:
    """Put another fix on the branch, if there is one that needs no new approval."""
    record = this.record
    if proposal is None or proposal.diff or why_wrong(proposal.checked):
        return (yield from give_up(this, settings))
    changes = proposal.checked.changes
    if why_ask(changes, protected) and any(change.path not in record.files for change in changes):
        return (yield from give_up(this, settings))
    try:
        sha = yield from ask(commit_of(proposal, record.head))
    except Rejected:  # or else every run would make the fix again, and an engine costs money
        sha = record.head
    if sha == record.head:
        return (yield from give_up(this, settings))
    files = limit_paths(change.path for change in changes)
    return (
        yield from update(
            this, fixer=proposal.fix.fixer, head=sha, attempt=record.attempt + 1, files=files
        )
    )


def give_up(this: OpenPull, settings: FilingSettings) -> Steps[PullRecord]:
    """No further attempt makes sense: tell a person, once."""
    text = (
        "The checks on this pull request are failing, and another attempt would not help. Please "
        "push to its branch, or close it. If the checks pass, the draft is marked ready for review."
    )
    yield from comment(this, settings, "failed", text)
    yield from ask(AddLabels(this.repository, this.record.number, (MANUAL,)))
    return (yield from update(this, state="failed", checks="red"))


def comment(this: OpenPull, settings: FilingSettings, event: str, text: str) -> Steps[None]:
    """Comment on the pull request, once for each event."""
    issue = yield from ask(ReadIssue(this.repository, this.record.number))
    if issue is not None:
        event = f"pull-{event}-{this.record.number}"
        yield from comment_once(settings, issue, event, text, set())


def update(this: OpenPull, **changes: Any) -> Steps[PullRecord]:
    """Record what has changed."""
    return save(this.group, this.repository, replace(this.record, **changes))
