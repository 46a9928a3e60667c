"""What the closing of an issue means.

| the issue was closed | meaning |
|---|---|
| by the filer, because a person resolved the error | fixed |
| with a label such as `stale`, or by an app as not planned | automatic: nobody has decided anything |
| as not planned, by a person with triage access | declined |
| as a duplicate, by its reason or by a comment (see `duplicates`) | the meaning of the original's closing |
| as a duplicate of an issue that a stranger has closed, or that is gone or hidden | fixed |
| as a duplicate, but an operator has split the two errors since | automatic |
| in any other way | fixed |

An app that closes an issue as completed usually acts for a person: it has merged a fix, or it mirrors another tracker.
"""

from collections.abc import Sequence
from typing import NamedTuple

from aggregator.base.reason import Reason
from aggregator.base.text import truncate
from aggregator.github.calls import (
    DuplicateOf,
    Issue,
    ReadReopening,
    ReadRights,
    Steps,
    ask,
    read_visible_issue,
    save_decision,
    try_ask,
)
from aggregator.issues.life.duplicate_comments import find_stated_original, read_discussion
from aggregator.issues.life.filed import Filed
from aggregator.issues.life.returns import Progress, find_progress
from aggregator.issues.life.stale import stale_labels
from aggregator.issues.listing import Work, event_of, has_comment, read_own_issue
from aggregator.issues.task import FilingSettings
from aggregator.issues.triage.lookups import describe_closing, find_log
from aggregator.knowledge.deploys.releases import count_before, failed_before
from aggregator.state import joined, kinds
from aggregator.state.closing import Closing, Meaning
from aggregator.state.duplicates import DuplicateMark
from aggregator.state.lookups import list_merges
from aggregator.state.triage import DETAIL_BYTES, KEPT, Deed, IssueLog

ORDER_MARK = "<!-- error-aggregator-order "  # begins the hidden line that `resolve` leaves in an issue
STEPS = 5  # the node follows this many links from a duplicate to its original


class Case(NamedTuple):
    """A group and its issue."""

    group: str
    number: int  # under which it was filed
    settings: FilingSettings
    filed: Filed
    settled: set[str]  # see `RetryState.settled_events`


def case_of(work: Work) -> Case:
    task, retry, settings, listed = work
    return Case(task.group, task.number, settings, listed.filed, retry.settled_events)


class Standing(NamedTuple):
    """The issue that stands for an error, after duplicates were followed."""

    issue: Issue
    closing: Closing | None = None  # None: it is open


def read_standing(case: Case, issue: Issue) -> Steps[Standing | Reason]:
    """Judge an issue that was just read, and record its closing. A reason says why its original cannot be judged."""
    original = (yield from _follow_duplicates(case, issue)) if is_duplicate(issue) else issue
    if isinstance(original, Reason):
        return original
    if original.open:
        yield from note_reopening(case, original)
        return Standing(original)
    if read_own_issue(case.settings, original):
        issue = original
    at = int(max(issue.closed_at, original.closed_at))
    recorded = case.filed.closing(case.group)
    if is_recorded(recorded, original, at):
        return Standing(issue, recorded)
    # A stranger can reopen and close an own issue again and again, so that it was always closed a moment ago.
    is_persons = original is not issue and not (is_app(original.closed_by) or is_automatic(original))
    if is_persons and not (yield from may_triage(case, original, original.closed_by)):
        original, at = issue, int(issue.closed_at)
        if is_recorded(recorded, original, at):
            return Standing(issue, recorded)
    return Standing(issue, (yield from record_closing(case, original, at)))


def record_closing(case: Case, issue: Issue, at: int, order: int = 0) -> Steps[Closing]:
    """`order`: the `at` of the `Resolution` that the closing carries out."""
    filed = case.filed
    meaning = "fixed" if order else (yield from find_meaning(case, issue))
    earlier = filed.closing(case.group)
    if earlier and earlier.order > order and is_recorded(earlier, issue, at):
        return earlier  # the order was carried out meanwhile
    spans = filed.spans(case.group, at)
    closing = Closing(
        number=case.number,
        issue=address_of(issue),
        at=at,
        reason=issue.state_reason,
        meaning=meaning,
        releases=failed_before(spans, order / 1000 or at, filed.window) if meaning == "fixed" else (),
        counted=count_before(spans, at, filed.window),
        by=issue.closed_by,
        stale=bool(stale_labels(issue)),
        order=order,
        is_undone=meaning == "automatic" and (yield from _is_undone(case, issue)),
    )
    if filed.is_main(case.group, case.number):
        if earlier and earlier.at != at:  # no node saw it open in between
            yield from save_log(case, Progress(), [describe_closing(earlier)])
        yield from save_decision(kinds.CLOSING, *filed.names(case.group), value=closing)
    return closing


