"""Reads the entries of `aggregator.state.triage` for a canonical group.

An entry stays under the name that the group had then. A merge may change that name, so entries follow the issue.
"""

from collections.abc import Iterator

from aggregator.base.text import truncate
from aggregator.knowledge.totals import filed_number
from aggregator.state import FactKey, SharedState, generation_of, joined, kinds
from aggregator.state.closing import Closing
from aggregator.state.declaration import Declared
from aggregator.state.duplicates import DuplicateMark
from aggregator.state.provenance import Provenance
from aggregator.state.triage import DETAIL_BYTES, Assigned, Deed, IssueLog, Labelled, Resolution


def find_resolution(shared: SharedState, group: str, repository: str) -> Resolution | None:
    """The latest order about the present issue, or about this very group when it had none."""
    values = {
        each: value for each in joined(shared, group) if (value := shared.read(kinds.RESOLVE, each))
    }
    number, orders = values and filed_number(group, repository, shared), list[Resolution]()
    for name, order in values.items():
        named = order.issues.get(repository.lower())
        if (named == number) if named else (name == group and not order.undo):
            orders.append(order)
    return max(orders, key=lambda each: each.at, default=None)


def find_log(shared: SharedState, group: str, repository: str) -> IssueLog:
    """The log of the present issue, else that of the group's last one."""
    logs = _about_issue(shared, kinds.ISSUE_LOG, group, repository)
    found = max(logs, key=lambda each: each.obeyed, default=None)
    return found or shared.read(kinds.ISSUE_LOG, group, repository) or IssueLog()


def find_assignees(shared: SharedState, group: str, repository: str) -> list[str]:
    found = next(_about_issue(shared, kinds.ASSIGNEES, group, repository), None)
    return list(found.logins) if found else []


def find_own_labels(shared: SharedState, group: str, repository: str) -> Labelled | None:
    return next(_about_issue(shared, kinds.LABELS, group, repository), None)


def find_recorded_provenance(shared: SharedState, group: str, repository: str) -> Provenance:
    """The record of the canonical group, or else of the merged group that has the present issue."""
    number = filed_number(group, repository, shared)
    for each in sorted(joined(shared, group)):
        fact = shared.fact(FactKey(repository, each, generation_of(shared, each, repository)))
        is_relevant = each == group or (fact and number and fact.number == number)
        if is_relevant and (found := shared.read(kinds.PROVENANCE, each, repository)):
            return found
    return Provenance()


def find_duplicate_mark(
    shared: SharedState, group: str, repository: str, number: int
) -> DuplicateMark | None:
    """The mark of this issue, while it is closed as a duplicate and no `split` has ended its merge."""
    groups = joined(shared, group)
    marks = filter(None, (shared.read(kinds.DUPLICATE, each, repository) for each in groups))
    mark = next((each for each in marks if each.number == number and each.original), None)
    return mark if mark and (not mark.group or mark.group in groups) else None


def describe_closing(closing: Closing) -> Deed:
    action = {"fixed": "close", "declined": "decline", "automatic": "expire"}[closing.meaning]
    action = "close" if closing.is_by_merge else action
    at = closing.at * 1000
    if closing.order // 1000 == closing.at:  # GitHub's times have whole seconds
        at = closing.order + 1
    return Deed(at, action, closing.by, detail=truncate(closing.issue, DETAIL_BYTES))


def _about_issue[Numbered: IssueLog | Assigned | Labelled](
    shared: SharedState, kind: Declared[Numbered, str, str], group: str, repository: str
) -> Iterator[Numbered]:
    """The values that name the present issue, that of the canonical group first."""
    groups = sorted(joined(shared, group))
    values = [value for each in groups if (value := shared.read(kind, each, repository))]
    number = values and filed_number(group, repository, shared)
    return (each for each in values if number and each.number == number)
