"""The extent of an order to erase: its scopes, the values of patterns, and the issues that may quote the samples."""

from collections.abc import Collection, Iterable
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.knowledge.totals import Knowledge
from aggregator.state import Decision, SharedState, canonical, joined, kinds
from aggregator.state.declaration import Change
from aggregator.state.erasures import EVERYTHING, scope_of_error, scope_of_service
from aggregator.state.lookups import patterns_of
from aggregator.state.outages import all_outages, is_outage, members_of
from aggregator.state.patterns import CORRECTED, is_automatic

Numbered = tuple[str, int]  # a repository, and the number of an issue or pull request


class Extent(NamedTuple):
    scopes: set[str]
    signatures: list[str]
    groups: set[str]  # with all that are merged with them

    def covers(self, group: str) -> bool:
        return EVERYTHING in self.scopes or group in self.groups


def extent_of_errors(names: Iterable[str], known: Knowledge) -> Extent:
    """Each member gets its own order: light nodes know no merges, and a later merge or split must change nothing."""
    shared = known.shared
    members = (
        each for name in names for each in (members_of(shared, name) if is_outage(name) else [name])
    )
    groups = _with_merged(members, shared)
    signatures = [each for group in groups for each in known.ledger.all_signatures_of(group)]
    return Extent(set(map(scope_of_error, groups.union(signatures))), signatures, groups)


def extent_of_service(service: str, known: Knowledge) -> Slowly[Extent]:
    groups: dict[str, str] = {}
    for signature, summary in list(known.ledger.summaries.items()):
        yield
        if service in known.ledger.all_services([signature]):
            groups[signature] = summary.group
    patterns = [name for name, each in patterns_of(known.shared).items() if each.service == service]
    merged = _with_merged([*groups.values(), *patterns], known.shared)
    return Extent({scope_of_service(service)}, list(groups), merged)


def extent_of_everything(known: Knowledge) -> Extent:
    return Extent({EVERYTHING}, list(known.ledger.summaries), set())


def _with_merged(groups: Iterable[str], shared: SharedState) -> set[str]:
    wholes = {canonical(shared, each) for each in groups}
    return {each for whole in wholes for each in joined(shared, whole)}


def order_erasure(extent: Extent, cutoff: int, shared: SharedState) -> list[Change]:
    """Pass the decisions through `set_rank`."""
    changes: list[Change] = [
        kinds.PATTERN.change(name, value=replace(pattern, values=()))
        for name, pattern in patterns_of(shared).items()
        if pattern.values and extent.covers(name)
    ]
    return [*changes, *(kinds.ERASE.change(scope, value=cutoff) for scope in sorted(extent.scopes))]


def set_rank(shared: SharedState, decision: Decision) -> Decision:
    """The later cut-off wins. A learned pattern stays automatic, so that it cannot undo a split on another machine."""
    if decision.kind == kinds.ERASE.name:
        return replace(decision, version=decision.value)
    old = shared.decision(decision.kind, decision.subject)
    return (
        replace(old, value=decision.value, origin=CORRECTED) if old and is_automatic(old) else decision
    )


def find_quoting_issues(extent: Extent, shared: SharedState) -> list[Numbered]:
    """Also closed and replaced ones, and those of outages."""
    outages = {name for name, members in all_outages(shared).items() if any(map(extent.covers, members))}
    facts = (
        (key, fact) for key, fact in shared.facts() if extent.covers(key.group) or key.group in outages
    )
    return _distinct([(key.repository, fact.number) for key, fact in facts])


def find_quoting_pulls(extent: Extent, shared: SharedState) -> list[Numbered]:
    found: list[Numbered] = []
    for group, repository, pull in shared.items(kinds.PULL):
        if extent.covers(group):
            found.append((repository, pull.number))
    for number, repository, fix in shared.items(kinds.MERGED):
        if number and extent.covers(fix.group):
            found.append((repository, number))
    return _distinct(found)


def _distinct(found: Collection[Numbered]) -> list[Numbered]:
    return sorted({(name.lower(), number): (name, number) for name, number in found if number}.values())
