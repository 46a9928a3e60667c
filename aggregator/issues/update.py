"""The issue exists and the error was seen again.

| the issue is | action |
|---|---|
| open, ours | update its first line for news (see `render.lacks_news`), when the count gains a digit, and once a day |
| closed as fixed (see `returns`) | reopen it if a new release fails, or if an old one still fails after a week |
| closed automatically | reopen it at the next occurrence, and remove the bot's label |
| about failed CI runs or a late job, and not declined | open and close it as the runs say (see `phases`) |
| declined | never file again, until a person changes that (see `review`) |
| closed as a duplicate of an issue of ours | continue with that one |
| deleted | never file again, unless an operator refiles |
| moved | follow once. If this fleet may not write there, a new issue takes the place of a reopening |

The list of the run is good enough to see that nothing is to be done. Before a write, the issue is read.

Everything that follows a closing happens once for each closing. Comments carry the closing time in their event, and the
first line counts the reopenings. After `flap_limit` of them a person decides. Automatic closings do not count.
"""

from msgspec.structs import replace

from aggregator.github import (
    EditIssue,
    Elapsed,
    Issue,
    ReadClaim,
    ReadIssue,
    Rejected,
    RemoveLabel,
    SaveDecision,
    Steps,
    ask,
    has_marker,
    read_issue_marker,
    try_ask,
)
from aggregator.issues import render
from aggregator.issues.closings import (
    address_of,
    case_of,
    is_recorded,
    progress_of,
    read_standing,
    record_reopening,
    stale_labels,
)
from aggregator.issues.listing import (
    Work,
    comment_once,
    is_own,
    with_numbers,
)
from aggregator.issues.phases import find_phased
from aggregator.issues.releases import Span, count_since
from aggregator.issues.render import needs_update, read_status, replace_status, status_line, status_of
from aggregator.issues.returns import Ending, Evidence, Progress, ending_of, judge_return, promises_end
from aggregator.issues.task import Outcome
from aggregator.issues.triage import find_resolution
from aggregator.reason import Reason
from aggregator.state import issue_subject
from aggregator.state.closing import Closing
from aggregator.state.patterns import is_pattern

SOON = 1.0  # seconds until an error that is filed anew is looked at again


def update_known(work: Work) -> Steps[Outcome]:
    """Update the issue in the shared state, if GitHub knows it for this group.

    A repository may be deleted and made again under the same name. The number then belongs to nobody, or to a stranger.
    So if the list does not show the issue, its claim is read. If the claim names an issue, that one counts. If the
    claim says anything else, another process is at work. Without a claim, the issue itself is read. If it is not ours
    twice, two minutes apart, the error is due again.
    """
    task, retry, settings, listed = work
    if listed.shows(task):
        return (yield from update_issue(work, listed.by_number[task.number]))
    bundle = task.bundle
    known, claimed = dict[int, str](), False  # by number: the login that created it
    holder = listed.filed.find(task.group, task.number)
    # A pattern may have a thousand members, so ask only about the one with the issue.
    for group in sorted(
        {task.group, holder.group} if is_pattern(task.group) and holder else bundle.groups
    ):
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
    if (yield from is_still_ours(work)):
        return (yield from update_issue(work, None))
    wait = settings.relist_gap - retry.missing_for((yield from ask(Elapsed())))
    if wait > 0:
        return task.outcome("waiting", Reason.UNCONFIRMED, task.number, again=wait)
    return (yield from refile(work))


def is_still_ours(work: Work) -> Steps[bool]:
    try:
        issue = yield from ask(ReadIssue(work.task.repository, work.task.number))
    except Rejected as failure:
        if failure.reason is not Reason.GONE:
            raise
        return True
    return issue is not None and was_filed(work, issue)


def was_filed(work: Work, issue: Issue) -> bool:
    known = work.listed.filed.find(work.task.group, work.task.number)
    return known is not None and known.matches(issue, work.settings.login)


def with_issue(work: Work, issue: Issue) -> Work:
    """Count the task's issue as ours, unless a person wrote it: the oldest claims may name such an issue."""
    task, settings = work.task, work.settings
    if issue.author in (settings.login, task.holder) or was_filed(work, issue):
        settings = with_numbers(settings, [(issue, task.group, task.bundle.generation)])
    return work._replace(settings=settings)


def refile(work: Work) -> Steps[Outcome]:
    """Make the error due for a new issue."""
    task, bundle = work.task, work.task.bundle
    for group in sorted(bundle.groups, key=lambda each: (bundle.generation_of(each) > 0, each)):
        if is_pattern(task.group) and group != task.group and not work.listed.filed.issue_of(group):
            continue
        subject = issue_subject(group, bundle.repository)
        yield from ask(SaveDecision("generation", subject, bundle.generation_of(group) + 1))
    return task.outcome("waiting", Reason.REFILED, again=SOON)


