"""Links the name that this version gives an error to the name that an earlier version gave it.

A version that groups errors better also renames some of them. Without a link, each of these would get a second issue
and lose its mute. A stored sample tells both names: it is stored under the old one, and signs to the new one.

The names need not correspond one to one. Thirty old names may become one new name, and the occurrences of one old name
may get several new ones. Linking all of them would join bugs that people have judged apart, so each name takes part in
one link only.

A sample cannot tell its new name if the library or a parser now makes another record, or if the node has masked a part
of the message that counts for the name, as it does with some SQL errors. The link then leads to a name that never
occurs, which does no harm.
"""

from collections.abc import Collection, Iterable, Mapping
from enum import IntEnum
from math import inf

from aggregator import __version__
from aggregator.base.steps import Slowly
from aggregator.grouping.renames.ending import end_link
from aggregator.grouping.renames.linking import is_untouched, list_repositories
from aggregator.knowledge.first_seen import find_first_seen
from aggregator.knowledge.totals import Knowledge
from aggregator.records.record import ErrorRecord
from aggregator.records.stamp import read_version
from aggregator.signature.templates import has_exception
from aggregator.state import Decision, SharedState, canonical, joined, kinds
from aggregator.state.callers import is_by_person
from aggregator.state.links import Link
from aggregator.state.lookups import find_link, is_in_force, list_names, upgrades_of
from aggregator.state.patterns import AUTOMATIC, is_pattern


class _Rank(IntEnum):
    """A new name joins the old error with the lowest rank."""

    OPEN_ISSUE = 0
    FIXED = 1
    MUTED_OR_DECLINED = 2
    UNTOUCHED = 3


def shows_upgrade(sample: bytes, record: ErrorRecord) -> bool:
    """Whether an upgrade explains why this stored sample signs to another name. `record` is the decoded sample."""
    if has_exception(record) and not any(each.frames for each in record.exceptions):
        return False  # The machine that stored it keeps no stack traces.
    if any(map(str.strip, record.fingerprint)) and not any("{{" in each for each in record.fingerprint):
        return False  # The fingerprint alone names it, so only redaction can have changed the name.
    return _is_earlier(read_version(sample))


def link_new_names(renamed: Mapping[str, str], known: Knowledge) -> Slowly[list[list[Decision]]]:
    """`renamed` maps old groups to their new names. Commit each list of decisions as a whole."""
    candidates: dict[str, set[str]] = {}  # These are the old names of each new name.
    for old, new in renamed.items():
        yield
        if latest := _find_latest_name(old, new, known):
            candidates.setdefault(new, set()).add(latest)
    links: list[list[Decision]] = []
    for new, old_names in candidates.items():
        yield
        if decisions := _link(new, old_names, known):
            links.append(decisions)
    return links


def correct_links(name: str, shared: SharedState) -> list[Decision]:
    """The decisions that correct one link of this name. Commit them, and ask again until there are none."""
    upgrades = upgrades_of(shared)
    # Nodes with different samples may have linked the name twice.
    if len(to_new := _select_in_force(shared, upgrades.by_older.get(name, ()))) > 1:
        return end_link(shared, max(to_new, key=lambda each: each.newer))
    links = upgrades.by_newer.get(name, ())
    if len(to_old := _select_in_force(shared, links)) > 1:
        # The old errors are merged at this moment, so each is judged by its own names only.
        ranks = {each: _rank(shared, list_names(shared, each.older)) for each in to_old}
        return end_link(shared, max(to_old, key=lambda each: (ranks[each], each.older)))
    return []


def list_doubtful_names(shared: SharedState) -> list[str]:
    """The names that `correct_links` may have left unfinished before a restart."""
    upgrades = upgrades_of(shared)
    return [
        name for name, links in (*upgrades.by_newer.items(), *upgrades.by_older.items()) if links[1:]
    ]


def _find_latest_name(old: str, new: str, known: Knowledge) -> str:
    """The name that `new` may continue. It is empty if the old error must get no further name.

    An error that has not occurred between two upgrades still has only its first sample. Its third name then continues
    the second one.
    """
    shared, passed = known.shared, {new}
    while old not in passed:
        passed.add(old)
        links = upgrades_of(shared).by_older.get(old, ())
        if any(_was_split(shared, each) for each in links):
            return ""
        link = next(iter(_select_in_force(shared, links)), None)
        if link is None:
            return "" if shared.find(kinds.MERGE, old, new) or new in joined(shared, old) else old
        if not _is_earlier(link.version) or known.ledger.all_signatures_of(link.newer):
            return ""
        old = link.newer
    return ""


def _link(new: str, old_names: Collection[str], known: Knowledge) -> list[Decision]:
    shared, old = known.shared, _choose_old_name(old_names, known)
    link = find_link(shared, new)
    if link is None:
        return _make_link(shared, old, new) if _is_free(shared, new) else []
    # The sample of a better error may arrive later, as on a machine that has just joined its fleet.
    is_better = _rank(shared, joined(shared, old)) < _rank(shared, joined(shared, new))
    if not link.version or not is_better or list_repositories(shared, [new]):
        return []
    return [*end_link(shared, link), *_make_link(shared, old, new)]


def _is_free(shared: SharedState, name: str) -> bool:
    was_split = any(_was_split(shared, each) for each in upgrades_of(shared).by_newer.get(name, ()))
    return not was_split and not shared.read(kinds.FORGET, name) and is_untouched(shared, name)


def _make_link(shared: SharedState, old: str, new: str) -> list[Decision]:
    changes = [
        kinds.UPGRADED.change(new, old, value=__version__),
        kinds.MERGE.change(old, new, value=True),
    ]
    # Each name of a merged error stores the mute that is in force, except for the members of a pattern.
    if not is_pattern(whole := canonical(shared, old)) and (mute := shared.read(kinds.MUTE, whole)):
        changes.append(kinds.MUTE.change(new, value=mute))
    return [Decision(*each, 1, AUTOMATIC) for each in changes]


def _choose_old_name(names: Collection[str], known: Knowledge) -> str:
    def order(name: str) -> tuple[_Rank, float, str]:
        first = find_first_seen(name, known)
        return _rank(known.shared, joined(known.shared, name)), first.at if first else inf, name

    return min(names, key=order) if len(names) > 1 else min(names)


def _rank(shared: SharedState, names: Collection[str]) -> _Rank:
    """`names` are one bug."""
    repositories = list_repositories(shared, names)
    is_declined = any(shared.read(kinds.SUPPRESS, name, each) for name in names for each in repositories)
    if is_declined or any(shared.read(kinds.MUTE, name) for name in names):
        return _Rank.MUTED_OR_DECLINED
    for repository in repositories:
        if not any(shared.read(kinds.CLOSING, name, repository) for name in names):
            return _Rank.OPEN_ISSUE
    is_resolved = any(shared.read(kinds.RESOLVE, name) for name in names)
    return _Rank.FIXED if repositories or is_resolved else _Rank.UNTOUCHED


def _select_in_force(shared: SharedState, links: Iterable[Link]) -> list[Link]:
    return [each for each in links if is_in_force(shared, each)]


def _was_split(shared: SharedState, link: Link) -> bool:
    """Whether a person has ended the link. A later merge by a person is no link either."""
    merge = shared.find(kinds.MERGE, link.older, link.newer)
    return merge is not None and is_by_person(merge)


def _is_earlier(version: str) -> bool:
    """The empty version stands for all versions that did not stamp their samples."""
    return _read_numbers(version) < _read_numbers(__version__)


def _read_numbers(version: str) -> list[int]:
    return [int(part) for part in version.split(".") if part.isdecimal() and len(part) < 10]
