"""The decisions that merge a duplicate into its original, and that separate the two again.

Unlike the command `merge`, this merge keeps the original's state. Either error may provide the canonical name of
the whole bug, so the duplicate's names get the original's mute, decline and closing.
"""

from msgspec.structs import replace

from aggregator.issues.life.filed import Filed
from aggregator.issues.triage.mutes import pass_on_mute, read_mute_terms
from aggregator.issues.triage.orders import merge_groups
from aggregator.issues.triage.undo import complete_split
from aggregator.knowledge.deploys.releases import RECORDED, failed_before
from aggregator.state import SharedState, canonical, joined, kinds
from aggregator.state.closing import Closing
from aggregator.state.declaration import Change
from aggregator.state.duplicates import DuplicateMark


def merge_duplicate(filed: Filed, duplicate: str, original: str) -> list[Change]:
    """Both arguments are the groups for which the issues were created."""
    shared = filed.shared
    changes = [
        each for each in merge_groups(shared, [original, duplicate]) if each[0] != kinds.MUTE.name
    ]
    mute = read_mute_terms(shared, canonical(shared, original))
    if mute != read_mute_terms(shared, canonical(shared, duplicate)):
        changes += pass_on_mute(shared, joined(shared, duplicate), mute)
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
    if not mark.has_merged or not shared.read(kinds.MERGE, duplicate, mark.group):
        return []
    return complete_split(shared, [kinds.MERGE.change(duplicate, mark.group, value=None)])
