"""Assigns an issue to its code owner, and tries again in later runs if GitHub has not answered.

The provenance is recorded before the issue exists. It says whether the owner is pending, and counts the retries. So a
restarted or another filer continues, within the same limit. A retry ends for good once anybody has been assigned.
"""

from bisect import bisect_right
from collections.abc import Mapping

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.times import DAY, HOUR
from aggregator.github.calls import (
    EditIssue,
    Issue,
    ReadIssue,
    ReadTimeline,
    Steps,
    ask,
    save_decision,
    try_ask,
)
from aggregator.github.failures import Failure, NotSent, Rejected
from aggregator.issues.code.lookup import look_up_owners
from aggregator.issues.creating.additions import assign
from aggregator.issues.creating.compose import read_sample_of
from aggregator.issues.creating.consent import may_assign
from aggregator.issues.life.filed import Filed, FiledIssue
from aggregator.issues.life.review import draw, may_edit
from aggregator.issues.task import FilingSettings
from aggregator.issues.text.footer import FOOTER
from aggregator.issues.text.issue_status import BODY_CHARS
from aggregator.issues.text.provenance_text import describe_ownership
from aggregator.state import canonical, kinds
from aggregator.state.provenance import Provenance

# Each retry waits until the issue is this old. The late retries outlast a rate limit or a long outage.
RETRY_AGES = (0, 0, 0, 0, 0, HOUR, 2 * HOUR, 6 * HOUR, DAY)
_RETRIED = 20  # issues in one run


def assign_new_issue(filed: Filed, group: str, issue: Issue) -> Steps[bool]:
    """Returns False if a later run must try again. Raises no failure."""
    found = _read_provenance(filed, group)
    if not found.is_owner_pending:
        return True
    if not found.owners:
        return False
    try:
        yield from _assign_first(group, issue, found)
    except Failure:
        return False
    yield from _save(filed, group, replace(found, is_owner_pending=False))
    return True


def retry_assignments(
    filed: Filed, issues: Mapping[FiledIssue, Issue], settings: FilingSettings, now: float
) -> Steps[None]:
    """The first retry that fails ends this, so an outage costs each run only one retry."""
    due = [each for each, issue in issues.items() if _is_due(filed, each.group, issue, settings, now)]
    for each in draw(due, _RETRIED, now):
        if not (yield from retry_assignment(filed, each.group, issues[each], settings, now)):
            return


def retry_assignment(
    filed: Filed, group: str, issue: Issue, settings: FilingSettings, now: float
) -> Steps[bool]:
    """Returns False if a retry was due and has failed. Raises no failure."""
    if not _is_due(filed, group, issue, settings, now):
        return True
    found = _read_provenance(filed, group)
    try:
        if not found.owners:
            looked_up = yield from _look_up(filed, group, settings)
            found = replace(found, owners=looked_up.owners, owned_path=looked_up.owned_path)
        yield from _complete_issue(group, issue, found)
        is_done = True
    except Failure:
        is_done = False
    retries = found.owner_retries + 1
    is_pending = not is_done and retries < len(RETRY_AGES)
    yield from _save(filed, group, replace(found, is_owner_pending=is_pending, owner_retries=retries))
    return is_done


def _is_due(filed: Filed, group: str, issue: Issue, settings: FilingSettings, now: float) -> bool:
    found = _read_provenance(filed, group)
    if not (found.is_owner_pending and settings.code_owners and issue.open) or issue.assignees:
        return False
    whole = canonical(filed.shared, group)
    if filed.shared.read(kinds.MUTE, whole) or not filed.is_main(whole, issue.number):
        return False
    age = max(now - issue.created_at, 0)
    return found.owner_retries < bisect_right(RETRY_AGES, age) and may_edit(filed, issue, settings)


def _look_up(filed: Filed, group: str, settings: FilingSettings) -> Steps[Provenance]:
    """Raises `NotSent` if GitHub does not answer, or if no node has a sample now."""
    whole = canonical(filed.shared, group)
    total = filed.total(whole)
    sample = (yield from read_sample_of(whole, total)) if total else None
    found = (yield from look_up_owners(filed.repository, sample, settings)) if sample else None
    if found is None or (found.is_owner_pending and not found.owners):
        raise NotSent(Reason.GITHUB_AWAY)
    return found


def _complete_issue(group: str, listed: Issue, found: Provenance) -> Steps[None]:
    """Name the file that has decided and assign its owner, unless somebody has changed the assignees."""
    text = describe_ownership(found)
    if not text and not found.owners:
        return
    # Only the timeline shows that a person has assigned somebody and taken that back.
    events = yield from ask(ReadTimeline(listed.repository, listed.number))
    if any(each.kind == "assigned" for each in events):
        return
    issue = yield from try_ask(ReadIssue(listed.repository, listed.number))  # The list may lag.
    if issue is None or not issue.open or issue.assignees:
        return
    before, footer, after = issue.body.rpartition(FOOTER)
    body = f"{before}{text}\n\n{footer}{after}" if footer else f"{issue.body}\n\n{text}"
    if text not in issue.body and len(body) <= BODY_CHARS:
        yield from try_ask(EditIssue(issue.repository, issue.number, body=body))
    yield from _assign_first(group, issue, found)


def _assign_first(group: str, issue: Issue, found: Provenance) -> Steps[None]:
    """CODEOWNERS often names people who have left. That is not worth a comment, so the next owner is tried."""
    for owner in filter(may_assign, found.owners):
        try:
            if (yield from assign(group, issue, (owner,))):
                return
        except Rejected as failure:
            if failure.stops:
                return


def _read_provenance(filed: Filed, group: str) -> Provenance:
    return filed.shared.read(kinds.PROVENANCE, group, filed.repository) or Provenance()


def _save(filed: Filed, group: str, found: Provenance) -> Steps[None]:
    return save_decision(kinds.PROVENANCE, group, filed.repository, value=found)
