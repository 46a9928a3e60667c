"""The features that a node names in its presence. A node that lacks one of ours is outdated.

Many releases share a version number, so nodes compare these names. Add one when the filer or a neighbour must know
something new. Never remove one.
"""

from collections.abc import Container

# By name: the thing that a node without it ignores, in words for users.
FEATURES = {
    "kinds": "decisions that later releases add",
    "outages": "outages and jobs that fail every night",
    "triage": "commands in comments, stale bots, and releases from before a fix",
    "settings": "the settings of the fleet",
    "direct": "requests from other machines",
    "events": "notification targets on other machines",
    "ci": "failed CI runs",
    "copies": "stack traces that arrive after their issue",
    "history": "the daily counts of other machines",
    "light": "the errors of light nodes",
    "patterns": "patterns",
    "jobs": "scheduled jobs",
    "rules": "rules",
    "chats": "the names of chats",
    "resolve": "orders to resolve an error",
    "erase": "orders to erase occurrences",
    "verdicts": "outages of CI, and the newer rules for flaky and broken tests",
    "rounds": "further rounds on a draft, approvals of a diff, and reverts",
    "occurrences": "searches for single occurrences",
    "extensions": "which errors a browser extension raised",
    "months": "the monthly counts of other machines",
    "quiet": "quiet issues, code owners, and the last changes of a failing line",
    "faults": "the faults of machines, and the errors that they hold",
    "renames": "which errors continue an earlier one after a refactoring",
    "upgrades": "which errors an upgrade has renamed",
    "callers": "which errors are callers of one faulty function",
    "duplicates": "which issues a person has closed as duplicates",
    "job-machines": "which machines have stopped running a scheduled job",
}


def find_missing(features: Container[str]) -> list[str]:
    """The names of our features that another node lacks."""
    return [name for name in FEATURES if name not in features]
