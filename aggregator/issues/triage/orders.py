"""The decisions of operators. The command line and the commands in comments make the same ones."""

import math
import re
from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from aggregator.base.text import truncate
from aggregator.base.times import describe_duration
from aggregator.issues.triage.mutes import choose_longest, end_of, pass_on_mute, read_mute_terms
from aggregator.knowledge.totals import find_issue_owners
from aggregator.redact import redact_public
from aggregator.state import Decision, SharedState, canonical, generation_of, joined, kinds
from aggregator.state.declaration import Change
from aggregator.state.kinds import Mute
from aggregator.state.lookups import find_head, is_merged_by_person

FOREVER: Mute = {"until": "forever"}
REASON_BYTES = 240
_DASH = re.compile(r"\A[-:\u2013\u2014]{1,3} ")  # between the time and the reason
# `#6`, `acme/shop#6`, or the address of the issue
_ISSUE = re.compile(
    r"\A(?:https?://[^/\s]+/)?(?:([\w.-]+/[\w.-]+)(?:#|/issues/)|#)?([0-9]{1,12})/?(?:#issue[\w-]+)?"
)


def mute_until(moment: float) -> Mute:
    return {**FOREVER, "ends": math.ceil(moment)}


def with_reason(mute: Mute, reason: str) -> Mute:
    reason = _DASH.sub("", reason.strip())
    return {**mute, "reason": truncate(redact_public(reason), REASON_BYTES)} if reason else mute


def reason_of(mute: Any) -> str:
    match mute:
        case {"reason": str(reason)}:
            return reason
        case _:
            return ""


def describe_end(mute: Any, now: float) -> str:
    """How long a new mute lasts, for the history. It names no time of day, because readers have their own zones."""
    if end := end_of(mute):
        return f"for {describe_duration(int(end - now))}"
    match mute:
        case {"release": str(name)} | {"environment": str(name)}:
            return f"until it occurs in {name}"
        case {"count": int(count)}:
            return f"until its rate exceeds {count:,}"
        case _:
            return ""


def expired_mutes(shared: SharedState, now: float) -> list[Decision]:
    """The withdrawals of mutes whose time is over. They keep their version, so they outrank no later order."""
    mutes = shared.decisions(kinds.MUTE.name)
    return [replace(each, value=None) for each in mutes if 0 < end_of(each.value) <= now]


def merge_groups(shared: SharedState, groups: Sequence[str]) -> list[Change]:
    """Empty if they are merged already. If one is muted, all are muted until the merge ends."""
    first, whole = groups[0], joined(shared, groups[0])
    changes: list[Change] = []
    for other in groups[1:]:
        if other not in whole or _is_only_joined(shared, first, other):
            whole |= joined(shared, other)
            changes.append(kinds.MERGE.change(first, other, value=True))
    mute = choose_longest(read_mute_terms(shared, canonical(shared, each)) for each in groups)
    if changes and mute:
        changes += pass_on_mute(shared, whole, mute)
    return changes and changes + _suspend_resolutions(
        shared, {canonical(shared, each) for each in groups}
    )


def _is_only_joined(shared: SharedState, first: str, other: str) -> bool:
    """A person may merge a joined caller with an older name, so that the deploy check no longer takes it for new."""
    callers = (each for each in (first, other) if find_head(shared, each))
    return first != other and any(not is_merged_by_person(shared, each) for each in callers)


def _suspend_resolutions(shared: SharedState, merging: set[str]) -> list[Change]:
    """An error that was resolved without an issue must not hide an active one, or close its issue."""
    orders = {each: order for each in merging if (order := shared.read(kinds.RESOLVE, each))}
    unfiled = {each for each, order in orders.items() if not (order.issues or order.undo)}
    has_issue = any(fact.number for each in unfiled for _, fact in shared.facts_about(each))
    if not has_issue and unfiled == merging:
        return []
    return [
        kinds.RESOLVE.change(each, value=replace(orders[each], undo=True, is_suspended=True))
        for each in sorted(unfiled)
    ]


def request_issue(shared: SharedState, group: str, repository: str) -> list[Change]:
    """Make a canonical group due however rare it is. The list is empty if its issue was already requested.

    Any other name without an issue keeps its generation, so that it needs its own threshold after a split.
    """
    filed, changes = set(find_issue_owners(shared, group, repository).values()), list[Change]()
    for name in sorted(joined(shared, group)):
        generation = generation_of(shared, name, repository)
        is_suppressed = bool(shared.read(kinds.SUPPRESS, name, repository))
        if is_suppressed:
            changes.append(kinds.SUPPRESS.change(name, repository, value=None))
        if name in filed or (name == group and (is_suppressed or not generation)):
            changes.append(kinds.GENERATION.change(name, repository, value=generation + 1))
    return changes


def read_issue_name(text: str) -> tuple[str, int] | None:
    """The repository, which may be empty, and the number; None if the text names no issue."""
    found = _ISSUE.fullmatch(text.strip())
    return (found[1] or "", int(found[2])) if found else None


def groups_of_issue(shared: SharedState, repository: str, number: int) -> dict[str, str]:
    """The group that the issue with this number is about, by repository. An empty `repository` stands for all."""
    return {
        key.repository: key.group
        for key, fact in shared.facts()
        if number and fact.number == number and repository.lower() in ("", key.repository.lower())
    }
