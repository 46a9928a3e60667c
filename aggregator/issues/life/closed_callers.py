"""Separates two callers that the fleet has joined although a person had just closed the issue of one of them.

Callers with issues join only if both issues are open, but the fleet learns of a closing at the filer's next run.
"""

from collections.abc import Mapping

from aggregator.github.calls import Issue, Steps, save_decision
from aggregator.issues.life.closings import is_duplicate
from aggregator.issues.life.filed import Filed, FiledIssue
from aggregator.state import joined, kinds
from aggregator.state.lookups import find_head, list_names


def separate_closed_callers(filed: Filed, issues: Mapping[FiledIssue, Issue]) -> Steps[set[str]]:
    """Returns the groups whose tasks are outdated. An issue that was closed as a duplicate stays joined."""
    shared, changed = filed.shared, set[str]()
    is_open = {
        list_names(shared, each.group)[-1]: issue.open
        for each, issue in issues.items()
        if not is_duplicate(issue)
    }
    for caller in is_open:
        head = find_head(shared, caller)
        if head in is_open and not (is_open[caller] and is_open[head]):
            changed |= joined(shared, head)
            yield from save_decision(kinds.MERGE, head, caller, value=None)
    return changed
