"""The issue exists and the error was seen again.

| the issue is | action |
|---|---|
| open, ours | update its first line when the count gains a digit, and once a day |
| closed as completed, and the error occurred after that | reopen it |
| closed as not planned, by someone with write access | never file again, unless a person reopens it |
| closed as a duplicate of an issue of ours | continue with that one |
| closed as a duplicate of another issue | reopen it if the error occurs after a maintainer closed that one |
| closed as a duplicate of an issue that a stranger has closed, or that is gone | as if closed as completed |
| closed by us as a duplicate, but an operator has split the two errors since | as if closed as completed |
| deleted | never file again, unless an operator refiles |
| moved | follow once, if this fleet may write there |

The list of the run is good enough to see that nothing is to be done. Before a write, the issue is read.

Everything that follows a closing happens once for each closing. Comments carry the closing time in their event, and the
first line counts the reopenings. After `flap_limit` of them a person decides.
"""

from msgspec.structs import replace

from aggregator.github import (
    DuplicateOf,
    EditIssue,
    Elapsed,
    Issue,
    ReadClaim,
    ReadIssue,
    ReadRights,
    Rejected,
    SaveDecision,
    Steps,
    ask,
    try_ask,
)
from aggregator.issues import render
from aggregator.issues.listing import Work, comment_once, event_of, group_of, has_comment, is_own
from aggregator.issues.render import needs_update, read_status, replace_status, status_line, status_of
from aggregator.issues.task import Outcome
from aggregator.reason import Reason
from aggregator.state import issue_subject

STEPS = 5  # the node follows this many links from a duplicate to its original
SOON = 1.0  # seconds until an error that is filed anew is looked at again


def update_known(work: Work) -> Steps[Outcome]:
    """Update the issue in the shared state, if GitHub knows it for this group.

    A repository may be deleted and made again under the same name. The number then belongs to nobody, or to a stranger.
    So if the list does not show the issue, its claim is read. If the claim names an issue, that one counts. If the
    claim says anything else, another process is at work. If there is no claim twice, two minutes apart, the error is
    due again.
    """
    task, retry, settings, listed = work
    if listed.shows(task):
        return (yield from update_issue(work, listed.by_number[task.number]))
    bundle = task.bundle
    known, claimed = dict[int, str](), False  # by number: the login that created it
    for group in sorted(bundle.groups):
        head = yield from ask(ReadClaim(bundle.repository, group))
        claimed = claimed or head is not None
        if head is not None and head.state == "filed" and head.generation >= bundle.generation_of(group):
            known[head.number] = head.login
    found = listed.find(task)
    if found is not None and not known:
        known[found.issue.number] = found.issue.author
    if known:
        number = task.number if task.number in known else min(known)
        task = replace(task, number=number, holder=known[number])
        return (yield from update_issue(work._replace(task=task), listed.by_number.get(number)))
    if claimed:
        return task.outcome("filed", Reason.CLAIMED_BY_OTHER, task.number)
    wait = settings.relist_gap - retry.missing_for((yield from ask(Elapsed())))
    if wait > 0:
        return task.outcome("waiting", Reason.UNCONFIRMED, task.number, again=wait)
    for group in sorted(bundle.groups, key=lambda each: (bundle.generation_of(each) > 0, each)):
        subject = issue_subject(group, bundle.repository)
        yield from ask(SaveDecision("generation", subject, bundle.generation_of(group) + 1))
    return task.outcome("waiting", Reason.REFILED, again=SOON)


def update_issue(work: Work, listed: Issue | None) -> Steps[Outcome]:
    """Apply the table to issue `task.number`. `listed`: the issue as the run's list shows it."""
    task, retry, settings, _ = work
    if listed is not None:
        retry.missing_at = None
        if needs_nothing(work, listed):
            return leave_alone(work, listed)
    try:
        issue = yield from ask(ReadIssue(task.repository, task.number))
    except Rejected as failure:
        if failure.reason is not Reason.GONE:
            raise
        return (yield from never_file(work, Reason.GONE))
    if issue is not None:
        retry.missing_at = None
        return (yield from follow_table(work, issue))
    # a new issue may be missing for seconds
    wait = settings.relist_gap - retry.missing_for((yield from ask(Elapsed())))
    if wait > 0:
        return task.outcome("filed", Reason.MISSING, task.number, again=wait)
    return (yield from never_file(work, Reason.GONE))


def follow_table(work: Work, issue: Issue) -> Steps[Outcome]:
    """Apply the table to an issue that was just read."""
    task = work.task
    if issue.repository.lower() not in {task.repository.lower(), *work.settings.repositories}:
        return task.outcome("refused", Reason.TRANSFERRED, issue.number)
    if issue.open:
        return (yield from update_open(work, issue))
    if is_duplicate(issue):
        return (yield from follow_duplicate(work, issue))
    if issue.state_reason == "not_planned":
        rights = yield from ask(ReadRights(issue.repository, issue.closed_by))
        if rights.write:
            return (yield from never_file(work, Reason.NOT_PLANNED))
    return (yield from reopen(work, issue))


def update_open(work: Work, issue: Issue) -> Steps[Outcome]:
    task, settings = work.task, work.settings
    old = read_status(issue.body)
    new = status_of(task.bundle, task.now, old)
    if not is_own(work, issue) or not needs_update(old, new, settings.update_interval):
        return leave_alone(work, issue)
    body = replace_status(issue.body, status_line(task.bundle, new))
    if body == issue.body:  # a person's words left no room for the line
        return task.outcome("filed", Reason.UP_TO_DATE, issue.number)
    yield from ask(EditIssue(issue.repository, issue.number, body=body))
    return task.outcome("filed", Reason.UPDATED, issue.number)


