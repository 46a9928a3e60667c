"""The verbs that ask the node, for programs that import them from here."""

from node.api.words import issues_text, mute_text, problems_in, reason_text, state_text, turn_text
from node.cli.errors import detail_text, error_text, errors, errors_table, show, stats, stats_text
from node.cli.issues import bundles, issues
from node.cli.status import leader, leading_text, machines, status, status_text

__all__ = [
    "bundles",
    "detail_text",
    "error_text",
    "errors",
    "errors_table",
    "issues",
    "issues_text",
    "leader",
    "leading_text",
    "machines",
    "mute_text",
    "problems_in",
    "reason_text",
    "show",
    "state_text",
    "stats",
    "stats_text",
    "status",
    "status_text",
    "turn_text",
]
