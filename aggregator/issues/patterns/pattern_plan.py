"""The decisions of `aggregator merge --like`."""

from collections.abc import Iterator
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.counts.writer import OVERFLOW
from aggregator.grouping.patterns.book import find_value
from aggregator.grouping.patterns.index import StatementIndex
from aggregator.grouping.patterns.learning import choose_values, name_text
from aggregator.grouping.patterns.members import MEMBERS, as_statement, filed_first, is_member
from aggregator.grouping.patterns.statement import Statement
from aggregator.grouping.patterns.words import mask_title
from aggregator.issues.triage.orders import merge_groups
from aggregator.knowledge.totals import Knowledge
from aggregator.schedules.entries import is_job
from aggregator.state import joined, kinds
from aggregator.state.declaration import Change
from aggregator.state.lookups import patterns_of
from aggregator.state.patterns import Pattern, is_pattern


class Plan(NamedTuple):
    pattern: Pattern
    members: list[Statement]  # the matching errors that belong to it afterwards, one for each group
    left: int  # matches for which it has no room
    changes: list[Change]  # empty if all is done already


def plan_pattern(pattern: Pattern, known: Knowledge, index: StatementIndex) -> Slowly[Plan]:
    """Narrower patterns join as a whole. The members of any other pattern stay where they are."""
    shared, name = known.shared, pattern.name
    matches, values = dict[str, Statement](), list[str]()
    for statement in _list_statements(known, index):
        if statement.group != name and (value := find_value(pattern, statement)) is not None:
            matches[statement.group] = statement
            values += [] if "*" in value or statement.is_private else [value]
        yield
    narrower = list(filter(is_pattern, matches))
    whole = {each for group in (name, *narrower) for each in joined(shared, group)}
    free = [
        each
        for each in matches.values()
        if each.group not in whole and not is_member(shared, each.group)
    ]
    new = filed_first(shared, free)[: max(0, MEMBERS + 1 - len(whole))]
    members = [each for each in matches.values() if each.group in whole] + new
    changes = merge_groups(shared, [name, *narrower, *(each.group for each in new)])

    earlier = patterns_of(shared).get(name)
    if earlier and not earlier.split:
        return Plan(earlier, members, len(free) - len(new), changes)
    types = {each.type for each in members}
    kind = types.pop() if len(types) == 1 else ""
    title = name_text(kind, pattern.text.removeprefix(f"{kind or 'Error'}: "))
    pattern = replace(pattern, title=title, values=choose_values(values))
    return Plan(
        pattern, members, len(free) - len(new), [kinds.PATTERN.change(name, value=pattern), *changes]
    )


def _list_statements(known: Knowledge, index: StatementIndex) -> Iterator[Statement]:
    """Those of all patterns and errors. If an error has no sample here, its title must do."""
    for name, pattern in patterns_of(known.shared).items():
        if not pattern.split or name in known.ledger.summaries:
            yield as_statement(pattern)
    for signature, summary in list(known.ledger.summaries.items()):
        if is_pattern(signature) or signature.startswith(OVERFLOW) or is_job(known.shared, signature):
            continue
        for service in sorted(known.ledger.all_services([signature])):
            if statement := index.get(signature, service):
                yield statement
            elif summary.titles:
                title = summary.titles[0]
                kind, _, message = title.partition(": ")
                message = message.rsplit(" in ", 1)[0] if summary.related_key else message
                yield Statement(signature, summary.group, title, service, kind, "", mask_title(message))