def note_reopening(case: Case, issue: Issue) -> Steps[None]:
    """The issue is open. If a closing is recorded, ask GitHub who has ended it."""
    if closing := case.filed.closing(case.group):
        found = yield from try_ask(ReadReopening(issue.repository, issue.number))
        at, by = found or (closing.at, "")
        # A closed original may have become the duplicate of an open issue, and then nobody has reopened anything.
        was_reopened = address_of(issue) == closing.issue or (found and at >= closing.at)
        if case.filed.closing(case.group) == closing:  # else it was closed again meanwhile
            yield from record_reopening(case, at, by, address_of(issue) if was_reopened else "")


def record_reopening(
    case: Case, at: float, by: str | None = None, reopened: str | None = None
) -> Steps[None]:
    """Move the closing into the log. `at`: Unix seconds. `by`: a login; None: the filer, because of a return.

    `reopened` names the issue, which is by default the one that was closed. For example, the closing may be about a
    person's #5, while the filer reopens its duplicate #2. An empty name logs only the closing.
    """
    if closing := case.filed.closing(case.group):
        deeds = [closed := describe_closing(closing)]
        detail = closed.detail if reopened is None else truncate(reopened, DETAIL_BYTES)
        if detail and closing.number == case.number:  # else it was refiled
            action = "return" if by is None and not closing.is_undone else "reopen"
            deeds.append(Deed(max(int(at * 1000), closed.at + 1), action, by or "", detail=detail))
        log = find_log(case.filed.shared, case.group, case.filed.repository)
        yield from save_log(case, progress_of(case), [] if closed in log.deeds else deeds)
        yield from forget_closing(case.filed, case.group)


def save_log(case: Case, progress: Progress, deeds: Sequence[Deed] = (), obeyed: int = 0) -> Steps[None]:
    filed = case.filed
    old = find_log(filed.shared, case.group, filed.repository)
    log = IssueLog(
        number=case.number,
        obeyed=max(obeyed, old.obeyed),
        returned=round(progress.closed_at * 1000) if progress.state == "returned" else 0,
        regression=progress.is_regression,
        deeds=tuple(dict.fromkeys([*old.deeds, *deeds]))[-KEPT:],
    )
    yield from save_decision(kinds.ISSUE_LOG, *filed.names(case.group), value=log)


def progress_of(case: Case) -> Progress:
    filed, grace = case.filed, case.settings.closing_grace
    return find_progress(case.group, filed.repository, filed.known, filed.policy, grace, filed.window)


def forget_closing(filed: Filed, group: str) -> Steps[None]:
    if filed.closing(group):
        yield from save_decision(kinds.CLOSING, *filed.names(group), value=None)


def find_meaning(case: Case, issue: Issue) -> Steps[Meaning]:
    if (issue.closed_by, issue.state_reason) == (
        case.settings.login,
        "completed",
    ) and ORDER_MARK in issue.body:
        return "fixed"  # it was resolved under a name that it has lost in a split
    if is_automatic(issue) or (is_duplicate(issue) and (yield from _find_left_original(case, issue))):
        return "automatic"
    if issue.state_reason != "not_planned":
        return "fixed"
    filed = case.filed
    if filed.suppressed(case.group) == Reason.NOT_PLANNED.name and not filed.closing(case.group):
        return (
            "declined"  # An earlier release has checked the rights, and the person may have left since.
        )
    return "declined" if (yield from may_triage(case, issue, issue.closed_by)) else "fixed"


def may_triage(case: Case, issue: Issue, login: str) -> Steps[bool]:
    """If the issue was moved, GitHub may not tell the rights in its new repository. Those in ours count, too."""
    for repository in dict.fromkeys((case.filed.repository, issue.repository)):
        if (yield from ask(ReadRights(repository, login))).triage:
            return True
    return False


def is_recorded(closing: Closing | None, issue: Issue, at: float) -> bool:
    found = address_of(issue), int(at), issue.state_reason
    return closing is not None and (closing.issue, closing.at, closing.reason) == found


def address_of(issue: Issue) -> str:
    return f"{issue.repository}#{issue.number}"


