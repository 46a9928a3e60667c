"""Shares the first time that an issue records, if the fleet's counts do not reach back that far."""

from aggregator.github.calls import Issue, Steps, save_decision
from aggregator.issues.life.filed import Filed
from aggregator.issues.text.issue_status import read_status
from aggregator.knowledge.first_seen import MARGIN, find_first_seen
from aggregator.state import kinds
from aggregator.state.outages import is_outage


def share_first_time(filed: Filed, group: str, issue: Issue) -> Steps[None]:
    """`group` is the group under which the issue was filed."""
    status = read_status(issue.body)
    if not status or not status.first or is_outage(group) or status.first >= issue.created_at - MARGIN:
        return
    known = find_first_seen(group, filed.known)
    if known and status.first < known.at - MARGIN:
        yield from save_decision(kinds.FIRST_SEEN, group, value=status.first)
