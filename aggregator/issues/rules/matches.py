"""Finds the errors that a rule matches, and the rules that apply to an error."""

from typing import NamedTuple

from aggregator.base.rule import Rule
from aggregator.base.steps import Slowly
from aggregator.counts.facets import count_facets, guess_facets
from aggregator.counts.summary import ErrorSummary
from aggregator.issues.rules.counting import facets_of
from aggregator.knowledge.totals import Knowledge
from aggregator.state import canonical
from aggregator.state.lookups import rules_of
from aggregator.state.rule_matching import rule_matches

READS = 5_000  # errors whose sums are read from disk


class Matches(NamedTuple):
    titles: dict[str, str]  # by canonical group, the most important first
    at_least: bool  # some errors were not examined


def find_matches(rule: Rule, known: Knowledge) -> Slowly[Matches]:
    """Among the errors of the lookback. Memory answers for most of them."""
    ledger, titles, reads = known.ledger, dict[str, str](), 0
    for signature in ledger.by_importance():
        yield
        error = ledger.summaries.get(signature)
        if error is None or (group := canonical(known.shared, error.group)) in titles:
            continue
        found = _guess_titles(rule, error)
        if found is None and (reads := reads + 1) <= READS:
            sums = ledger.sums(signature, ledger.windows_of(signature, False))
            found = [
                each.title
                for each in sums
                if any(rule_matches(rule, facet) for facet in count_facets(each, each.service))
            ]
        if found:
            titles[group] = found[0]
    return Matches(titles, reads > READS)


def _guess_titles(rule: Rule, error: ErrorSummary) -> list[str] | None:
    """Titles of matching occurrences. None: only the sums can tell."""
    is_open = False
    for kind in error.recent:
        facets = guess_facets(error, kind)
        titles = [each.title for each in facets or () if rule_matches(rule, each)]
        if facets and len(titles) == len(facets):
            return titles
        is_open = is_open or not facets or bool(titles)
    return None if is_open else []


def find_rules(group: str, known: Knowledge) -> Slowly[list[Rule]]:
    """The rules that match some occurrences of a canonical group."""
    rules = rules_of(known.shared)
    return rules.matching((yield from facets_of(group, known))) if rules.all else []
