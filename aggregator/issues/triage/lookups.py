"""Reads the entries of `aggregator.state.triage` for a canonical group.

An entry stays under the name that the group had then. A merge may change that name, so entries follow the issue.
"""

from collections.abc import Iterator
from typing import Any

import msgspec

from aggregator.issues.knowledge import filed_number
from aggregator.state import SharedState, issue_subject, joined
from aggregator.state.closing import Closing
from aggregator.state.triage import DETAIL_BYTES, Deed, IssueLog, Resolution
from aggregator.text import truncate


def find_resolution(shared: SharedState, group: str, repository: str) -> Resolution | None:
    """The latest order about the present issue, or about this very group when it had none."""
    values = {each: value for each in joined(shared, group) if (value := shared.value("resolve", each))}
    number, orders = values and filed_number(group, repository, shared), list[Resolution]()
    for name, value in values.items():
        order = msgspec.convert(value, Resolution)
        named = order.issues.get(repository.lower())
        if (named == number) if named else (name == group and not order.undo):
            orders.append(order)
    return max(orders, key=lambda each: each.at, default=None)


def find_log(shared: SharedState, group: str, repository: str) -> IssueLog:
    """The log of the present issue, else that of the group's last one."""
    logs = _about_issue(shared, "issue-log", group, repository)
    found = max(logs, key=lambda each: each.get("obeyed", 0), default=None)
    found = found or shared.value("issue-log", issue_subject(group, repository))
    return msgspec.convert(found, IssueLog) if found else IssueLog()


def find_assignees(shared: SharedState, group: str, repository: str) -> list[str]:
    found = next(_about_issue(shared, "assignees", group, repository), None)
    return list(found["logins"]) if found else []


def describe_closing(closing: Closing) -> Deed:
    action = {"fixed": "close", "declined": "decline", "automatic": "expire"}[closing.meaning]
    at = closing.at * 1000
    if closing.order // 1000 == closing.at:  # GitHub's times have whole seconds
        at = closing.order + 1
    return Deed(at, action, closing.by, detail=truncate(closing.issue, DETAIL_BYTES))


def _about_issue(shared: SharedState, kind: str, group: str, repository: str) -> Iterator[Any]:
    """The values that name the present issue, that of the canonical group first."""
    subjects = (issue_subject(each, repository) for each in sorted(joined(shared, group)))
    values = [value for each in subjects if (value := shared.value(kind, each))]
    number = values and filed_number(group, repository, shared)
    return (each for each in values if each.get("number") == number)
