"""The filters of the error list. The command line, the search text, HTTP, the web page and MCP all read this table.

The help of the command line loads this file, so it may import only the standard library and `limits`.
"""

from typing import NamedTuple

from aggregator import limits

STATES = ("new", "due", "waiting", "filed", "muted", "refused", "active", "resolved")


class Filter(NamedTuple):
    help: str
    metavar: str = "NAME"
    choices: tuple[str, ...] = ()  # If there are none, the value is a name.
    in_text: bool = True  # The text of a search may contain the filter, as in `service:shop`.
    about_issue: bool = False  # A light node refuses the filter, because it knows nothing about issues.

    def describe(self) -> str:
        return f"{self.help}: {', '.join(self.choices)}" if self.choices else self.help


# `node.api.errors.search` applies each filter.
ERROR_FILTERS = {
    "service": Filter("only errors from this service"),
    "release": Filter("only errors in this release", "RELEASE"),
    "machine": Filter("only errors on this machine"),
    "environment": Filter("only errors in this environment, such as production"),
    "severity": Filter("only errors of this severity", "SEVERITY", limits.SEVERITIES),
    "state": Filter("only errors in this state", "STATE", STATES, in_text=False, about_issue=True),
}
