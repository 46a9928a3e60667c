"""Each run looks at what people did to our issues, also if their errors are quiet.

It records closings and assignees, lets "not planned" mute and ends that again, and notes a mute in its issue. An
issue that the list shows costs a request only after it has changed. The list says nothing about an issue without our
label, or about the original of a duplicate. So a run reads a few of those, in turns.
"""

from collections.abc import Collection, Iterable, Mapping, MutableMapping
from hashlib import blake2b

from aggregator.base.reason import Reason
from aggregator.github.calls import EditIssue, Issue, ReadIssue, Steps, ask, save_decision, try_ask
from aggregator.github.failures import Failure
from aggregator.issues.life.closings import Case, Standing, is_duplicate, is_recorded, read_standing
from aggregator.issues.life.duplicates import mark_issue
from aggregator.issues.life.filed import Filed, FiledIssue
from aggregator.issues.life.first_time import share_first_time
from aggregator.issues.listing import read_own_issue
from aggregator.issues.task import FilingSettings, RetryState
from aggregator.issues.text.mute_note import shows_mute, with_mute
from aggregator.issues.triage.lookups import find_assignees
from aggregator.knowledge.totals import filed_number
from aggregator.state import canonical, joined, kinds
from aggregator.state.triage import Assigned

POLLED = 10  # issues of each sort that a run reads although nothing shows a change
CHANGED = 50  # issues whose change a run takes up; the others follow in later runs
DECLINED = Reason.NOT_PLANNED.name


def find_filed(
    filed: Filed, listed: Iterable[Issue], login: str, now: float
) -> Steps[dict[FiledIssue, Issue]]:
    """Our issues as GitHub shows them: those in the list, and some others."""
    shown, known = {issue.number: issue for issue in listed}, filed.all()
    absent = {each for each in known if each.number not in shown}
    absent -= {each for each in absent if filed.suppressed(each.group) == Reason.GONE.name}
    decided = {each for each in absent if has_decision(filed, each.group)}
    for each in draw(decided, POLLED, now) + draw(absent - decided, POLLED, now):
        try:
            if issue := (yield from ask(ReadIssue(filed.repository, each.number))):
                shown[each.number] = issue
        except Failure:
            continue  # if its error occurs, the task reports that
    present = ((each, shown[each.number]) for each in known if each.number in shown)
    return {each: issue for each, issue in present if each.matches(issue, login)}


def has_decision(filed: Filed, group: str) -> bool:
    shared = filed.shared
    return (
        bool(filed.suppressed(group) or shared.read(kinds.MUTE, group)) or len(joined(shared, group)) > 1
    )


def draw(issues: Collection[FiledIssue], most: int, now: float) -> list[FiledIssue]:
    """Some of the issues, and other ones in each run."""
    return sorted(issues, key=lambda each: blake2b(f"{each} {now}".encode()).digest())[:most]


def review(
    filed: Filed,
    issues: Mapping[FiledIssue, Issue],
    settings: FilingSettings,
    retries: MutableMapping[str, RetryState],
    now: float,
) -> Steps[None]:
    """Raises nothing: the next run does what has failed."""
    groups = {each: canonical(filed.shared, each.group) for each in issues}
    numbers = {
        group: filed_number(group, filed.repository, filed.shared) for group in set(groups.values())
    }
    main = {each for each in issues if each.number == numbers[groups[each]]}
    for each in sorted(main):
        yield from share_assignees(filed, groups[each], each.number, issues[each])
        yield from share_first_time(filed, each.group, issues[each])
    duplicates = {each for each in main if is_duplicate(issues[each])}
    changed = [each for each in main - duplicates if has_changed(filed, each, issues[each], settings)]
    for each in draw(changed, CHANGED, now) + draw(duplicates, POLLED, now):
        group = canonical(filed.shared, each.group)
        settled = retries.setdefault(group, RetryState(each.generation)).settled_events
        try:
            yield from review_issue(Case(group, each.number, settings, filed, settled))
        except Failure as failure:
            if failure.stops:
                return


def share_assignees(filed: Filed, group: str, number: int, issue: Issue) -> Steps[None]:
    if list(issue.assignees) != find_assignees(filed.shared, group, filed.repository):
        value = Assigned(number, issue.assignees)
        yield from save_decision(kinds.ASSIGNEES, *filed.names(group), value=value)


def has_changed(filed: Filed, known: FiledIssue, issue: Issue, settings: FilingSettings) -> bool:
    is_declined = filed.suppressed(known.group) == DECLINED
    if needs_note(filed, known.group, issue, settings):
        return True
    closing = filed.closing(known.group)
    if issue.open:
        return is_declined or closing is not None
    if closing is None or not is_recorded(closing, issue, issue.closed_at):
        return True
    return is_declined != (closing.meaning == "declined")


def needs_note(filed: Filed, group: str, issue: Issue, settings: FilingSettings) -> bool:
    if shows_mute(issue.body, filed.shared.read(kinds.MUTE, canonical(filed.shared, group))):
        return False
    return may_edit(filed, issue, settings)


def may_edit(filed: Filed, issue: Issue, settings: FilingSettings) -> bool:
    is_writable = issue.repository.lower() in {filed.repository.lower(), *settings.repositories}
    return is_writable and read_own_issue(settings, issue) is not None


def review_issue(case: Case) -> Steps[None]:
    filed = case.filed
    issue = yield from try_ask(ReadIssue(filed.repository, case.number))  # the list may lag
    if issue is None:
        return
    if needs_note(filed, case.group, issue, case.settings):
        body = with_mute(issue.body, filed.shared.read(kinds.MUTE, case.group))
        if body != issue.body:
            yield from try_ask(EditIssue(issue.repository, issue.number, body=body))
    marked = yield from mark_issue(case, issue)
    standing = marked and (yield from read_standing(case, marked))
    # The error may have been refiled meanwhile.
    if not isinstance(standing, Standing) or not filed.is_main(case.group, case.number):
        return
    is_declined = standing.closing is not None and standing.closing.meaning == "declined"
    if is_declined != (filed.suppressed(case.group) == DECLINED):
        value = DECLINED if is_declined else None
        yield from save_decision(kinds.SUPPRESS, *filed.names(case.group), value=value)
