"""Ends a link as soon as one release has two names of the error.

One stack trace cannot tell a renamed caller from a similar new caller. But a refactoring removes the older name, so an
error that occurs beside it in one release is another error. A canary and a rollback end nothing, because each of their
releases has only one of the names.
"""

from collections.abc import Iterable
from itertools import product

from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.grouping.renames.error_releases import ReleaseKey, find_releases_of_code
from aggregator.grouping.renames.linking import list_repositories
from aggregator.knowledge.totals import Knowledge
from aggregator.state import Decision, SharedState, joined, kinds
from aggregator.state.declaration import Change
from aggregator.state.links import Link
from aggregator.state.lookups import (
    find_link,
    is_in_force,
    links_of,
    list_links,
    list_names,
)
from aggregator.state.patterns import CORRECTED, is_automatic


def end_wrong_link(group: str, known: Knowledge) -> Slowly[list[Decision]]:
    """The decisions that end one link among the groups of this bug. Commit them, and ask again until there are none."""
    shared = known.shared
    # Errors that a person has merged may well occur together, so each original name has its own releases.
    releases: dict[str, set[ReleaseKey]] = {}
    for link in list_links(shared, group):
        yield
        if link.version:
            continue
        # Two nodes with different samples may have chosen different older names.
        for other in links_of(shared)[link.newer]:
            if other != link and is_in_force(shared, other):
                return [_withdraw_merge(other)]
        original = list_names(shared, link.older)[-1]
        if original not in releases:
            releases[original] = find_releases_of_code(original, known)
        own = find_releases_of_code(link.newer, known)
        if not own.isdisjoint(releases[original]):
            return end_link(shared, link)
        releases[original] |= own
    return []


def end_link(shared: SharedState, link: Link) -> list[Decision]:
    """A withdrawn mute or decline keeps its version, so that it outranks no later order."""
    withdrawn = [replace(each, value=None) for each in _list_inherited(shared, link.newer)]
    return [_withdraw_merge(link), *withdrawn]


def unmute_split_errors(shared: SharedState, changes: Iterable[Change]) -> list[Change]:
    """The further changes for a person's `split`. An error whose link ends loses its mute and its decline."""
    merges = [set(subject.split(" ")) for kind, subject, _ in changes if kind == kinds.MERGE.name]
    links = (
        link
        for names in merges
        for name in names
        if (link := find_link(shared, name)) and link.older in names
    )
    inherited = {
        (each.kind, each.subject) for link in links for each in _list_inherited(shared, link.newer)
    }
    return [(kind, subject, None) for kind, subject in sorted(inherited)]


def _list_inherited(shared: SharedState, name: str) -> list[Decision]:
    """The mutes and the copied declines of this name and of the names that continue it.

    A muted error is never linked, so none of these mutes is its own.
    """
    names = joined(shared, name)
    leaving = [each for each in sorted(names) if name in list_names(shared, each)]
    mutes = filter(None, (shared.find(kinds.MUTE, each) for each in leaving))
    places = product(leaving, sorted(list_repositories(shared, names)))
    declines = filter(None, (shared.find(kinds.SUPPRESS, *each) for each in places))
    return [each for each in (*mutes, *filter(is_automatic, declines)) if each.value]


def _withdraw_merge(link: Link) -> Decision:
    return Decision(*kinds.MERGE.change(link.older, link.newer, value=None), 1, CORRECTED)
