"""The further decisions of a split, which give each part the state that it would have without the merge."""

from collections.abc import Sequence
from typing import cast

from msgspec.structs import replace

from aggregator.grouping.renames.linking import list_repositories
from aggregator.issues.triage.mutes import end_inherited_mute, mute_names
from aggregator.knowledge.totals import filed_number, find_issue_owners
from aggregator.state import SharedState, canonical, joined, kinds
from aggregator.state.declaration import Change
from aggregator.state.duplicates import DuplicateMark
from aggregator.state.kinds import Mute
from aggregator.state.lookups import find_head, find_link, list_parts, patterns_of


def complete_split(
    shared: SharedState, changes: Sequence[Change], *, is_resolved: bool = False
) -> list[Change]:
    """`changes` withdraw merges, and `is_resolved` says that the whole error is resolved now.

    Of several changes about one subject, the result has only the last one.
    """
    parts = list_parts(shared, [subject for kind, subject, _ in changes if kind == kinds.MERGE.name])
    result = [*changes, *_resume_mutes(shared, parts)]
    for part in parts:
        result += end_inherited_mute(shared, part) + _return_closings(shared, part)
        result += _restore_resolution(shared, part, is_resolved)
    return list({change[:2]: change for change in result}.values())


def _resume_mutes(shared: SharedState, parts: Sequence[frozenset[str]]) -> list[Change]:
    """A duplicate that leaves its original regains the mute that the merge has suspended."""
    changes: list[Change] = []
    for group, _, mark in shared.items(kinds.DUPLICATE):
        part = next((each for each in parts if group in each and mark.group not in each), None)
        if part and _has_suspended_mute(shared, group, mark):
            changes += mute_names(shared, part, cast("Mute | None", mark.mute))
    return changes


def _has_suspended_mute(shared: SharedState, duplicate: str, mark: DuplicateMark) -> bool:
    """A later mute or unmute of the whole bug has replaced the duplicate's earlier mute."""
    if not mark.has_merged or not shared.read(kinds.MERGE, duplicate, mark.group):
        return False
    stored = shared.find(kinds.MUTE, duplicate)
    if stored is None or stored.value == mark.mute:
        return False
    return mark.mute_version is None or stored.version <= mark.mute_version


def _restore_resolution(shared: SharedState, part: frozenset[str], is_resolved: bool) -> list[Change]:
    """An order for an error without an issue is stored only under its canonical name, which each part now has."""

    def is_following(name: str) -> bool:
        link = find_link(shared, name)
        return find_head(shared, name) in part or bool(link and link.older in part)

    leaders = sorted(each for each in part if not is_following(each)) or [min(part)]
    whole = shared.read(kinds.RESOLVE, canonical(shared, leaders[0]))
    own = shared.read(kinds.RESOLVE, leaders[0])
    if is_resolved and whole and not (whole.issues or whole.undo):
        return [kinds.RESOLVE.change(leaders[0], value=whole)] if own != whole else []
    if own and own.is_suspended and len(leaders) == 1:
        return [kinds.RESOLVE.change(leaders[0], value=replace(own, undo=False, is_suspended=False))]
    return []


def _return_closings(shared: SharedState, part: frozenset[str]) -> list[Change]:
    """The closing of a merged error is stored under its canonical name, but it stays with the closed issue."""
    whole, changes = canonical(shared, min(part)), list[Change]()
    for repository in sorted(list_repositories(shared, joined(shared, whole))) if whole in part else ():
        owners = find_issue_owners(shared, whole, repository)
        number = filed_number(whole, repository, shared)
        if not number or owners[number] in part:
            continue
        closing = shared.read(kinds.CLOSING, whole, repository)
        has_own_issue = not part.isdisjoint(owners.values())
        is_about_own_issue = closing.number != number if closing else has_own_issue
        if is_about_own_issue:
            continue
        # A person who has closed the issue of a pattern has decided about the whole pattern.
        pattern = patterns_of(shared).get(whole)
        is_about_whole = pattern and closing and closing.at >= pattern.at
        for kind in (kinds.CLOSING, kinds.SUPPRESS):
            if value := shared.value(kind.name, kind.subject.join(whole, repository)):
                changes.append((kind.name, kind.subject.join(owners[number], repository), value))
                changes += [] if is_about_whole else [kind.change(whole, repository, value=None)]
    return changes
