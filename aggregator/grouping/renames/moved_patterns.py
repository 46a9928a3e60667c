"""Carries a learned pattern over to the stack trace that a refactoring or an upgrade has given its errors.

A learned pattern names the hash of one stack trace, and its errors are too many to link one by one. So the first error
with the new stack trace gets a *copy* of the pattern, and an ordinary link joins the copy to the pattern. Light nodes
apply the copy like any other pattern, and `ending` ends the link if one release has both.
"""

from collections.abc import Iterable

from msgspec.structs import replace

from aggregator.counts.tally import TITLE_BYTES, clip
from aggregator.grouping.patterns.book import PatternBook, rank
from aggregator.grouping.patterns.free_text import make_open, split_place
from aggregator.grouping.patterns.learning import has_room
from aggregator.grouping.patterns.members import record_pattern
from aggregator.grouping.patterns.statement import Statement
from aggregator.grouping.renames.call_paths import CallPath, is_aligned
from aggregator.grouping.renames.error_releases import (
    find_releases,
    find_releases_of_code,
    name_first_release,
)
from aggregator.grouping.renames.linking import is_untouched
from aggregator.knowledge.totals import Knowledge
from aggregator.state import Decision, canonical, kinds
from aggregator.state.erasures import milliseconds
from aggregator.state.links import Beginning
from aggregator.state.lookups import links_of, list_copies, patterns_of
from aggregator.state.patterns import AUTOMATIC, Pattern


def find_former_pattern(book: PatternBook, statement: Statement, frames: str) -> Pattern | None:
    """The widest learned pattern that would have this error if its stack trace had the hash `frames`."""
    former = replace(statement, frames=frames, former_frames="")
    best = book.find(former)
    if not (best and best.is_learned and statement.is_learnable and has_room(book, statement.service)):
        return None
    learned = (each for each in book.find_all(former) if each.is_learned and not each.split)
    return min(learned, key=lambda each: (not each.is_open, each.name))


def copy_pattern(pattern: Pattern, statement: Statement, at: float) -> Pattern:
    """The same pattern for the stack trace of `statement`. `at` is in Unix seconds."""
    title = clip(split_place(pattern.title)[0] + split_place(statement.title)[1], TITLE_BYTES)
    copy = replace(pattern, frames=statement.frames, title=title, values=(), at=int(at))
    return make_open(copy) if pattern.is_open else copy


def link_copy(
    statement: Statement, path: CallPath, scopes: Iterable[CallPath], book: PatternBook, known: Knowledge
) -> list[Decision]:
    """The decisions that continue a pattern in this error. Each of `scopes` has `frames` as its signature."""
    shared, summary = known.shared, known.ledger.summaries.get(statement.signature)
    if summary is None or not is_untouched(shared, canonical(shared, statement.group)):
        return []
    pattern = _choose_pattern(statement, path, scopes, book, known)
    if pattern is None:
        return []
    # All nodes must link the copy to the same name, and a node of 0.37.0 chooses the smallest one.
    copy, older = copy_pattern(pattern, statement, summary.first), min(list_copies(shared, pattern.name))
    # The node may have learned the same pattern from the new errors before it compared their stack traces.
    learned = patterns_of(shared).get(copy.name)
    if learned and (learned.split or learned.at <= pattern.at or not is_untouched(shared, copy.name)):
        return []
    if copy.name in links_of(shared) or copy.name in list_copies(shared, older):
        return []  # A pattern is linked at most once.
    began = Beginning(milliseconds(summary.first), name_first_release(summary))
    changes = [
        kinds.CONTINUES.change(copy.name, older, value=began),
        kinds.MERGE.change(older, copy.name, value=True),
    ]
    link = [Decision(*each, 1, AUTOMATIC) for each in changes]
    return link if learned else [record_pattern(copy), *link]


def _choose_pattern(
    statement: Statement, path: CallPath, scopes: Iterable[CallPath], book: PatternBook, known: Knowledge
) -> Pattern | None:
    """The only pattern that the error may continue. If there is a choice, equal function names win."""
    shared, releases = known.shared, find_releases(statement.signature, known)
    found: dict[Pattern, CallPath] = {}
    for scope in scopes:
        is_alike = scope.signature != statement.frames and is_aligned(scope, path)
        if is_alike and (pattern := find_former_pattern(book, statement, scope.signature)):
            copies = list_copies(shared, pattern.name)
            earlier = {key for name in copies for key in find_releases_of_code(name, known)}
            if earlier and releases and earlier.isdisjoint(releases):
                found[pattern] = scope
    best = [each for each, scope in found.items() if scope.functions == path.functions] or list(found)
    is_clear = len({min(list_copies(shared, each.name)) for each in best}) == 1
    return max(best, key=rank) if is_clear else None
