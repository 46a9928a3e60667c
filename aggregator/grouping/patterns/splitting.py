"""Chooses the merges that `split` withdraws when it is given one error.

One error may be merged by a person, be joined with callers, and have several names after a refactoring. A person who
undoes one of these does not mean the others. So each `split` withdraws the first of these that exists:

1. the merges of people and of patterns;
2. the error's own join as a caller;
3. the joins of all its callers;
4. the links of the given name.
"""

from aggregator.state import Decision, SharedState, joined
from aggregator.state.callers import is_join
from aggregator.state.lookups import find_head, find_link, list_merges, list_names


def choose_merges(shared: SharedState, group: str) -> list[Decision]:
    original = list_names(shared, group)[-1]
    names = [each for each in joined(shared, group) if _belongs_to(shared, each, original)]
    merges = {each.subject: each for name in names for each in list_merges(shared, name) if each.value}
    ordinary = [each for each in merges.values() if not is_join(each) and not is_link(shared, each)]
    if ordinary:
        return ordinary
    if find_head(shared, original) or group == original:
        joins = [each for each in merges.values() if is_join(each) and original in each.names]
        if joins:
            return joins
    return [each for each in merges.values() if group in each.names]


def _belongs_to(shared: SharedState, name: str, error: str) -> bool:
    """Whether this is a name of the error, or of one of its callers."""
    original = list_names(shared, name)[-1]
    return error in (original, find_head(shared, original))


def is_link(shared: SharedState, merge: Decision) -> bool:
    links = filter(None, (find_link(shared, each) for each in merge.names))
    return any(link.older in merge.names for link in links)
