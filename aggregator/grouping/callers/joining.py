"""Joins the errors of one mistake, which differ only in their callers.

Errors with the same key are one bug if they also have the same direct caller. Two direct callers stay apart, because
each may pass a wrong value to a sound function. Three rarely do, so from then on all errors of the key are one bug.

An error with a person's decision never joins another one, so a join ends no mute. An error with an issue joins only
if both issues are open and have no pull request. The filer then closes the newer issue, as it does after a merge.
"""

from collections.abc import Iterable, Mapping
from enum import IntEnum
from itertools import product
from math import inf

from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.grouping.callers.correcting import write_caller
from aggregator.grouping.renames.linking import list_repositories
from aggregator.knowledge.totals import Knowledge, filed_number
from aggregator.state import Decision, SharedState, canonical, joined, kinds
from aggregator.state.callers import Caller, is_by_person
from aggregator.state.lookups import (
    callers_of,
    find_root,
    has_callers,
    joined_patterns,
    list_merges,
    list_names,
)
from aggregator.state.outages import outage_of

ENOUGH = 3  # With this many direct callers, the failing function is to blame.
MEMBERS = 1_000  # A bug has at most this many names. Further callers stay errors of their own.


class _Rank(IntEnum):
    """A caller joins the error with the lowest rank. Only errors of the first rank and the last two ranks join."""

    ONLY_FILED = 0  # All its issues are open, and it has neither a pull request nor a person's decision.
    OPEN_ISSUE = 1
    FIXED = 2
    MUTED_OR_DECLINED = 3
    MERGED_OR_SPLIT = 4
    COVERED = 5  # An outage covers it.
    UNTOUCHED = 6


def join_callers(errors: Mapping[str, Caller], known: Knowledge) -> Slowly[list[Decision]]:
    """`errors` maps signatures to callers with one key. Commit the decisions, and ask again until there are none."""
    shared = known.shared
    errors = {name: each for name, each in errors.items() if not joined_patterns(shared, name)}
    is_one_bug = len({canonical(shared, name) for name in errors}) < 2
    for names in () if is_one_bug else _sort_into_bugs(errors, shared):
        yield
        if decisions := (yield from _join(names, errors, known)):
            return decisions
    # The list of callers needs the functions of a renamed caller, and of a caller that a person has merged.
    listed = callers_of(shared)
    return [
        decision
        for name in sorted(errors)
        if name not in listed and (list_names(shared, name)[-1] in listed or has_callers(shared, name))
        for decision in write_caller(shared, name, errors[name])
    ]


def _sort_into_bugs(errors: Mapping[str, Caller], shared: SharedState) -> Iterable[list[str]]:
    by_direct_caller: dict[tuple[str, ...], list[str]] = {}
    for name, caller in sorted(errors.items()):
        by_direct_caller.setdefault(caller.calls[-1:], []).append(name)
    if len(by_direct_caller) > 1 and _count_direct_callers(errors, shared) >= ENOUGH:
        return [sorted(errors)]
    return by_direct_caller.values()


def _count_direct_callers(errors: Mapping[str, Caller], shared: SharedState) -> int:
    """A renamed caller counts once. Callers that were joined before the failing function was moved count, too."""
    callers = {**errors}
    for whole in {canonical(shared, name) for name in errors}:
        heads = {find_root(shared, name) for name in joined(shared, whole) if name in errors}
        for name in joined(shared, whole):
            if name in callers_of(shared) and find_root(shared, name) in heads:
                callers.setdefault(name, callers_of(shared)[name])
    by_original: dict[str, set[tuple[str, ...]]] = {}
    for name, caller in callers.items():
        by_original.setdefault(list_names(shared, name)[-1], set()).add(caller.calls[-1:])
    # If `checkout` was renamed to `pay`, both names count as `checkout`, also in the stacks of other errors.
    aliases = {each: min(names) for names in by_original.values() if len(names) > 1 for each in names}
    return len({aliases.get(each.calls[-1:], each.calls[-1:]) for each in callers.values()})


def _join(names: list[str], errors: Mapping[str, Caller], known: Knowledge) -> Slowly[list[Decision]]:
    """`names` are one bug."""
    shared = known.shared
    roots = {find_root(shared, name): name for name in names}  # Each root has one of its names.
    if len({canonical(shared, each) for each in roots}) < 2:
        return []
    ranks: dict[str, _Rank] = {}
    for root in roots:
        yield
        ranks[root] = _rank(shared, canonical(shared, root))

    def order(root: str) -> tuple[_Rank, int, bool, float, str]:
        """If two errors have open issues, the error with the older issue becomes the head, and its issue stays open.

        Otherwise an error that already has callers stays their head, even if the counts of an older error arrive later.
        """
        summary, number = known.ledger.summaries.get(root), 0
        if ranks[root] is _Rank.ONLY_FILED:
            repositories = list_repositories(shared, joined(shared, root))
            number = min(filed_number(root, each, shared) for each in repositories)
        first = summary.first if summary else inf
        return ranks[root], number, not has_callers(shared, root), first, root

    head, *others = sorted(roots, key=order)
    room, decisions = MEMBERS - len(joined(shared, head)), list[Decision]()
    for root in others:
        yield
        size = len(joined(shared, root))
        may_join = ranks[root] is _Rank.ONLY_FILED or ranks[root] >= _Rank.COVERED
        if may_join and size <= room:
            room -= size
            caller = errors.get(root, errors[roots[root]])
            decisions += write_caller(shared, root, replace(caller, head=head))
    if decisions and head not in callers_of(shared):
        decisions += write_caller(shared, head, replace(errors.get(head, errors[roots[head]]), head=""))
    return decisions


def _rank(shared: SharedState, group: str) -> _Rank:
    """`group` is canonical."""
    names = joined(shared, group)
    repositories = list_repositories(shared, names)
    is_declined = any(shared.read(kinds.SUPPRESS, group, each) for each in repositories)
    if is_declined or shared.read(kinds.MUTE, group):
        return _Rank.MUTED_OR_DECLINED
    has_order = shared.read(kinds.RESOLVE, group) or shared.read(kinds.FORGET, group)
    is_regrouped = any(is_by_person(merge) for name in names for merge in list_merges(shared, name))
    open_in = {each for each in repositories if not shared.read(kinds.CLOSING, group, each)}
    if open_in:
        is_touched = has_order or is_regrouped or _has_pull(shared, names, repositories)
        return _Rank.OPEN_ISSUE if is_touched or open_in != repositories else _Rank.ONLY_FILED
    if repositories or has_order:
        return _Rank.FIXED
    if is_regrouped:
        return _Rank.MERGED_OR_SPLIT
    return _Rank.COVERED if outage_of(shared, group) else _Rank.UNTOUCHED


def _has_pull(shared: SharedState, names: Iterable[str], repositories: Iterable[str]) -> bool:
    """It also counts a pull request that Copilot is about to open."""
    pulls = (shared.read(kinds.PULL, *each) for each in product(names, repositories))
    return any(each and (each.number or each.state == "assigned") for each in pulls)
