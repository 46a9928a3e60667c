"""The decisions that mute errors, and that pass a mute on to the errors of a merge.

Each name of a merged error stores the mute that is in force, so a reader needs only the canonical name. A name that
has only inherited that mute also stores its own one, which may be none. For example, `fay` is muted for good and `gus`
for a day. After their merge, both are muted for good, and after the split, `gus` is again muted for that day.
A mute that a person gives to the merged error is the own mute of each name, so it stays after a split.
"""

from collections.abc import Collection, Iterable
from typing import Any, cast

from aggregator.counts.tally import MAX_TIME
from aggregator.state import SharedState, canonical, joined, kinds
from aggregator.state.callers import MUTED_WITH, is_by_person
from aggregator.state.declaration import Change
from aggregator.state.kinds import Mute
from aggregator.state.lookups import find_head

_OWN = "own"  # Only an inherited mute has this key.
_REPEAT = 10  # A mute for the same duration is a repeat if it follows within this many seconds.


def end_of(mute: Any) -> int:
    """When a mute ends, in Unix seconds; 0: not at a time."""
    match mute:
        case {"ends": int(ends)} if 0 < ends < MAX_TIME:
            return ends
        case _:
            return 0


def read_mute_terms(shared: SharedState, name: str) -> Mute | None:
    """The end and the reason of the mute that is stored under this very name."""
    mute = shared.read(kinds.MUTE, name)
    terms = {key: value for key, value in (mute or {}).items() if key not in (_OWN, MUTED_WITH)}
    return cast("Mute", terms) if terms else None


def read_own_mute(shared: SharedState, name: str) -> Mute | None:
    """The mute that a person has given to this name, alone or as a part of its group."""
    mute, decision = shared.read(kinds.MUTE, name), shared.find(kinds.MUTE, name)
    if not mute or not decision or not is_by_person(decision):
        return None
    if _OWN not in mute:
        return read_mute_terms(shared, name)
    own = cast("dict[str, Any]", mute)[_OWN]
    return own if kinds.MUTE.accepts(own) else None


def has_mute(shared: SharedState, group: str, mute: Mute | None) -> bool:
    """Whether this order would change nothing for any name of the group, as after a double click."""

    def is_same(stored: Mute | None) -> bool:
        if not stored or not mute:
            return stored == mute
        is_repeat = 0 <= end_of(mute) - end_of(stored) < _REPEAT
        return is_repeat and {**stored, "ends": 0} == {**mute, "ends": 0}

    names = joined(shared, group)
    return all(
        is_same(read(shared, each)) for each in names for read in (read_mute_terms, read_own_mute)
    )


def list_unmuted(shared: SharedState, groups: Iterable[str]) -> list[str]:
    return [each for each in groups if not shared.read(kinds.MUTE, canonical(shared, each))]


def choose_longest(mutes: Iterable[Mute | None]) -> Mute | None:
    """A mute without an end wins, and otherwise the mute that ends last."""

    def rank(mute: Mute) -> tuple[bool, int]:
        return mute["until"] == "forever" and not end_of(mute), end_of(mute)

    return max(filter(None, mutes), key=rank, default=None)


def mute_groups(shared: SharedState, groups: Iterable[str], mute: Mute | None) -> list[Change]:
    """None unmutes. Each merged group gets the order, so that it survives a split."""
    return mute_names(shared, {each for group in groups for each in joined(shared, group)}, mute)


def mute_names(shared: SharedState, names: Iterable[str], mute: Mute | None) -> list[Change]:
    """`mute_groups` for exactly these groups, without those that are merged with them."""
    return [_change_mute(shared, each, mute) for each in sorted(names)]


def pass_on_mute(shared: SharedState, names: Iterable[str], mute: Mute | None) -> list[Change]:
    """Put this mute in force for exactly these names, and keep the own mute of each."""
    changes: list[Change] = []
    for name in sorted(names):
        own = read_own_mute(shared, name)
        value = cast("Mute", {**mute, _OWN: own}) if mute and mute != own else mute
        changes.append(_change_mute(shared, name, value))
    return changes


def end_inherited_mute(shared: SharedState, part: Collection[str]) -> list[Change]:
    """The changes for the names that remain one error after a split, if their mute came from another part."""
    own = [read_own_mute(shared, each) for each in sorted(part)]
    if all(read_mute_terms(shared, each) in (None, *own) for each in part):
        return []
    return pass_on_mute(shared, part, choose_longest(own))


def _change_mute(shared: SharedState, name: str, mute: Mute | None) -> Change:
    """A caller whose mute does not name its head was muted alone, before the join was known."""
    head = find_head(shared, name)
    value = cast("Mute", {**mute, MUTED_WITH: head}) if mute and head else mute
    return kinds.MUTE.change(name, value=value)
