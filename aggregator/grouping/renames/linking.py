"""Which errors may be linked to an older name, after a refactoring or after an upgrade."""

from collections.abc import Iterable

from aggregator.state import SharedState, canonical, joined, kinds
from aggregator.state.lookups import is_merged_by_person, list_names
from aggregator.state.patterns import is_pattern


def is_untouched(shared: SharedState, name: str) -> bool:
    """Whether this error has no issue, mute, resolution or merge of its own."""
    if shared.read(kinds.MUTE, name) or shared.read(kinds.RESOLVE, name):
        return False
    names = joined(shared, name)
    if is_pattern(name):  # Its members have joined it without any person.
        is_alone = canonical(shared, name) == name and not is_merged_by_person(shared, name)
        return is_alone and not list_repositories(shared, names)
    # Later names may already continue it, if its older name arrived late.
    is_original = all(list_names(shared, each)[-1] == name for each in names)
    return is_original and not list_repositories(shared, names)


def list_repositories(shared: SharedState, names: Iterable[str]) -> set[str]:
    """The repositories in which one of these groups has had an issue."""
    return {key.repository for name in names for key, fact in shared.facts_about(name) if fact.number}
