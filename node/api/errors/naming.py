"""Chooses the name, title and size under which people see an error or a group. The list and `show` both use it.

The callers of one bug count as one error, and so do the names of a renamed error.
"""

from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.grouping.callers.listing import name_callers
from aggregator.issues.due.rare_jobs import find_ended_job
from aggregator.knowledge.totals import Knowledge, known_total, signatures_of
from aggregator.schedules.misses import with_machine_names
from aggregator.state import Decision, SharedState, joined, kinds
from aggregator.state.lookups import (
    callers_by_key,
    callers_of,
    find_head,
    find_newest_name,
    find_root,
    joined_patterns,
    pattern_of,
)
from aggregator.state.outages import is_outage, outage_title
from node.api.schemas.errors import ErrorRow
from node.api.words.answers import CALLED_BY, IN_JOB


def sort_by_error(signatures: Iterable[str], shared: SharedState) -> dict[str, list[str]]:
    """The signatures of each error, under its original name or the name of its head."""
    errors: dict[str, list[str]] = {}
    for signature in signatures:
        errors.setdefault(find_root(shared, signature), []).append(signature)
    return errors


def name_group(row: ErrorRow, group: str, selected: Sequence[str], known: Knowledge) -> Slowly[ErrorRow]:
    """Make `row` stand for a whole canonical group or outage.

    Merged errors take the name and title of the most frequent error that has a `selected` signature.
    """
    shared, signatures = known.shared, signatures_of(group, known)
    errors = sort_by_error(signatures, shared)
    yield
    if is_outage(group):
        row = replace(row, title=outage_title(shared, group, row.title))
    elif row.pattern and (pattern := pattern_of(shared, group)):
        row = replace(row, signature=pattern.name, title=pattern.title)
    elif len(signatures) > 1:
        names = sorted(sort_by_error(selected, shared))
        name = max(names, key=lambda each: _count(errors.get(each, ()), known))
        row = yield from name_error(row, name, errors.get(name, selected), known)
    count, total = _count(signatures, known)
    return replace(row, count=count, total=total, members=len(errors))


def name_error(
    row: ErrorRow, name: str, signatures: Sequence[str], known: Knowledge
) -> Slowly[ErrorRow]:
    """Make `row` stand for one error of `sort_by_error`. A renamed error has the title of its newest code."""
    ledger, history, shared = known
    if len(signatures) == len(signatures_of(name, known)):
        shown = yield from known_total(name, known)
    else:
        newest = find_newest_name(shared, name, signatures)
        shown = (yield from ledger.total([newest])) or (yield from ledger.total(signatures))
        shown = shown or (yield from history.total(signatures))
    title = complete_title(shown.title, name, known) if shown else row.title
    count, total = _count(signatures, known)
    return replace(row, signature=name, title=title, count=count, total=total, members=1)


def _count(signatures: Sequence[str], known: Knowledge) -> tuple[int, int]:
    """The occurrences within the lookback, and all stored occurrences."""
    ever = known.ledger.brief(signatures, ever=True)
    return sum(map(known.ledger.count, signatures)), ever.count if ever else 0


def complete_title(title: str, name: str, known: Knowledge) -> str:
    """Add what the counts do not know: the missing machines of a job, a separated caller, or a failed job."""
    if caller := _find_separate_caller(name, known.shared):
        return f"{title}{CALLED_BY}{caller}"
    if (job := find_ended_job(name, known)) and job.name not in title:
        return f"{title}{IN_JOB}{job.name}"
    return with_machine_names(title, name, known.shared)


def _find_separate_caller(name: str, shared: SharedState) -> str:
    """The function that tells this error from the callers with which it was joined. It is empty during the join."""
    if name not in callers_of(shared) or joined_patterns(shared, name):
        return ""
    root = find_root(shared, name)
    if any(find_head(shared, each) == root for each in joined(shared, name)):
        return ""
    newest = find_newest_name(shared, name, callers_of(shared))
    labels = shared.derived(kinds.CALLER.name, _make_label_cache)
    if newest not in labels:
        alike = callers_by_key(shared)[callers_of(shared)[newest].key]
        labels |= name_callers(shared, {each: [each] for each in alike})
    return labels[newest]


def _make_label_cache(_decisions: Iterator[Decision]) -> dict[str, str]:
    """The shared state discards it when a caller changes."""
    return {}
