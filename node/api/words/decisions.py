"""The answer to a decision, in words for people. The command line, the web page and MCP share them."""

from collections.abc import Sequence

from aggregator.base.text import join_with_and, plural
from aggregator.state.outages import is_outage
from node.api.schemas.decisions import Ruled
from node.api.words.answers import NAME, mute_text

NAMED = 5  # A sentence names this many errors or issues, and counts the others.
_EFFECTS = {
    "mute": "{0} is muted{until} and gets no issue. To undo this: aggregator unmute {0}",
    "unmute": "{0} may get an issue again.",
    "forget": "{0} must reach its threshold again to get an issue.",
    "refile": "{0} will get a new issue soon.",
    "merge": "The two errors are now merged. To undo this: aggregator split {0} {other}",
    "resolve": "{outage}{0} is resolved until it returns.",
    "unresolve": "{outage}{0} is active again.",
    "approve": "The node will propose the fix as soon as its limits allow it.",
    "reset": "The node will look for fixes again.",
}
_EFFECTS_ON_MANY = {
    "mute": "{count:,} errors are muted{until}. To undo this: aggregator unmute",
    "unmute": "{count:,} errors may get an issue again.",
    "forget": "{count:,} errors must reach their threshold again to get an issue.",
    "merge": "The errors are now merged. To take one out again: aggregator split {0} ERROR",
    "resolve": "{count:,} errors are resolved until they return.",
    "unresolve": "{count:,} errors are active again.",
}
_UNCHANGED = {
    "mute": "already muted",
    "unmute": "not muted",
    "resolve": "already resolved",
    "unresolve": "not resolved",
}


def describe_decision(ruled: Ruled, has_several: bool = False) -> list[str]:
    """The lines of the answer. With `has_several`, the request has named further errors."""
    name, count = ruled.subject[:NAME], len(ruled.errors)
    if ruled.action == "split" or (ruled.notes and not ruled.decisions):
        return ruled.notes
    if not ruled.decisions:
        subject = "These errors are" if has_several else f"{name} is"
        return [f"{subject} {_UNCHANGED[ruled.action]}, so nothing has changed."]
    is_many = has_several and count > 1
    until = mute_text(ruled.value) if ruled.action == "mute" else "forever"
    effect = (_EFFECTS_ON_MANY if is_many else _EFFECTS)[ruled.action].format(
        name,
        other=ruled.errors[-1][:NAME] if ruled.errors else "",
        count=count,
        until="" if until == "forever" else f" {until}",
        outage="The outage " if is_outage(name) else "",
    )
    lines = [effect, *_describe_issues(ruled), *ruled.notes, *ruled.warnings]
    if ruled.action == "resolve":
        lines.append(f"To undo this: aggregator resolve --undo {'ERROR ...' if is_many else name}")
    return lines


def name_errors(groups: Sequence[str]) -> str:
    return join_some([each[:NAME] for each in groups])


def join_some(texts: Sequence[str]) -> str:
    further = len(texts) - NAMED
    return join_with_and([*texts[:NAMED], f"{further:,} more"] if further > 0 else [*texts])


def _describe_issues(ruled: Ruled) -> list[str]:
    issues = [f"{each.repository}#{each.number}" for each in ruled.issues]
    named = ", ".join(issues) if len(issues) <= NAMED else plural(len(issues), "issue")
    change = "reopened" if ruled.action == "unresolve" else "closed"
    return [f"{named} will be {change}{'' if ruled.warnings else ' shortly'}."] if issues else []
