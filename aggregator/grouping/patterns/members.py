"""The decisions that join errors to a pattern, and that correct such joins. `splitting` takes errors out again.

A member is an error with counts under its own name: from before the pattern, or from a node that did not know it.
"""

from collections import Counter
from collections.abc import Container, Iterable, Iterator
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.grouping.patterns.book import PatternBook, rank
from aggregator.grouping.patterns.splitting import is_link
from aggregator.grouping.patterns.statement import Statement
from aggregator.schedules.entries import read_job
from aggregator.state import Decision, SharedState, canonical, joined, kinds
from aggregator.state.callers import is_by_person
from aggregator.state.lookups import joined_patterns, list_copies, patterns_of, rules_of
from aggregator.state.patterns import AUTOMATIC, CORRECTED, Pattern, is_automatic, is_pattern

MEMBERS = 1_000  # of one pattern; further errors keep their earlier counts to themselves
# the kinds of decisions that this module reads
DECIDING = (kinds.PATTERN.name, kinds.MERGE.name, kinds.MUTE.name, kinds.SUPPRESS.name, kinds.RULE.name)


def read_book(shared: SharedState) -> PatternBook:
    patterns = patterns_of(shared).values()
    return PatternBook(patterns, find_apart(shared) if patterns else (), rules_of(shared).all)


def find_apart(shared: SharedState) -> set[str]:
    """The groups outside of patterns that people have muted, declined or split."""
    groups = {name for (name,) in shared.subjects(kinds.MUTE)}
    groups.update(group for group, _ in shared.subjects(kinds.SUPPRESS))
    for each in shared.decisions(kinds.MERGE.name):
        if not each.value and is_by_person(each):
            groups.update(each.names)
    wholes = {canonical(shared, group) for group in groups if not joined_patterns(shared, group)}
    return {each for whole in wholes for each in joined(shared, whole)}


def is_member(shared: SharedState, group: str) -> bool:
    """A pattern is a member only of a pattern with a smaller name. Patterns with larger names have joined it."""
    names = joined_patterns(shared, group)
    if not is_pattern(group):
        return bool(names)
    return names[0] < group and names[0] not in list_copies(shared, group)


def is_free(shared: SharedState, book: PatternBook, apart: Container[str], statement: Statement) -> bool:
    """Whether a new pattern may be learned from this error."""
    return not (
        statement.group in apart or is_member(shared, statement.group) or book.find_all(statement)
    )


def as_statement(pattern: Pattern) -> Statement:
    """A pattern is an error too, and may join a wider one that is open or an operator's."""
    service, frames = pattern.scope
    return Statement(
        pattern.name, pattern.name, pattern.title, service, pattern.type, frames, pattern.text
    )


def record_pattern(pattern: Pattern) -> Decision:
    return Decision(*kinds.PATTERN.change(pattern.name, value=pattern), 1, AUTOMATIC)


def filed_first(shared: SharedState, statements: Iterable[Statement]) -> list[Statement]:
    """If not all can join, those with an issue should, and then those that wait for one."""

    def progress(statement: Statement) -> tuple[int, str]:
        return -max(
            (fact.state for _, fact in shared.facts_about(statement.group)), default=0
        ), statement.group

    return sorted(statements, key=progress)


def join_members(
    shared: SharedState, book: PatternBook, statements: Iterable[Statement]
) -> Slowly[list[Decision]]:
    """The merges that these errors lack."""
    matches: dict[Statement, str] = {}
    for statement in statements if book.patterns else ():
        if not is_member(shared, statement.group) and (pattern := book.find(statement)):
            matches[statement] = pattern.name
        yield
    merges, added = dict[str, Decision](), Counter[str]()
    declined_patterns = {group for group, _ in shared.subjects(kinds.SUPPRESS) if is_pattern(group)}
    for statement in filed_first(shared, matches):
        name, whole = matches[statement], canonical(shared, statement.group)
        if (
            whole in merges
            or whole in declined_patterns
            or shared.find(kinds.MERGE, name, statement.group)
            or shared.read(kinds.MUTE, whole)
        ):
            continue
        if read_job(shared, statement.group):  # its issue follows its own runs
            continue
        if len(joined(shared, name)) + added[name] <= MEMBERS:
            merges[whole] = Decision(
                *kinds.MERGE.change(name, statement.group, value=True), 1, AUTOMATIC
            )
            added[name] += 1
    return list(merges.values())


class Correction(NamedTuple):
    decision: Decision
    is_certain: bool  # if not, decisions that are still on their way may explain the merge


def find_corrections(shared: SharedState) -> Iterator[Correction]:
    """Withdraws the merges that a node made while it did not know of a split, a mute, a job or another pattern."""
    patterns, merges = patterns_of(shared), dict[str, list[tuple[Pattern, Decision]]]()
    for merge in shared.decisions(kinds.MERGE.name):
        name, member = merge.names
        if merge.value and name in patterns and not is_link(shared, merge):
            merges.setdefault(member, []).append((patterns[name], merge))
    declined = _find_declined(shared)
    for member, found in merges.items():
        found.sort(key=lambda each: (each[0].split, is_automatic(each[1]), rank(each[0])))
        # To mute a pattern is to mute each member, and those decisions arrive in any order.
        is_muted = shared.read(kinds.MUTE, member) and not shared.find(
            kinds.MUTE, canonical(shared, member)
        )
        for place, (pattern, merge) in enumerate(found):
            is_wrong = place > 0 or pattern.split or member in declined or bool(read_job(shared, member))
            if is_automatic(merge) and (is_wrong or is_muted):
                yield Correction(replace(merge, value=None, origin=CORRECTED), is_wrong)


def _find_declined(shared: SharedState) -> set[str]:
    """The groups that were declined on their own, and not as a part of their pattern."""
    return {
        group
        for group, repository in shared.subjects(kinds.SUPPRESS)
        if not shared.find(kinds.SUPPRESS, canonical(shared, group), repository)
    }
