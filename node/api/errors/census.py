"""Counts errors as people see them in a list, and finds those that a threshold holds back."""

import heapq
from collections import Counter

from aggregator.base import limits
from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly
from aggregator.counts.tally import Total
from aggregator.issues.due.thresholds import find_thresholds, is_ruled, threshold_for
from aggregator.knowledge.totals import Knowledge, Policy, known_total, signatures_of
from aggregator.state import kinds
from node.api.errors.index import ErrorIndex, OwnErrors
from node.api.schemas.errors import Listed
from node.api.schemas.issues import Held

BY_RULE = "a rule"  # in the place of a setting
NAMED = 5  # errors below their threshold; further ones are counted


def count_listed(errors: OwnErrors) -> Slowly[Listed]:
    """This looks only at errors that are merged, muted or part of an outage."""
    ledger, _, shared = errors.known
    rows = yield from errors.find_shared_rows()
    mutes = {name for (name,) in shared.subjects(kinds.MUTE)}
    sizes, active = Counter[str](), dict[str, bool]()  # by row
    for group in mutes.union(rows):
        yield
        if not ledger.signatures_of(group):
            continue
        row = rows.get(group, group)
        sizes[row] += 1
        if row in mutes and row not in active:  # the condition of a mute may have ended it
            active[row] = (yield from errors.judge(errors.canonical(group)))[0].state != "muted"
    return Listed(ledger.count_groups() - sizes.total() + len(sizes), len(active) - sum(active.values()))


def find_held(errors: ErrorIndex) -> Slowly[tuple[int, list[Held]]]:
    """The number of errors below their threshold, and the most frequent of them."""
    known, ledger, counts = errors.known, errors.known.ledger, Counter[str]()
    for signature in ledger.signatures():
        yield
        if signature in ledger:
            counts[errors.canonical(ledger.group_of(signature))] += ledger.count(signature)
    notable = errors.notable()
    for group in list(counts):
        yield
        is_usual = group not in notable and not is_ruled(signatures_of(group, known), known)
        if not is_usual and not (yield from _find_places(errors, group)):
            del counts[group]
    held: list[Held] = []
    for group in heapq.nlargest(NAMED, counts, key=counts.__getitem__):
        for place in (yield from _find_places(errors, group)):
            if found := (yield from _describe_held(group, place, known, errors.policy)):
                held.append(found)
    return len(counts), held


def _describe_held(group: str, place: str, known: Knowledge, policy: Policy) -> Slowly[Held | None]:
    services = policy.routed_to(place)
    thresholds = yield from find_thresholds(signatures_of(group, known), known, policy, services)
    nearest = next(iter(thresholds), None)
    total = yield from known_total(group, known, nearest.counts if nearest else services)
    if total is None:
        return None
    named = (
        (nearest.needed, BY_RULE) if nearest and nearest.is_from_rule else _name_threshold(total, policy)
    )
    return Held(group, place, total.title, total.count, *named, total.at_least)


def _find_places(errors: ErrorIndex, group: str) -> Slowly[list[str]]:
    """The repositories in which an error is below its threshold."""
    verdicts = yield from errors.judge(group)
    return [each.repository for each in verdicts if each.reason is Reason.BELOW_THRESHOLD]


def _name_threshold(total: Total, policy: Policy) -> tuple[int, str]:
    """The threshold of an error, and the setting that has it."""
    threshold, severity = threshold_for(total, policy), limits.SEVERITIES[total.severity]
    for service in sorted(total.services):
        if policy.by_service.get(service) == threshold:
            return threshold, f"bundle.services.{service}"
    if policy.by_severity.get(severity) == threshold:
        return threshold, f"bundle.thresholds.{severity}"
    return threshold, "bundle.threshold"
