"""Records that a person has closed one of our issues as a duplicate, or has undone that closing.

| a person | the filer |
|---|---|
| closes an issue as a duplicate of a person's issue or of an outage | records the original (see `closings`) |
| closes it as a duplicate of the issue of another error | also merges the errors, and keeps the original open |
| reopens the duplicate, or removes its mark | withdraws that merge |

The filer records a `DuplicateMark` for each closing by a person, also for an ordinary one, because the comment
"Duplicate of #12" may follow within an hour. A closing that was recorded without a mark keeps its meaning: either the
filer closed that issue itself, or an earlier release has judged it.
"""

from collections.abc import Mapping

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.github.calls import (
    DuplicateOf,
    Issue,
    ReadIssue,
    ReadReopening,
    SaveOrder,
    Steps,
    ask,
    read_visible_issue,
    save_decision,
    try_ask,
)
from aggregator.github.failures import Failure
from aggregator.issues.life.closings import (
    Case,
    address_of,
    forget_closing,
    is_app,
    is_duplicate,
    is_recorded,
)
from aggregator.issues.life.duplicate_comments import (
    LATEST,
    find_stated_original,
    is_closed_by_filer,
    read_discussion,
)
from aggregator.issues.life.filed import Filed, FiledIssue
from aggregator.issues.task import FilingSettings
from aggregator.issues.triage.duplicate_merges import merge_duplicate, separate_duplicate
from aggregator.issues.triage.mutes import read_mute_terms
from aggregator.issues.triage.orders import groups_of_issue
from aggregator.state import canonical, joined, kinds
from aggregator.state.duplicates import FOLLOWERS, DuplicateMark
from aggregator.state.outages import is_outage

_RENEWED = 50  # One run looks at this many outdated marks, and later runs look at the others.


def renew_marks(
    filed: Filed, issues: Mapping[FiledIssue, Issue], settings: FilingSettings
) -> Steps[set[str]]:
    """Follow the reopenings and the late comments that the list shows. This raises only failures that stop the run.

    Returns the canonical groups whose merges have changed, because their tasks are outdated.
    """
    outdated = [each for each, issue in issues.items() if _is_outdated(filed.mark_of(each), issue)]
    # A reopening goes first, because a person may swap two issues: reopen one, and close the other as its duplicate.
    outdated.sort(key=lambda each: (not issues[each].open, -issues[each].updated_at))
    changed = set[str]()
    for known in outdated[:_RENEWED]:
        issue, mark, before = issues[known], filed.mark_of(known), joined(filed.shared, known.group)
        try:
            if mark and issue.updated_at <= mark.updated_at:  # The list may lag behind the mark.
                issue = yield from try_ask(ReadIssue(filed.repository, known.number))
            if issue and (yield from _update_mark(filed, known, issue, settings)):
                changed |= before | joined(filed.shared, known.group)
        except Failure as failure:
            if failure.stops and failure.reason is not Reason.GITHUB_AWAY:
                raise
    return changed


def _is_outdated(mark: DuplicateMark | None, issue: Issue) -> bool:
    """A new closing of an issue that was no duplicate can wait until the run has created its issues."""
    if mark is None or _is_current(mark, issue):
        return False
    return bool(mark.original) or _is_same_closing(mark, issue)


def _is_same_closing(mark: DuplicateMark, issue: Issue) -> bool:
    return not issue.open and mark.closed_at == int(issue.closed_at)


def _is_current(mark: DuplicateMark, issue: Issue) -> bool:
    if not _is_same_closing(mark, issue) or mark.reason != issue.state_reason:
        return False
    # GitHub's *Undo* can come at any time, and adds no comment.
    if mark.original or is_duplicate(issue):
        return (mark.updated_at, mark.comments) == (int(issue.updated_at), issue.comments)
    return mark.comments == issue.comments or mark.updated_at > mark.closed_at + LATEST


def mark_issue(case: Case, issue: Issue) -> Steps[Issue | None]:
    """Update the mark of an issue that was just read, and return the issue as `Filed.interpret` does.

    None means that errors were merged or separated, so the caller's knowledge about the group is outdated.
    """
    filed, known = case.filed, case.filed.find(case.group, case.number)
    if known is None or not known.matches(issue, case.settings.login):
        return issue
    has_regrouped = yield from _update_mark(filed, known, issue, case.settings)
    return None if has_regrouped else filed.interpret(known, issue)


def _update_mark(filed: Filed, known: FiledIssue, issue: Issue, settings: FilingSettings) -> Steps[bool]:
    """Bring the mark of this issue up to date. Returns whether that has merged or separated two errors."""
    old = filed.mark_of(known)
    if old and _is_current(old, issue):
        return False
    new = yield from _read_mark(filed, known, issue, old, settings)
    if old and new and _is_same_closing(old, issue) and old.original == new.original:
        # Only a new closing merges the errors again after a `split`.
        renewed = replace(old, reason=new.reason, updated_at=new.updated_at, comments=new.comments)
        yield from _save(filed, known, renewed)
        return False
    was_separated = bool(old) and (yield from _withdraw(filed, known, issue))
    if new and new.original:
        return (yield from _record_original(filed, known, issue, new)) or was_separated
    if new:
        yield from _save(filed, known, new)
    return was_separated


