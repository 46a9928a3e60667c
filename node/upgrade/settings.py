"""Settings of f80939c that are gone, or that have another form today. A file that contains them is valid."""

from collections.abc import Mapping
from typing import Any, NamedTuple, cast

from aggregator.base import limits


class Retired(NamedTuple):
    default: object  # `init` wrote it into every file, so only another value was somebody's choice
    instead: str


PULLS_FOLLOW_ISSUES = "A pull request needs an issue, so use filing.issues_per_{}"
RETIRED: Mapping[str, Retired] = {
    "ingest.connections": Retired(1024, f"Each account may open {limits.CONNECTIONS:,} connections"),
    "ingest.rate_per_user": Retired(0, "The node shares its time fairly between accounts"),
    "filing.pull_requests": Retired(False, "Use pulls.repositories"),
    "filing.regression": Retired(
        "reopen", "An error that returns reopens its issue; see filing.closing_grace"
    ),
    "filing.pulls_per_hour": Retired(10, PULLS_FOLLOW_ISSUES.format("hour")),
    "filing.pulls_per_day": Retired(10, PULLS_FOLLOW_ISSUES.format("day")),
    "election.takeover": Retired("2s", "Another machine takes over after 15 to 30 s"),
    "healing.assign_copilot": Retired(False, "Use pulls.copilot"),
    "retention.history": Retired("30d", "Counts are kept for 30 days; see also retention.samples"),
    "retention.sessions": Retired("30d", "The node removes old sessions by itself"),
}
OLD_SECTIONS = frozenset(key.partition(".")[0] for key in RETIRED)
RETIRED_VARIABLES = {f"AGGREGATOR_{key.replace('.', '_').upper()}": key for key in RETIRED}
SERVICES = "bundle.services"


def explain_retired(key: str) -> str:
    """The warning for a key that has no effect any more. Empty for all other keys."""
    if key in RETIRED:
        return f"{key} has no effect any more. {RETIRED[key].instead}"
    service, _, last = key.rpartition(".")
    if service.startswith(f"{SERVICES}.") and last in limits.SEVERITIES:
        return f"{key} has no effect. Use {service} or bundle.thresholds.{last}"
    return ""


def is_untouched(key: str, value: object) -> bool:
    """Whether a retired key has the value that `init` wrote."""
    return key in RETIRED and value == RETIRED[key].default


def current_key(key: str) -> str:
    """`bundle.services.web` for `bundle.services.web.threshold`."""
    service = key.removesuffix(".threshold")
    return service if service.startswith(f"{SERVICES}.") else key


def current_values(key: str, value: object) -> dict[str, Any]:
    """One setting of a file in today's form, and its retired parts under their own keys.

    A service had a table with `threshold` and severities. The severities never had an effect.
    """
    if key != SERVICES or not isinstance(value, dict):
        return {key: value}
    thresholds: dict[str, Any] = {}
    others: dict[str, Any] = {}
    for service, own in cast("dict[str, Any]", value).items():
        table = cast("dict[str, Any]", own) if isinstance(own, dict) else {"threshold": own}
        for name, number in table.items():
            if name == "threshold":
                thresholds[service] = number
            else:
                others[f"{SERVICES}.{service}.{name}"] = number
    return {key: thresholds, **others}
