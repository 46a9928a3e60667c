"""Lists the callers of a joined bug for people. `joining` joins them."""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from aggregator.base.steps import Slowly
from aggregator.counts.tally import ServiceFilter
from aggregator.knowledge.totals import Knowledge, brief_of
from aggregator.state import SharedState, joined
from aggregator.state.lookups import callers_of, find_head, joined_patterns, list_names

_NO_CALLER = "(no caller in the program)"

_Calls = Mapping[str, Sequence[str]]  # by the name of the error, the outermost call first


class ListedCaller(NamedTuple):
    name: str  # This is the original name of its error.
    head: str  # It is empty for the error that the others have joined, and for one that a person has merged.
    function: str  # This function identifies the caller. If one function is ambiguous, there are two.
    total: int  # These are its occurrences within 30 days, under all its names.


def list_callers(
    group: str, known: Knowledge, counts: ServiceFilter | None = None
) -> Slowly[list[ListedCaller]]:
    """The callers among all errors that are one bug with `group`, the most frequent first."""
    shared, ledger, found = known.shared, known.ledger, list[ListedCaller]()
    names = sort_by_caller(shared, group)
    for name, function in name_callers(shared, names).items():
        yield
        signatures = [signature for each in names[name] for signature in ledger.all_signatures_of(each)]
        brief = yield from brief_of(signatures, known, counts, ever=True)
        found.append(ListedCaller(name, find_head(shared, name), function, brief.count if brief else 0))
    return sorted(found, key=lambda each: (-each.total, each.function, each.name))


def list_counted_callers(
    group: str, known: Knowledge, counts: ServiceFilter
) -> Slowly[list[ListedCaller]]:
    """An issue names no caller that has failed only in other repositories, or under a `--no-issue` rule."""
    callers = [each for each in (yield from list_callers(group, known, counts)) if each.total]
    return callers if len(callers) > 1 else []


def sort_by_caller(shared: SharedState, group: str) -> dict[str, list[str]]:
    """For the original name of each caller and head, all its names, the oldest first.

    It includes the callers that a person has merged. It is empty for a pattern, which stands for all its members.
    """
    if not callers_of(shared) or joined_patterns(shared, group):
        return {}
    names: dict[str, list[str]] = {}
    for chain in sorted((list_names(shared, each) for each in joined(shared, group)), key=len):
        names.setdefault(chain[-1], []).append(chain[0])
    heads = {find_head(shared, name) for name in names} - {""}
    listed = (name for name in sorted(names) if name in callers_of(shared) or name in heads)
    return {name: names[name] for name in listed} if heads else {}


def name_callers(shared: SharedState, names: Mapping[str, Sequence[str]]) -> dict[str, str]:
    """The function that stands for each caller of `sort_by_caller`. A renamed caller shows its newest code."""
    calls: dict[str, Sequence[str]] = {}
    for name, own in names.items():
        stored = filter(None, map(callers_of(shared).get, reversed(own)))
        calls[name] = next((each.calls for each in stored), ())
    rarest = _find_rarest(calls)
    alike: dict[str, dict[str, Sequence[str]]] = {}
    for name, call in rarest.items():
        alike.setdefault(call, {})[name] = calls[name]
    # If two pages each use two helpers, only a page and a helper together tell the four callers apart.
    second = {name: call for some in alike.values() for name, call in _find_rarest(some).items()}
    labels: dict[str, str] = {}
    for name, call in rarest.items():
        chosen = {call, second[name]} if len(alike[call]) > 1 else {call}
        labels[name] = " > ".join(dict.fromkeys(each for each in calls[name] if each in chosen))
    return {name: label or _NO_CALLER for name, label in labels.items()}


def _find_rarest(calls: _Calls) -> dict[str, str]:
    """For each error, the call that the fewest other errors have. Among equally rare calls, the innermost one wins."""
    counts = Counter(call for each in calls.values() for call in set(each))
    return {
        name: min(reversed(each), key=counts.__getitem__, default="") for name, each in calls.items()
    }
