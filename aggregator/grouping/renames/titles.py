"""Records the former titles of a linked error, so that a `--title` rule follows the error.

The counts of the older name expire after 30 days, and its titles with them. So a decision keeps the titles, but only
if a rule needs them. It applies for as long as its link is in force.
"""

from collections.abc import Iterable

from aggregator.base.steps import Slowly
from aggregator.knowledge.totals import Knowledge
from aggregator.state import Decision, kinds
from aggregator.state.lookups import find_link, list_names, patterns_of, rules_of
from aggregator.state.patterns import AUTOMATIC
from aggregator.state.rules import TITLES, Retitling


def record_titles(names: Iterable[str], known: Knowledge) -> Slowly[list[Decision]]:
    """Return the decisions that record former titles, for each error that a rule matches only by such a title."""
    decisions: list[Decision] = []
    for name in names if rules_of(known.shared).titles else ():
        yield
        decisions += _record(name, known)
    return decisions


def _record(name: str, known: Knowledge) -> list[Decision]:
    shared, rules = known.shared, rules_of(known.shared)
    if not (link := find_link(shared, name)):
        return []
    # The name that an upgrade has given may never have occurred.
    former = next(
        filter(None, (_list_titles(each, known) for each in list_names(shared, link.older))), ()
    )
    stored = shared.read(kinds.RETITLED, name, link.older) or Retitling((), former[:TITLES])
    lost = [each for each in _list_titles(name, known) if rules.would_lose(stored.former, each)]
    value = Retitling(tuple(dict.fromkeys((*stored.titles, *lost)))[:TITLES], stored.former)
    if value == stored:
        return []
    return [shared.decide(*kinds.RETITLED.change(name, link.older, value=value), AUTOMATIC)]


def _list_titles(name: str, known: Knowledge) -> tuple[str, ...]:
    """The title of a pattern has `*` for its open end, so that it also stands for the titles of the members."""
    if pattern := patterns_of(known.shared).get(name):
        return (pattern.title.replace(" …", "*"),)
    summary = known.ledger.summaries.get(name)
    return summary.titles if summary else ()
