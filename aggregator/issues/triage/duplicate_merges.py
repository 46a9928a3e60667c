"""The decisions that merge a duplicate into its original, and that separate the two again.

Unlike the command `merge`, this merge keeps the original's state. Either error may provide the canonical name of
the whole bug, so the duplicate's names get the original's mute, decline and closing.
"""

from collections.abc import Collection, Iterable
from typing import cast

from msgspec.structs import replace

from aggregator.issues.life.filed import Filed
from aggregator.issues.triage.orders import merge_groups, mute_groups, mute_names
from aggregator.knowledge.deploys.releases import RECORDED, failed_before
from aggregator.state import SharedState, canonical, kinds, merge_subject
from aggregator.state.closing import Closing
from aggregator.state.declaration import Change
from aggregator.state.duplicates import DuplicateMark
from aggregator.state.kinds import Mute
from aggregator.state.lookups import list_merges


def merge_duplicate(filed: Filed, duplicate: str, original: str) -> list[Change]:
    """Both arguments are the groups for which the issues were created."""
    shared = filed.shared
    changes = [
        each for each in merge_groups(shared, [original, duplicate]) if each[0] != kinds.MUTE.name
    ]
    mute = shared.read(kinds.MUTE, canonical(shared, original))
    if mute != shared.read(kinds.MUTE, canonical(shared, duplicate)):
        changes += mute_groups(shared, [duplicate], mute)
    if filed.suppressed(original) != filed.suppressed(duplicate):
        changes.append(
            kinds.SUPPRESS.change(*filed.names(duplicate), value=filed.suppressed(original) or None)
        )
    closing = _extend_closing(filed, duplicate, original)
    outdated = (each for each in (duplicate, original) if filed.closing(each) != closing)
    return changes + [kinds.CLOSING.change(*filed.names(each), value=closing) for each in outdated]


def _extend_closing(filed: Filed, duplicate: str, original: str) -> Closing | None:
    """The original's closing. A release in which only the duplicate had failed by then lacks the fix, too."""
    closing = filed.closing(original)
    if closing is None or closing.meaning != "fixed":
        return closing
    spans = filed.spans(canonical(filed.shared, duplicate), closing.at)
    releases = dict.fromkeys((*closing.releases, *failed_before(spans, closing.at, filed.window)))
    return replace(closing, releases=tuple(sorted(list(releases)[:RECORDED])))


def separate_duplicate(shared: SharedState, duplicate: str, mark: DuplicateMark) -> list[Change]:
    """Withdraw the merge that this closing has made. The list is empty if that merge is not in force."""
    if not _is_in_force(shared, duplicate, mark):
        return []
    changes = [kinds.MERGE.change(duplicate, mark.group, value=None)]
    return changes + restore_mutes(shared, changes)


def restore_mutes(shared: SharedState, changes: Iterable[Change]) -> list[Change]:
    """The further changes for a split. A duplicate that leaves its original regains the mute that it had before."""
    withdrawn = {subject for kind, subject, _ in changes if kind == kinds.MERGE.name}
    restored: list[Change] = []
    for group, _, mark in shared.items(kinds.DUPLICATE):
        if merge_subject(group, mark.group) not in withdrawn or not _is_in_force(shared, group, mark):
            continue
        names = _list_remaining(shared, group, withdrawn)
        if mark.group not in names and mark.mute != shared.read(kinds.MUTE, group):
            restored += mute_names(shared, names, cast("Mute | None", mark.mute))
    return restored


def _is_in_force(shared: SharedState, duplicate: str, mark: DuplicateMark) -> bool:
    return mark.has_merged and bool(shared.read(kinds.MERGE, duplicate, mark.group))


def _list_remaining(shared: SharedState, group: str, withdrawn: Collection[str]) -> set[str]:
    """The groups that are still one bug with `group` once the merges with these subjects have ended."""
    names, waiting = {group}, [group]
    while waiting:
        for merge in list_merges(shared, waiting.pop()):
            if merge.value and merge.subject not in withdrawn:
                waiting += set(merge.names) - names
                names.update(merge.names)
    return names
