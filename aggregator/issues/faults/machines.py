"""Lists the faulty machines of the fleet, and the errors that their faults hold."""

from collections.abc import Collection
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.counts.sums import machine_id
from aggregator.issues.bundles import Bundle, Related
from aggregator.issues.due.verdict import find_hold
from aggregator.issues.faults.holds import BEFORE
from aggregator.knowledge.totals import Knowledge, Policy, known_outline, signatures_of
from aggregator.machines.faults import sign_fault
from aggregator.machines.wordings import FaultKind
from aggregator.state import canonical, machine_name
from aggregator.state.lookups import peers_named


class MachineFault(NamedTuple):
    signature: str
    machine: str
    kind: FaultKind


def identify_fault(signature: str, known: Knowledge) -> MachineFault | None:
    """Return None if the signature is no fault, or if no node that reported it still has the machine's name."""
    ledger = known.ledger
    if signature not in ledger.faults:
        return None
    nodes = ledger.summaries[signature].machines or {
        node for _, some in ledger.shares(signature) for node in some
    }
    for peer in ledger.cache.peers(nodes).values():
        name = machine_name(known.shared, peer)
        for kind in FaultKind:
            if sign_fault(name, kind) == signature:
                return MachineFault(signature, name, kind)
    return None


def find_held_errors(group: str, known: Knowledge, policy: Policy) -> Slowly[list[Related] | None]:
    """Return the errors that a fault or an outage of faults holds. For any other group, return None."""
    faults = known.ledger.faults and known.ledger.faults.intersection(signatures_of(group, known))
    if not faults:
        return None
    held: list[Related] = []
    for candidate in sorted((yield from find_hold_candidates(faults, known))):
        yield
        if faults.isdisjoint((yield from find_hold(candidate, known, policy))):
            continue
        if total := (yield from known_outline(candidate, known)):
            held.append(Related(candidate, total.title, total.count, number=0))
    return held


def with_held_errors(bundle: Bundle, known: Knowledge, policy: Policy) -> Slowly[Bundle]:
    held = yield from find_held_errors(bundle.group, known, policy)
    return bundle if held is None else replace(bundle, held=tuple(held))


def find_hold_candidates(faults: Collection[str], known: Knowledge) -> Slowly[set[str]]:
    """Return the canonical groups that may have occurred on these faults' machines since the first fault."""
    summaries, nodes = known.ledger.summaries, set[int]()
    since = min(summaries[each].first for each in faults) - BEFORE
    for signature in faults:
        yield
        if fault := identify_fault(signature, known):
            nodes.update(map(machine_id, peers_named(known.shared, fault.machine)))
    return {
        canonical(known.shared, error.group)
        for error in summaries.values()
        if error.last >= since and (error.machines is None or not nodes.isdisjoint(error.machines))
    }
