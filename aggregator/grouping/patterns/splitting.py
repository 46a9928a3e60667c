"""Chooses the merges that `split` withdraws.

One error may be merged by a person, be joined with callers, and have several names after a refactoring. A person who
undoes one of these does not mean the others. So each `split` undoes one kind of grouping. The web page names that
kind, and `aggregator split ERROR` undoes the first kind in this table that the error has:

| kind | merges |
|---|---|
| pattern | all merges of the pattern, which ends |
| merge | the merges of people and of patterns |
| caller | the error's own join as a caller |
| callers | the joins of all its callers |
| link | the links of the given name |
"""

from collections.abc import Iterable
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.grouping import Grouping
from aggregator.state import Decision, SharedState, joined, kinds
from aggregator.state.callers import is_join
from aggregator.state.declaration import Change
from aggregator.state.lookups import (
    find_head,
    find_link,
    find_root,
    list_copies,
    list_merges,
    list_names,
    patterns_of,
)
from aggregator.state.patterns import is_pattern


class Split(NamedTuple):
    grouping: Grouping
    changes: list[Change]


def plan_split(shared: SharedState, group: str, other: str = "") -> Split | None:
    """Withdraw the merge of two groups, or separate one group from the others. None: nothing connects them."""
    if is_pattern(group) and not other:
        return _end_pattern(shared, group)
    found = _sort_direct_merge(shared, group, other) if other else _list_groupings(shared, group)
    return next((Split(kind, _withdraw(merges)) for kind, merges in found.items() if merges), None)


def plan_shown_split(shared: SharedState, grouping: Grouping, group: str, other: str) -> Split | None:
    """Undo this kind of grouping, provided that it still connects `group` with `other`. A pattern needs no `other`."""
    if grouping == "pattern":
        return _end_pattern(shared, group) if is_pattern(group) else None
    if grouping == "link" or is_pattern(group):
        merges = _sort_direct_merge(shared, group, other)[grouping]
    elif grouping == "merge":
        root = find_root(shared, group)
        is_as_shown = other in joined(shared, group) and find_root(shared, other) != root
        merges = _list_groupings(shared, root)[grouping] if is_as_shown else []
    else:
        joins = _list_groupings(shared, group)[grouping]
        merges = joins if any(other in each.names for each in joins) else []
    return Split(grouping, _withdraw(merges)) if merges else None


def _end_pattern(shared: SharedState, name: str) -> Split | None:
    copies = list_copies(shared, name)
    changes = _withdraw(each for copy in copies for each in list_merges(shared, copy))
    for copy in copies:
        if (pattern := patterns_of(shared).get(copy)) and not pattern.split:
            changes.append(kinds.PATTERN.change(copy, value=replace(pattern, split=True)))
    return Split("pattern", changes) if changes else None


def _sort_direct_merge(shared: SharedState, group: str, other: str) -> dict[Grouping, list[Decision]]:
    merges = (each for each in list_merges(shared, group) if each.value and other in each.names)
    return _sort_merges(shared, group, merges)


def _list_groupings(shared: SharedState, group: str) -> dict[Grouping, list[Decision]]:
    """The merges of each kind that `split` may withdraw for this name."""
    original = list_names(shared, group)[-1]
    names = [each for each in joined(shared, group) if _belongs_to(shared, each, original)]
    merges = {each.subject: each for name in names for each in list_merges(shared, name) if each.value}
    found = _sort_merges(shared, original, merges.values())
    found["link"] = [each for each in found["link"] if group in each.names]
    if group != original:  # The later name of a head stands only for its link.
        found["callers"] = []
    return found


def _sort_merges(
    shared: SharedState, group: str, merges: Iterable[Decision]
) -> dict[Grouping, list[Decision]]:
    found: dict[Grouping, list[Decision]] = {"merge": [], "caller": [], "callers": [], "link": []}
    head = find_head(shared, group)
    for merge in merges:
        if not is_join(merge):
            found["link" if is_link(shared, merge) else "merge"].append(merge)
        elif group in merge.names:
            found["caller" if head else "callers"].append(merge)
    return found


def _withdraw(merges: Iterable[Decision]) -> list[Change]:
    return sorted({(each.kind, each.subject, None) for each in merges if each.value})


def _belongs_to(shared: SharedState, name: str, error: str) -> bool:
    """Whether this is a name of the error, or of one of its callers."""
    original = list_names(shared, name)[-1]
    return error in (original, find_head(shared, original))


def is_link(shared: SharedState, merge: Decision) -> bool:
    links = filter(None, (find_link(shared, each) for each in merge.names))
    return any(link.older in merge.names for link in links)
