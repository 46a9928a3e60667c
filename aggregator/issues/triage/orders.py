"""The decisions that mute and merge errors. The command line and the commands in comments make the same ones."""

import math
import re
from collections.abc import Iterable, Sequence
from typing import Any, cast

from msgspec.structs import replace

from aggregator.base.text import truncate
from aggregator.base.times import describe_duration
from aggregator.counts.tally import MAX_TIME
from aggregator.redact import redact_public
from aggregator.state import Decision, SharedState, canonical, joined, kinds
from aggregator.state.callers import MUTED_WITH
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


def end_of(mute: Any) -> int:
    """When a mute ends, in Unix seconds; 0: not at a time."""
    match mute:
        case {"ends": int(ends)} if 0 < ends < MAX_TIME:
            return ends
        case _:
            return 0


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


def _is_endless(mute: Any) -> bool:
    return mute["until"] == "forever" and not end_of(mute)


def expired_mutes(shared: SharedState, now: float) -> list[Decision]:
    """The withdrawals of mutes whose time is over. They keep their version, so they outrank no later order."""
    mutes = shared.decisions(kinds.MUTE.name)
    return [replace(each, value=None) for each in mutes if 0 < end_of(each.value) <= now]


def mute_groups(shared: SharedState, groups: Iterable[str], mute: Mute | None) -> list[Change]:
    """None unmutes. Each merged group gets the order, so that it survives a split."""
    return mute_names(shared, {each for group in groups for each in joined(shared, group)}, mute)


def mute_names(shared: SharedState, names: Iterable[str], mute: Mute | None) -> list[Change]:
    """`mute_groups` for exactly these groups, without those that are merged with them."""
    return [kinds.MUTE.change(each, value=_with_head(shared, each, mute)) for each in sorted(names)]


def _with_head(shared: SharedState, group: str, mute: Mute | None) -> Mute | None:
    """A caller whose mute does not name its head was muted alone, before the join was known."""
    head = find_head(shared, group)
    return cast("Mute", {**mute, MUTED_WITH: head}) if mute and head else mute


def merge_groups(shared: SharedState, groups: Sequence[str]) -> list[Change]:
    """Empty if they are merged already. If one is muted, all are; a mute without an end wins, else the longest."""
    first, whole = groups[0], joined(shared, groups[0])
    changes: list[Change] = []
    for other in groups[1:]:
        if other not in whole or _is_only_joined(shared, first, other):
            whole |= joined(shared, other)
            changes.append(kinds.MERGE.change(first, other, value=True))
    mutes = [mute for each in groups if (mute := shared.read(kinds.MUTE, canonical(shared, each)))]
    if changes and mutes:
        changes += mute_groups(
            shared, whole, max(mutes, key=lambda each: (_is_endless(each), end_of(each)))
        )
    return changes and changes + _end_resolutions(shared, {canonical(shared, each) for each in groups})


def _is_only_joined(shared: SharedState, first: str, other: str) -> bool:
    """A person may merge a joined caller with an older name, so that the deploy check no longer takes it for new."""
    callers = (each for each in (first, other) if find_head(shared, each))
    return first != other and any(not is_merged_by_person(shared, each) for each in callers)


def _end_resolutions(shared: SharedState, merging: set[str]) -> list[Change]:
    """An error that was resolved without an issue must not hide an active one, or close its issue."""
    orders = {each: order for each in merging if (order := shared.read(kinds.RESOLVE, each))}
    unfiled = {each for each, order in orders.items() if not (order.issues or order.undo)}
    has_issue = any(fact.number for each in unfiled for _, fact in shared.facts_about(each))
    return (
        [kinds.RESOLVE.change(each, value=None) for each in sorted(unfiled)]
        if has_issue or unfiled != merging
        else []
    )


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
