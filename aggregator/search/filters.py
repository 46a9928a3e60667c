"""The filters of the error list. The command line, the search text, HTTP, the web page and MCP all read this table.

The help of the command line loads this file, so it may import only the standard library and `limits`.
"""

from collections.abc import Mapping
from typing import NamedTuple

from aggregator.base import limits

STATES = {
    "below-threshold": "has not occurred often enough to get an issue",
    "due": "has reached its threshold, but has no issue yet",
    "waiting": "is due, but a limit or a problem delays its issue",
    "held": "began with a fault of its machine, so it gets no issue of its own",
    "filed": "has an open or closed issue",
    "muted": "gets no issue until the mute ends",
    "refused": "gets no issue for another reason, which `show` gives",
    "resolved": "was marked as fixed or its issue was closed, and has not returned",
    "active": "is neither resolved nor muted",
}
# JSON uses these words. People mistake `new` for "first seen recently", so we only accept it.
OLD_STATES = {"new": "below-threshold"}


class Filter(NamedTuple):
    help: str
    metavar: str = "NAME"
    # Each choice may have an explanation. A filter without choices takes a name.
    choices: Mapping[str, str] = {}
    in_text: bool = True  # The text of a search may contain the filter, as in `service:shop`.
    about_issue: bool = False  # A light node refuses the filter, because it knows nothing about issues.

    def describe(self) -> str:
        choices = [f"{name} ({meaning})" if meaning else name for name, meaning in self.choices.items()]
        return f"{self.help}: {', '.join(choices)}" if choices else self.help


# `node.api.errors.search` applies each filter.
ERROR_FILTERS = {
    "service": Filter("only errors from this service"),
    "release": Filter("only errors in this release", "RELEASE"),
    "machine": Filter("only errors on this machine"),
    "environment": Filter("only errors in this environment, such as production"),
    "severity": Filter("only errors of this severity", "SEVERITY", dict.fromkeys(limits.SEVERITIES, "")),
    "state": Filter("only errors in this state", "STATE", STATES, in_text=False, about_issue=True),
    "assignee": Filter(
        "only errors whose issue is assigned to this GitHub login", "LOGIN", about_issue=True
    ),
}


def spell_states(states: str, *, old: bool = False) -> str:
    """Rewrite a list such as `due,new` with the words that people see, or with the `old` words."""
    words = {new: former for former, new in OLD_STATES.items()} if old else OLD_STATES
    return ",".join(words.get(each, each) for each in states.split(","))
