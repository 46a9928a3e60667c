"""Links each new error to the one error of an earlier release that it continues.

Every full node makes the same decisions from the same samples and counts, and a person's decision outranks them. The
match must be one to one. Where there is a choice, equal function names win, because then the code has only moved.

An error is not linked if it has more than 64 frames, if it is an exception group whose members have moved, or if its
older name has no stored sample. A renamed function is not found if over 200 errors share its message and failing
line.

A new error waits up to ten seconds for its stack trace before it is announced, filed or checked. After a node's
start, a renamed error also waits until that node has heard its fleet.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from aggregator.base.steps import Slowly
from aggregator.grouping.renames.call_paths import CallPath, is_aligned
from aggregator.grouping.renames.ending import end_link
from aggregator.grouping.renames.error_releases import ReleaseKey, find_releases, name_first_release
from aggregator.grouping.renames.linking import is_untouched
from aggregator.knowledge.totals import Knowledge
from aggregator.state import Decision, canonical, joined, kinds
from aggregator.state.erasures import milliseconds
from aggregator.state.links import Beginning
from aggregator.state.lookups import find_link, joined_patterns, links_of, list_names
from aggregator.state.patterns import AUTOMATIC

COMPARED = 200  # If more errors share one key, only those with equal function names are compared.


class _Error(NamedTuple):
    first: float  # Unix seconds
    name: str
    release: str  # This is its first release.
    path: CallPath


class _Match(NamedTuple):
    newer: _Error
    older: _Error


def link_errors(paths: Sequence[CallPath], known: Knowledge) -> Slowly[list[Decision]]:
    """The decisions that link errors with one key. Commit them and ask again, because a chain grows link by link."""
    sets: dict[tuple[int, ...], list[CallPath]] = {}
    for path in paths:
        sets.setdefault(path.functions if len(paths) > COMPARED else (), []).append(path)
    decisions: list[Decision] = []
    for some in sets.values():
        if 1 < len(some) <= COMPARED:
            decisions += yield from _Matcher(some, known).decide()
    return decisions


class _Matcher:
    def __init__(self, paths: Iterable[CallPath], known: Knowledge) -> None:
        self._known, self._shared = known, known.shared
        self._releases: dict[str, frozenset[ReleaseKey]] = {}  # by signature
        self._errors = sorted(
            _Error(summary.first, path.signature, name_first_release(summary), path)
            for path in paths
            if (summary := known.ledger.summaries.get(path.signature))
            and not joined_patterns(known.shared, path.signature)
        )

    def decide(self) -> Slowly[list[Decision]]:
        matches: dict[str, list[_Match]] = {}  # by the original name
        for place, error in enumerate(self._errors):
            yield
            if older := self._choose_older(error, self._errors[:place]):
                matches.setdefault(self._find_original(older.name), []).append(_Match(error, older))
        decisions: list[Decision] = []
        for original, some in matches.items():
            linked = self._list_linked(original)
            for match in some:
                yield
                decisions += self._settle(match, sorted({*linked, *(each.newer.name for each in some)}))
        return decisions

    def _choose_older(self, error: _Error, earlier: Iterable[_Error]) -> _Error | None:
        """The latest name of the only error that `error` may continue."""
        aligned = [
            each
            for each in earlier
            if each.release != error.release and is_aligned(each.path, error.path)
        ]
        if not aligned or not self._is_free(error.name):
            return None
        alike = [each for each in aligned if self._follows(error, each)]
        best = [each for each in alike if each.path.functions == error.path.functions] or alike
        originals = {self._find_original(each.name) for each in best}
        if len(originals) > 1:
            # Drop the candidates that already have a name in this release. `_settle` decides about a sole candidate.
            originals = {each for each in originals if not self._is_taken(each, error)}
            best = [each for each in best if self._find_original(each.name) in originals]
        if len(originals) != 1:
            return None
        was_split = self._shared.find(kinds.MERGE, best[-1].name, error.name) is not None
        return None if was_split else best[-1]

    def _is_free(self, name: str) -> bool:
        """An error is linked at most once."""
        return name not in links_of(self._shared) and is_untouched(self._shared, name)

    def _follows(self, error: _Error, older: _Error) -> bool:
        """Whether both errors name releases of their service, and no release has had both."""
        for name in (error.name, older.name):
            if all(service != error.path.service for service, _ in self._find_releases(name)):
                return False
        return not any(
            self._shares_release(error.name, each) for each in list_names(self._shared, older.name)
        )

    def _is_taken(self, original: str, error: _Error) -> bool:
        return any(self._shares_release(error.name, each) for each in self._list_linked(original))

    def _list_linked(self, original: str) -> list[str]:
        """This name and all names that continue it."""
        return [each for each in joined(self._shared, original) if self._find_original(each) == original]

    def _settle(self, match: _Match, names: Iterable[str]) -> list[Decision]:
        """`names` continue the same original name, or could. In each release, at most one name may do so."""
        error, ended = match.newer, list[Decision]()
        has_only_moved = error.path.functions == match.older.path.functions
        for name in names:
            if name == error.name or not self._shares_release(name, error.name):
                continue
            rival = next((each for each in self._errors if each.name == name), None)
            if not has_only_moved or rival is None or rival.path.functions == error.path.functions:
                return []
            if link := find_link(self._shared, name):
                # The order in which the errors of one release arrive must not matter, but an older link stays.
                if rival.release != error.release or link.version:
                    return []
                ended += end_link(self._shared, link)
        return [*ended, *self._link(match)]

    def _link(self, match: _Match) -> list[Decision]:
        newer, older = match
        began = Beginning(milliseconds(newer.first), newer.release)
        changes = [
            kinds.CONTINUES.change(newer.name, older.name, value=began),
            kinds.MERGE.change(older.name, newer.name, value=True),
        ]
        # Each name of a merged error stores the mute that is in force (see `aggregator.issues.triage.mutes`).
        if mute := self._shared.read(kinds.MUTE, canonical(self._shared, older.name)):
            changes.append(kinds.MUTE.change(newer.name, value=mute))
        return [Decision(*each, 1, AUTOMATIC) for each in changes]

    def _find_original(self, name: str) -> str:
        return list_names(self._shared, name)[-1]

    def _find_releases(self, name: str) -> frozenset[ReleaseKey]:
        if name not in self._releases:
            self._releases[name] = find_releases(name, self._known)
        return self._releases[name]

    def _shares_release(self, one: str, other: str) -> bool:
        return not self._find_releases(one).isdisjoint(self._find_releases(other))