def never_file(work: Work, reason: Reason) -> Steps[Outcome]:
    """Decide that this group is never filed again by itself in this repository."""
    task = work.task
    subject = issue_subject(task.group, task.repository)
    yield from ask(SaveDecision("suppress", subject, reason.name))
    return task.outcome("refused", reason, task.number)


def leave_alone(work: Work, issue: Issue) -> Outcome:
    """Nothing to do now. An update that waits for its hour is looked at again at every tick until it is made."""
    task = work.task
    if not issue.open:
        return task.outcome("filed", Reason.CLOSED_QUIET, issue.number)
    due = needs_update(read_status(issue.body), status_of(task.bundle, task.now), 0.0)
    later = due and is_own(work, issue)
    again = work.settings.update_interval if later else 0.0
    return task.outcome("filed", Reason.UP_TO_DATE, issue.number, again=again)


def needs_nothing(work: Work, listed: Issue) -> bool:
    """Whether the list alone shows that nothing is to be done."""
    if not listed.open:
        return listed.state_reason == "completed" and not occurred_after(work, listed)
    old = read_status(listed.body)
    new = status_of(work.task.bundle, work.task.now)
    up_to_date = old is not None and not needs_update(old, new, work.settings.update_interval)
    return up_to_date and is_own(work, listed)


def occurred_after(work: Work, issue: Issue) -> bool:
    """Whether the error occurred later than closing plus the grace, and in a release that may have the merged fix."""
    total = work.task.bundle.total
    # An occurrence without a release may come from the fixed code.
    all_named = sum(total.releases.values()) >= total.count
    if all_named and total.user_releases and total.user_releases <= work.task.bundle.unfixed:
        return False
    return total.last > issue.closed_at + work.settings.closing_grace


# The issue was closed as a duplicate


def follow_duplicate(work: Work, issue: Issue) -> Steps[Outcome]:
    """Continue with the issue at the end of the chain of duplicates that begins with this one."""
    original = issue
    for step in range(STEPS):
        number = yield from ask(DuplicateOf(original.repository, original.number))
        if number is None:
            break
        found = (yield from try_ask(ReadIssue(original.repository, number))) if number else None
        if found is None or (step == 0 and (yield from was_split(work, issue, found))):
            return (yield from reopen(work, issue))
        original = found
        if not is_duplicate(original):
            return (yield from follow_original(work, issue, original))
        # Its author can make it a duplicate of any issue, even after a maintainer has closed it.
        if not group_of(work, original):
            rights = yield from ask(ReadRights(original.repository, original.author))
            if not rights.triage:
                return (yield from reopen(work, issue))
    return work.task.outcome("filed", Reason.DUPLICATE_LOST, issue.number)


def follow_original(work: Work, issue: Issue, original: Issue) -> Steps[Outcome]:
    if group_of(work, original):
        return (yield from follow_table(work, original))
    if original.open:
        return leave_alone(work, original)
    if not occurred_after(work, original):
        # its author can reopen and close it again and again, so that it was always closed a moment ago
        rights = yield from ask(ReadRights(original.repository, original.closed_by))
        if rights.triage:
            return leave_alone(work, original)
    return (yield from reopen(work, issue))


def is_duplicate(issue: Issue) -> bool:
    return not issue.open and issue.state_reason == "duplicate"


def was_split(work: Work, issue: Issue, original: Issue) -> Steps[bool]:
    """Whether this fleet closed `issue` because two errors were merged, and they are not merged any more.

    If a person closed it, this process looks only once, because strangers can make the list of comments long.
    """
    if not is_own(work, issue) or is_own(work, original):
        return False
    event = event_of(issue.number, original.number)
    settled = work.retry.settled_events
    by_person = f"not-{event}-{int(issue.closed_at)}"
    if by_person in settled:
        return False
    by_us = yield from has_comment(work.settings, issue, event)
    if not by_us:
        settled.add(by_person)
    return by_us


# The issue was closed, and the error is back


def reopen(work: Work, issue: Issue) -> Steps[Outcome]:
    """Reopen the issue if the error occurred after the closing, but not more often than `flap_limit`."""
    task, retry, settings, _ = work
    if not occurred_after(work, issue):
        return leave_alone(work, issue)
    closing = f"{issue.number}-{int(issue.closed_at)}"
    flapping = f"flapping-{closing}"
    if flapping in retry.settled_events:
        return task.outcome("filed", Reason.FLAPPING, issue.number)
    old = read_status(issue.body)
    reopened = old.reopened if old else 0
    counts = render.summary(task.bundle, status_of(task.bundle, task.now))
    if reopened >= settings.flap_limit:
        text = (
            f"This issue was already reopened {reopened} times, so it stays closed. "
            f"The error occurred again: {counts}.\n\nReopen the issue if the error still needs a fix."
        )
        yield from comment_once(settings, issue, flapping, text, retry.settled_events)
        return task.outcome("filed", Reason.FLAPPING, issue.number)
    text = f"This error occurred again after the issue was closed: {counts}."
    yield from comment_once(settings, issue, f"recurred-{closing}", text, retry.settled_events)
    body = None  # the text of an issue that is not about this group is left alone
    if is_own(work, issue):
        status = replace(status_of(task.bundle, task.now, old), reopened=reopened + 1)
        body = replace_status(issue.body, status_line(task.bundle, status))
    # One PATCH with absolute values opens the issue and counts it, so repeating it is safe.
    yield from ask(EditIssue(issue.repository, issue.number, body=body, open=True))
    return task.outcome("filed", Reason.REOPENED, issue.number)