def update_issue(work: Work, listed: Issue | None) -> Steps[Outcome]:
    """Apply the table to issue `task.number`. `listed`: the issue as the run's list shows it."""
    task, retry, settings, _ = work
    if listed is not None:
        retry.missing_at = None
        if outcome := judge_from_list(work, listed):
            return outcome
    try:
        issue = yield from ask(ReadIssue(task.repository, task.number))
    except Rejected as failure:
        if failure.reason is not Reason.GONE:
            raise
        return (yield from never_file(work, Reason.GONE))
    if issue is not None:
        retry.missing_at = None
        return (yield from follow_table(with_issue(work, issue), issue))
    # a new issue may be missing for seconds
    wait = settings.relist_gap - retry.missing_for((yield from ask(Elapsed())))
    if wait > 0:
        return task.outcome("filed", Reason.MISSING, task.number, again=wait)
    return (yield from never_file(work, Reason.GONE))


def follow_table(work: Work, issue: Issue) -> Steps[Outcome]:
    """Apply the table to an issue that was just read."""
    task = work.task
    standing = yield from read_standing(case_of(work), issue)
    if standing is None:
        return filed_as(work, issue, Reason.DUPLICATE_LOST)
    issue, closing = standing
    if closing and closing.meaning == "declined":
        return (yield from never_file(work, Reason.NOT_PLANNED))
    if (phased := find_phased(task.bundle)) and is_own(work, issue) and may_write(work, issue):
        return filed_as(work, issue, (yield from phased.follow(work, issue)))
    if closing is None:
        if is_own(work, issue) and not may_write(work, issue):
            return task.outcome("refused", Reason.TRANSFERRED, task.number)
        return (yield from update_open(work, issue))
    if reason := why_closed(work, issue, closing):
        return filed_as(work, issue, reason)
    if may_write(work, issue):
        return (yield from reopen(work, issue, closing))
    earlier = {"generation": task.bundle.generation + 1, "issue": address_of(issue)}
    yield from ask(SaveDecision("predecessor", issue_subject(task.group, task.repository), earlier))
    return (yield from refile(work))


def may_write(work: Work, issue: Issue) -> bool:
    return issue.repository.lower() in {work.task.repository.lower(), *work.settings.repositories}


def filed_as(work: Work, issue: Issue, reason: Reason, again: float = 0.0) -> Outcome:
    """A moved issue keeps the number that it had in our repository, because GitHub redirects that address."""
    task = work.task
    is_here = issue.repository.lower() == task.repository.lower()
    return task.outcome("filed", reason, issue.number if is_here else task.number, again)


def update_open(work: Work, issue: Issue) -> Steps[Outcome]:
    task = work.task
    old = read_status(issue.body)
    new = status_of(task.bundle, task.now, old)
    if not is_own(work, issue) or not is_outdated(work, issue):
        return leave_alone(work, issue)
    body = replace_status(issue.body, status_line(task.bundle, new))
    if body == issue.body:  # a person's words left no room for the line
        return filed_as(work, issue, Reason.UP_TO_DATE)
    yield from ask(EditIssue(issue.repository, issue.number, body=body))
    return filed_as(work, issue, Reason.UPDATED)


def is_outdated(work: Work, issue: Issue) -> bool:
    task, old = work.task, read_status(issue.body)
    if old is None or needs_update(old, status_of(task.bundle, task.now), work.settings.update_interval):
        return True
    progress = progress_of(case_of(work))
    return render.lacks_news(
        old, task.bundle, progress.closed_at if progress.state == "returned" else 0.0
    )


def never_file(work: Work, reason: Reason) -> Steps[Outcome]:
    """Decide that this group is never filed again by itself in this repository."""
    task = work.task
    subject = issue_subject(task.group, task.repository)
    yield from ask(SaveDecision("suppress", subject, reason.name))
    return task.outcome("refused", reason, task.number)


def leave_alone(work: Work, issue: Issue) -> Outcome:
    """Nothing to do now. An update that waits for its hour is looked at again at every tick until it is made."""
    task = work.task
    has_other_key = has_marker(issue.body) and not read_issue_marker(
        work.settings.marker_key, issue.body
    )
    if has_other_key and issue.number == task.number:
        return filed_as(work, issue, Reason.OTHER_MARKER_KEY)
    due = needs_update(read_status(issue.body), status_of(task.bundle, task.now), 0.0)
    later = due and is_own(work, issue)
    again = work.settings.update_interval if later else 0.0
    return filed_as(work, issue, Reason.UP_TO_DATE, again)