def _save(filed: Filed, known: FiledIssue, mark: DuplicateMark | None) -> Steps[None]:
    return save_decision(kinds.DUPLICATE, known.group, filed.repository, value=mark)


# Reading a closing


def _read_mark(
    filed: Filed, known: FiledIssue, issue: Issue, old: DuplicateMark | None, settings: FilingSettings
) -> Steps[DuplicateMark | None]:
    """None means that the issue is open, was moved, was closed by the filer, or has a closing without a mark."""
    if issue.open or issue.repository != filed.repository:
        return None
    if not (old and _is_same_closing(old, issue)) and _is_judged(filed, known, issue):
        return None
    if is_app(issue.closed_by) and issue.closed_by in (settings.login, issue.author):
        return None
    discussion = yield from read_discussion(issue, settings)
    if is_closed_by_filer(discussion):
        return None
    original = (
        (yield from ask(DuplicateOf(issue.repository, issue.number))) if is_duplicate(issue) else 0
    )
    number = original if isinstance(original, int) else 0
    return DuplicateMark(
        number=known.number,
        closed_at=int(issue.closed_at),
        reason=issue.state_reason,
        updated_at=int(issue.updated_at),
        comments=issue.comments,
        original=number or (yield from find_stated_original(issue, discussion)),
    )


def _is_judged(filed: Filed, known: FiledIssue, issue: Issue) -> bool:
    closing = filed.closing(known.group)
    if closing is None or closing.number != known.number:
        return False
    is_about_original = closing.issue != address_of(issue) and closing.at >= int(issue.closed_at)
    return is_recorded(closing, issue, issue.closed_at) or (is_duplicate(issue) and is_about_original)


# Merging and separating


def _record_original(filed: Filed, known: FiledIssue, issue: Issue, mark: DuplicateMark) -> Steps[bool]:
    """Returns whether it has merged two errors."""
    shared, repository = filed.shared, filed.repository
    other = yield from _find_mergeable(filed, known, mark.original)
    if other is None or other.group in joined(shared, known.group):
        # The comment may have come after the closing was recorded.
        if filed.is_main(known.group, known.number):
            yield from forget_closing(filed, known.group)
        yield from _save(filed, known, replace(mark, group=other.group if other else ""))
        return False
    mute = read_mute_terms(shared, canonical(shared, known.group))
    issues = filter(None, map(filed.issue_of, joined(shared, known.group) - {known.group}))
    followers = tuple(sorted(each.number for each in issues)[:FOLLOWERS])
    mark = replace(
        mark, group=other.group, has_merged=True, mute=mute and dict(mute), followers=followers
    )
    changes = merge_duplicate(filed, known.group, other.group)
    stored = shared.find(kinds.MUTE, known.group)
    is_replaced = any(each[:2] == (kinds.MUTE.name, known.group) for each in changes)
    mark = replace(mark, mute_version=(stored.version if stored else 0) + is_replaced)
    changes.append(kinds.DUPLICATE.change(known.group, repository, value=mark))
    subject, groups = f"{address_of(issue)} by {issue.closed_by}", (known.group, other.group)
    yield from ask(SaveOrder("merge", subject, tuple(changes), issue.closed_by, groups))
    return True


def _find_mergeable(filed: Filed, known: FiledIssue, number: int) -> Steps[FiledIssue | None]:
    """The issue with this number, if it is the present issue of an error of the fleet. Outages are never merged."""
    groups = groups_of_issue(filed.shared, filed.repository, number).values()
    other = next(filter(None, (filed.find(group, number) for group in groups)), None)
    if other is None or is_outage(other.group) or is_outage(known.group):
        return None
    original = yield from read_visible_issue(filed.repository, number)
    if original is None:
        return None
    if original.open:  # It may have been a duplicate of `known` until a moment ago.
        yield from _withdraw(filed, other, original)
    return other


def _withdraw(filed: Filed, known: FiledIssue, issue: Issue) -> Steps[bool]:
    """The issue is no longer the duplicate that its mark describes. Returns whether that has separated two errors."""
    mark = filed.mark_of(known)
    if mark is None or not mark.original:
        return False
    if not separate_duplicate(filed.shared, known.group, mark):
        yield from _save(filed, known, None)
        return False
    reopening = (
        (yield from try_ask(ReadReopening(issue.repository, issue.number))) if issue.open else None
    )
    by = reopening[1] if reopening else ""
    changes = separate_duplicate(filed.shared, known.group, mark)
    changes.append(kinds.DUPLICATE.change(known.group, filed.repository, value=None))
    yield from ask(SaveOrder("split", address_of(issue), tuple(changes), by, (known.group, mark.group)))
    return True
