"""Ends a link as soon as one release has two names of the error.

One stack trace cannot tell a renamed caller from a similar new caller. But a refactoring removes the older name, so an
error that occurs beside it in one release is another error. A canary and a rollback end nothing, because each of their
releases has only one of the names.
"""

from collections.abc import Iterable

from msgspec.structs import replace

from aggregator.issues.knowledge import Knowledge
from aggregator.renames.error_releases import ReleaseKey, find_releases
from aggregator.state import Decision, SharedState, joined, kinds
from aggregator.state.declaration import Change
from aggregator.state.links import Link
from aggregator.state.lookups import find_link, is_in_force, links_of, list_links, list_names
from aggregator.state.patterns import CORRECTED
from aggregator.steps import Slowly


def end_wrong_link(group: str, known: Knowledge) -> Slowly[list[Decision]]:
    """The decisions that end one link among the groups of this bug. Commit them, and ask again until there are none."""
    shared = known.shared
    # Errors that a person has merged may well occur together, so each original name has its own releases.
    releases: dict[str, set[ReleaseKey]] = {}
    for link in list_links(shared, group):
        yield
        # Two nodes with different samples may have chosen different older names.
        for other in links_of(shared)[link.newer]:
            if other != link and is_in_force(shared, other):
                return [_withdraw_merge(other)]
        original = list_names(shared, link.older)[-1]
        if original not in releases:
            releases[original] = set(find_releases(original, known))
        own = find_releases(link.newer, known)
        if not own.isdisjoint(releases[original]):
            return end_link(shared, link)
        releases[original] |= own
    return []


def end_link(shared: SharedState, link: Link) -> list[Decision]:
    """A withdrawn mute keeps its version, so that it outranks no later order."""
    unmuted = [replace(each, value=None) for each in _list_inherited_mutes(shared, link.newer)]
    return [_withdraw_merge(link), *unmuted]


def unmute_split_errors(shared: SharedState, changes: Iterable[Change]) -> list[Change]:
    """The further changes for a person's `split`. An error that no longer continues another one loses its mute."""
    merges = [set(subject.split(" ")) for kind, subject, _ in changes if kind == kinds.MERGE.name]
    links = (
        link
        for names in merges
        for name in names
        if (link := find_link(shared, name)) and link.older in names
    )
    muted = {each.subject for link in links for each in _list_inherited_mutes(shared, link.newer)}
    return [kinds.MUTE.change(name, value=None) for name in sorted(muted)]


def _list_inherited_mutes(shared: SharedState, name: str) -> list[Decision]:
    """The mutes of this name and of the names that continue it. A muted error is never linked, so none is its own."""
    leaving = (each for each in sorted(joined(shared, name)) if name in list_names(shared, each))
    return [mute for each in leaving if (mute := shared.find(kinds.MUTE, each)) and mute.value]


def _withdraw_merge(link: Link) -> Decision:
    return Decision(*kinds.MERGE.change(link.older, link.newer, value=None), 1, CORRECTED)