def judge_from_list(work: Work, listed: Issue) -> Outcome | None:
    """The outcome, if the list alone shows that nothing is to be done."""
    if phased := find_phased(work.task.bundle):
        reason = (
            phased.why_current(listed) if listed.open or listed.state_reason == "completed" else None
        )
        return filed_as(work, listed, reason) if reason else None
    if listed.open:
        up_to_date = not is_outdated(work, listed)
        return leave_alone(work, listed) if up_to_date and is_own(work, listed) else None
    if listed.state_reason != "completed":
        return None
    closing = work.listed.filed.closing(work.task.group)
    if work.task.bundle.total.last <= listed.closed_at and not (closing and closing.order):
        return filed_as(work, listed, Reason.CLOSED_QUIET)
    if closing is None or not is_recorded(closing, listed, listed.closed_at):
        return None
    reason = why_closed(work, listed, closing)
    return filed_as(work, listed, reason) if reason else None


# The issue was closed, and the error is back


def why_closed(work: Work, issue: Issue, closing: Closing) -> Reason | None:
    """Why the issue stays closed; None: the error is back."""
    if progress_of(case_of(work)).reason is Reason.RESOLVING:
        return Reason.CLOSED_QUIET
    progress = judge_closing(work, with_labels(closing, issue))
    if progress.state == "returned":
        return None
    # older nodes read outcomes, too, and know only these two reasons
    return Reason.OLD_RELEASE if progress.reason is Reason.OLD_RELEASE else Reason.CLOSED_QUIET


def is_fix(work: Work, issue: Issue, closing: Closing) -> bool:
    """Whether the closing promised that what occurs now has ended."""
    return promises_end(find_ending(work, with_labels(closing, issue)), evidence_of(work))


def is_regression(work: Work, closing: Closing) -> bool:
    return judge_closing(work, replace(closing, meaning="fixed")).is_regression


def judge_closing(work: Work, closing: Closing) -> Progress:
    grace, window = work.settings.closing_grace, work.listed.filed.window
    return judge_return(find_ending(work, closing), evidence_of(work), grace, window)


def with_labels(closing: Closing, issue: Issue) -> Closing:
    """An older filer has not recorded them."""
    return replace(closing, stale=bool(stale_labels(issue)))


def find_ending(work: Work, closing: Closing) -> Ending:
    task = work.task
    return ending_of(closing, find_resolution(work.listed.filed.shared, task.group, task.repository))


def evidence_of(work: Work) -> Evidence:
    bundle = work.task.bundle
    spans = [] if bundle.outage_since else spans_of(work)
    return Evidence(bundle.total.last, spans, bundle.unfixed, bundle.outage_since)


def spans_of(work: Work, *moments: float) -> list[Span]:
    """The counts may have expired since the task was made. Then its total must do."""
    total = work.task.bundle.total
    return work.listed.filed.spans(work.task.group, *moments) or [
        Span(min(total.users, default=0), total)
    ]


def reopen(work: Work, issue: Issue, closing: Closing) -> Steps[Outcome]:
    """Reopen the issue, but after a fix not more often than `flap_limit`."""
    task, retry, settings, listed = work
    event = f"{issue.number}-{int(issue.closed_at)}"
    old, was_fixed = read_status(issue.body), is_fix(work, issue, closing)
    reopened = old.reopened if old else 0
    since = count_since(spans_of(work, closing.at), closing, listed.filed.window)
    since = since._replace(is_exact=since.is_exact and not task.bundle.total.at_least)
    counts = render.recurrence(since, task.bundle.total.last, task.now)
    if was_fixed and reopened >= settings.flap_limit:
        text = (
            f"This issue was already reopened {reopened} times, so it stays closed. "
            f"The error occurred again: {counts}.\n\nReopen the issue if the error still needs a fix."
        )
        yield from comment_once(settings, issue, f"flapping-{event}", text, retry.settled_events)
        return filed_as(work, issue, Reason.FLAPPING)
    if task.bundle.outage_since > closing.at:
        text = f"This outage occurred again after the issue was closed: {counts}."
    elif not was_fixed:
        text = f"This error occurred again after the issue was closed automatically: {counts}."
    elif is_regression(work, closing):
        text = f"This error occurred again after the issue was closed: {counts}."
    else:
        text = (
            f"A week after this issue was closed, an old release still fails: {counts}.\n\n"
            "Perhaps the fix was not deployed."
        )
    yield from comment_once(settings, issue, f"recurred-{event}", text, retry.settled_events)
    for label in stale_labels(issue):  # else the bot would close it again at once
        yield from try_ask(RemoveLabel(issue.repository, issue.number, label))
    body = None  # the text of an issue that is not about this group is left alone
    if is_own(work, issue):
        status = replace(status_of(task.bundle, task.now, old), reopened=reopened + was_fixed)
        body = replace_status(issue.body, status_line(task.bundle, status))
    # One PATCH with absolute values opens the issue and counts it, so repeating it is safe.
    yield from ask(EditIssue(issue.repository, issue.number, body=body, open=True))
    yield from record_reopening(case_of(work), task.now)
    return filed_as(work, issue, Reason.REOPENED)
