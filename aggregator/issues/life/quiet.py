"""The issue of an error that has stopped says so, and later closes.

| the error has been quiet for | the filer |
|---|---|
| one day | writes "Last seen on …" into the first line |
| `close_after` | announces in that line that the issue will close in seven days |
| seven more days | comments, adds the label `stale`, and closes the issue as completed |

The hidden status of the first line holds the stage, so the list of issues shows which issues need work, and how many
were changed in the last hour. Any other update of that line removes the stage, and the steps then start again.

Every release treats a closing with the label `stale` as automatic, and reopens the issue at the next occurrence.

The filer looks for a person's comment, assignment, label or milestone only when it announces or closes. So if a person
acts after the announcement, the announcement stays until its date, although the issue stays open. Once the filer has
kept an issue open, removing the label or milestone does not close the issue.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.times import DAY, HOUR
from aggregator.github.calls import (
    AddLabels,
    EditIssue,
    Elapsed,
    Issue,
    IssueEvent,
    ListComments,
    ReadIssue,
    ReadTimeline,
    Steps,
    ask,
    try_ask,
)
from aggregator.github.failures import Failure
from aggregator.github.markers import is_own_comment
from aggregator.issues.kinds.choice import find_kind
from aggregator.issues.kinds.interface import IssuePlan
from aggregator.issues.life.closings import Case, is_app
from aggregator.issues.life.endings import last_seen
from aggregator.issues.life.filed import Filed, FiledIssue
from aggregator.issues.life.review import draw, may_edit, review_issue
from aggregator.issues.life.stale import STALE_LABEL, stale_labels
from aggregator.issues.life.turns import change_issue
from aggregator.issues.listing import comment_once
from aggregator.issues.task import MANUAL_LABEL, OWN_LABEL, FilingSettings
from aggregator.issues.text.issue_status import IssueStatus, read_status
from aggregator.issues.text.mute_note import with_mute
from aggregator.issues.text.quiet_text import describe_quiet_closing, with_quiet_line
from aggregator.issues.triage.lookups import find_log, find_own_labels, find_recorded_provenance
from aggregator.knowledge.deploys.running import find_stopped_services
from aggregator.knowledge.totals import signatures_of
from aggregator.state import canonical, joined, kinds
from aggregator.state.lookups import rules_of

PER_HOUR = 10  # edits and closings in one repository
NOTICE = 7 * DAY  # seconds from the announcement to the closing
PATIENCE = 15.0  # seconds of one run, so that a critical error does not wait long for its issue
_LABELLING = 60  # seconds in which the filer usually labels a new issue


class _Step(NamedTuple):
    """The next change of an issue."""

    status: IssueStatus
    is_closing: bool = False


def tend_quiet_issues(
    filed: Filed, issues: Mapping[FiledIssue, Issue], settings: FilingSettings, now: float
) -> Steps[None]:
    """Raises nothing: the next run does what has failed."""
    statuses = {each: status for each, issue in issues.items() if (status := read_status(issue.body))}
    room = PER_HOUR - sum(
        bool(each.quiet) and abs(now - each.updated) < HOUR for each in statuses.values()
    )
    waiting = [
        each
        for each, status in statuses.items()
        if issues[each].open and _may_be_due(status, settings, now)
    ]
    if room <= 0 or not waiting:
        return
    end = (yield from ask(Elapsed())) + PATIENCE
    # An announced date must come true, so these issues go first. The order of the others changes with each run,
    # because an issue that GitHub always refuses must not hold them up.
    for each in sorted(draw(waiting, len(waiting), now), key=lambda each: not statuses[each].closes):
        case = Case(canonical(filed.shared, each.group), each.number, settings, filed, set())
        if _plan_step(case, issues[each], now):
            room -= 1
            try:
                yield from _take_step(case, now)
            except Failure as failure:
                if failure.stops:
                    return
            if not room or (yield from ask(Elapsed())) > end:
                return


def _may_be_due(status: IssueStatus, settings: FilingSettings, now: float) -> bool:
    """A cheap test, which spares most issues the look at their counts."""
    if not status.quiet:
        return now - status.last >= DAY
    return bool(status.closes) or (not status.kept and 0 < settings.close_after <= now - status.last)


def _plan_step(case: Case, issue: Issue, now: float) -> _Step | None:
    """None means that the issue stays as it is. This needs no request."""
    group, number, settings, filed, _ = case
    old = read_status(issue.body)
    if old is None or not filed.is_main(group, number) or not may_edit(filed, issue, settings):
        return None
    # CI failures and scheduled jobs close by their own rules.
    if find_kind(filed.shared, group).has_phases:
        return None
    # A suppressed issue is not updated, but its announcement must not stay.
    if filed.suppressed(group) and not old.closes:
        return None
    is_muted = filed.shared.read(kinds.MUTE, group) or filed.suppressed(group)
    last = _find_last(filed, group, old.last)
    # The error is active, so the ordinary updates replace an announcement, unless the error is muted.
    if now - last < DAY and not (is_muted and old.closes):
        return None
    # The issue was created today for an error that was already quiet, so its first line is still true.
    if now - issue.created_at < DAY <= issue.created_at - last:
        return None
    new = replace(old, last=last, updated=int(now), quiet=1, closes=0)
    may_close = 0 < settings.close_after <= now - last and not (
        old.kept or is_muted or _must_stay_open(case)
    )
    if not may_close:
        return _Step(new) if not old.quiet or old.closes or last > old.last else None
    if not old.closes or last > old.last:
        return _Step(replace(new, closes=int(now + NOTICE)))
    return _Step(replace(new, closes=old.closes), is_closing=True) if now >= old.closes else None


def _find_last(filed: Filed, group: str, shown: int) -> int:
    """Unix seconds of the last occurrence. `shown` is the time in the issue, which outlives the counts."""
    anywhere = int(last_seen(signatures_of(group, filed.known), filed.known))
    # If this node routes no service of the error here, another node may, so every occurrence counts.
    if anywhere <= shown or not filed.services(group):
        return max(shown, anywhere)
    total = filed.total(group)  # It leaves out the occurrences that rules exclude, as a reopening does.
    return max(shown, int(total.last)) if total else shown


def _must_stay_open(case: Case) -> bool:
    group, number, _, filed, _ = case
    # An error that has come back once is rare rather than gone. Closing it again would only make noise.
    log = find_log(filed.shared, group, filed.repository)
    if log.number == number and any(deed.action in ("return", "reopen") for deed in log.deeds):
        return True
    pulls = (
        filed.shared.read(kinds.PULL, each, filed.repository) for each in joined(filed.shared, group)
    )
    return any(pull and pull.is_open for pull in pulls)


def _take_step(case: Case, now: float) -> Steps[None]:
    issue = yield from try_ask(ReadIssue(case.filed.repository, case.number))  # The list may lag.
    step = _plan_step(case, issue, now) if issue and issue.open else None
    if issue is None or step is None:
        return
    if step.status.closes and (yield from _has_attention(case, issue)):
        step = _Step(replace(step.status, closes=0, kept=1))  # With this mark, no later run asks again.
    body = with_quiet_line(issue.body, step.status, is_closed=step.is_closing)
    if body == issue.body:  # A person's words leave no room for the line.
        return
    if step.is_closing:
        yield from _close(case, issue, body, step.status, now)
        return
    # The label may remain from a closing that was interrupted, or that a person has undone.
    was_announced = bool((old := read_status(issue.body)) and old.closes)
    body = with_mute(body, case.filed.shared.read(kinds.MUTE, case.group))
    plan = IssuePlan(Reason.UPDATED, body=body, remove_labels=(STALE_LABEL,) if was_announced else ())
    yield from change_issue(case, issue, plan)


def _close(case: Case, issue: Issue, body: str, status: IssueStatus, now: float) -> Steps[None]:
    """Each request may be repeated. Without the label, the closing would count as a fix, so its failure ends this."""
    yield from ask(AddLabels(issue.repository, issue.number, (STALE_LABEL,)))
    stopped = find_stopped_services(case.filed.services(case.group), case.filed.shared, now)
    event, text = f"quiet-{issue.number}-{status.last}", describe_quiet_closing(status.last, stopped)
    yield from comment_once(case.settings, issue, event, text, case.settled)
    yield from ask(EditIssue(issue.repository, issue.number, body, open=False, state_reason="completed"))
    yield from review_issue(case)  # It records the closing, so that every node recognises a return.


def _has_attention(case: Case, issue: Issue) -> Steps[bool]:
    """Whether a person has commented, assigned somebody or set a label or milestone, or anybody has reopened the issue.

    The fleet may use the account of a person, so the author of a comment does not tell whose it is. Its marker does.
    """
    comments = yield from ask(ListComments(issue.repository, issue.number))
    if any(
        not is_app(each.author) and not is_own_comment(case.settings.marker_key, each.body)
        for each in comments
    ):
        return True
    events = yield from ask(ReadTimeline(issue.repository, issue.number))
    if _has_milestone_from_person(issue, events) or _has_label_from_person(case, issue, events):
        return True
    return any(
        each.kind == "reopened" or (each.kind == "assigned" and not _is_automatic(case, issue, each))
        for each in events
    )


def _has_milestone_from_person(issue: Issue, events: Sequence[IssueEvent]) -> bool:
    actors = [each.actor for each in events if each.kind == "milestoned"]
    return issue.has_milestone and not (actors and is_app(actors[-1]))


def _has_label_from_person(case: Case, issue: Issue, events: Sequence[IssueEvent]) -> bool:
    """Only present labels count. A label such as `stale` never does, because it asks for the closing."""
    ignored = map(str.lower, (OWN_LABEL, MANUAL_LABEL, *stale_labels(issue)))
    present = set(map(str.lower, issue.labels)).difference(ignored)
    latest = {each.label.lower(): each for each in events if each.kind == "labeled"}
    return any(
        label in present and not _is_automatic_label(case, issue, each) for label, each in latest.items()
    )


def _is_automatic_label(case: Case, issue: Issue, labelling: IssueEvent) -> bool:
    if is_app(labelling.actor):
        return True
    if not _may_be_from_filer(case, issue, labelling):
        return False
    if own := find_own_labels(case.filed.shared, case.group, case.filed.repository):
        return labelling.label.lower() in map(str.lower, own.labels)
    # An earlier release created the issue, or the filer lost GitHub's answer. Only the time can tell.
    return labelling.at - issue.created_at < _LABELLING


def _may_be_from_filer(case: Case, issue: Issue, event: IssueEvent) -> bool:
    return event.actor in (issue.author, case.settings.login) and event.at - issue.created_at < HOUR


def _is_automatic(case: Case, issue: Issue, assignment: IssueEvent) -> bool:
    """The fleet assigns only a new issue, and only to a person whom a rule or CODEOWNERS names."""
    if is_app(assignment.actor):
        return True
    shared = case.filed.shared
    found = find_recorded_provenance(shared, case.group, case.filed.repository)
    if found.owner_retries and assignment.assignee.lower() in map(str.lower, found.owners):
        return assignment.actor in (issue.author, case.settings.login)  # A retry may come a day later.
    named = [*found.owners, *(login for rule in rules_of(shared).all for login in rule.assignees)]
    is_named = assignment.assignee.lower() in map(str.lower, named)
    return is_named and _may_be_from_filer(case, issue, assignment)