def is_automatic(issue: Issue) -> bool:
    is_dropped_by_app = is_app(issue.closed_by) and issue.state_reason != "completed"
    return not is_duplicate(issue) and (is_dropped_by_app or bool(stale_labels(issue)))


def is_app(login: str) -> bool:
    return login.endswith("[bot]")


# Duplicates


def is_duplicate(issue: Issue) -> bool:
    return not issue.open and issue.state_reason == "duplicate"


def find_original(case: Case, issue: Issue) -> Steps[Issue | None]:
    """The end of the chain of duplicates; `issue` itself if the chain does not count; None if it has no end."""
    original = yield from _follow_duplicates(case, issue)
    return None if isinstance(original, Reason) else original


def _follow_duplicates(case: Case, issue: Issue) -> Steps[Issue | Reason]:
    original, number = issue, (yield from _find_own_original(case, issue))
    for step in range(STEPS):
        if not isinstance(number, int):
            break
        found = (yield from read_visible_issue(original.repository, number)) if number else None
        if found is None or (step == 0 and (yield from was_split(case, issue, found))):
            return issue
        original, number = found, (yield from _find_next_original(case, issue, found))
        if not is_duplicate(original) and not number:
            return original
        # Its author can make it a duplicate of any issue, even after a maintainer has closed it.
        is_ours = read_own_issue(case.settings, original)
        if not is_ours and not (yield from may_triage(case, original, original.author)):
            return issue
    return Reason.DUPLICATE_ELSEWHERE if isinstance(number, str) else Reason.DUPLICATE_LOST


def _find_own_original(case: Case, issue: Issue) -> Steps[int | str | None]:
    """The answer of `DuplicateOf` for the error's own issue. Its mark also knows the original that a comment names."""
    if mark := _find_mark(case, issue):
        return mark.original
    return (yield from ask(DuplicateOf(issue.repository, issue.number)))


def _find_next_original(case: Case, issue: Issue, original: Issue) -> Steps[int | str | None]:
    """The answer of `DuplicateOf` for the original of `issue`, which a comment may call a duplicate, too."""
    if is_duplicate(original):
        return (yield from ask(DuplicateOf(original.repository, original.number)))
    if original.open or read_own_issue(case.settings, original):
        return 0
    is_judged = is_recorded(
        case.filed.closing(case.group), original, max(issue.closed_at, original.closed_at)
    )
    if is_judged:
        return 0
    discussion = yield from read_discussion(original, case.settings)
    return (yield from find_stated_original(original, discussion))


def _find_mark(case: Case, issue: Issue) -> DuplicateMark | None:
    is_own = (issue.repository, issue.number) == (case.filed.repository, case.number)
    return case.filed.find_duplicate(case.group, case.number) if is_own else None


def _is_undone(case: Case, issue: Issue) -> Steps[bool]:
    """Whether a split has ended the merge for which this issue was closed, and nobody has closed the merged error."""
    shared = case.filed.shared
    merges = (each for name in joined(shared, case.group) for each in list_merges(shared, name))
    # A filer that knows of no split may simply lack the merge.
    if not is_duplicate(issue) or all(each.value for each in merges):
        return False
    original = yield from _find_left_original(case, issue)
    if original is None:
        return False
    is_decided = not (original.open or is_duplicate(original) or is_automatic(original))
    return not is_decided or original.closed_at < issue.closed_at


def _find_left_original(case: Case, issue: Issue) -> Steps[Issue | None]:
    number = yield from _find_own_original(case, issue)
    if not number or isinstance(number, str):
        return None
    original = yield from read_visible_issue(issue.repository, number)
    return original if original and (yield from was_split(case, issue, original)) else None


def was_split(case: Case, issue: Issue, original: Issue) -> Steps[bool]:
    """Whether the errors of the two issues were merged when `issue` was closed, and are not merged any more.

    Without a mark, only the filer's comment tells. This process looks for it only once, because strangers can make the
    list of comments long.
    """
    if mark := _find_mark(case, issue):
        return bool(mark.group) and mark.group not in joined(case.filed.shared, case.group)
    other = read_own_issue(case.settings, original)
    if other and other.group in joined(case.filed.shared, case.group):
        return False
    event = event_of(issue.number, original.number)
    by_person = f"not-{event}-{int(issue.closed_at)}"
    if by_person in case.settled:
        return False
    by_us = yield from has_comment(case.settings, issue, event)
    if not by_us:
        case.settled.add(by_person)
    return by_us
