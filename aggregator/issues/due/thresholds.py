"""Finds the thresholds of an error, from the settings and the rules.

Without rules, an error has one threshold. A rule may give some of its occurrences another one. Then an occurrence
counts towards its own threshold and all higher ones. So 50 in staging, which need 100, do not help one in production
to reach 3.
"""

from collections.abc import Sequence
from functools import cached_property, partial
from typing import NamedTuple

from aggregator.base import limits
from aggregator.base.steps import Slowly
from aggregator.counts.facets import Excluding, Facet
from aggregator.counts.summary import Brief
from aggregator.counts.tally import ServiceFilter, Total
from aggregator.issues.due.rare_jobs import is_from_rare_job
from aggregator.knowledge.totals import Knowledge, Policy, brief_of, possible_facets
from aggregator.state.lookups import rules_of


class Threshold(NamedTuple):
    needed: int
    total: Brief | Total  # of the occurrences that count towards it
    counts: ServiceFilter | None  # selects them
    is_from_rule: bool = False

    @property
    def missing(self) -> int:
        return max(self.needed - self.total.count, 0)


def is_ruled(signatures: Sequence[str], known: Knowledge, services: ServiceFilter | None = None) -> bool:
    """Whether a rule may exclude some of these occurrences, or set their threshold. It needs no disk."""
    rules = rules_of(known.shared)
    if not rules.may_exclude and not rules.thresholds:
        return False
    facets = possible_facets(signatures, known, services)
    return facets is None or any(map(rules.overrides, facets))


def find_thresholds(
    signatures: Sequence[str],
    known: Knowledge,
    policy: Policy,
    services: ServiceFilter | None = None,
    *,
    ever: bool = False,
) -> Slowly[list[Threshold]]:
    """The thresholds towards which anything counts, the nearest first.

    They count the lookback. They also count the history with `ever`, or if the error ended its program.
    """

    def add_up(counts: ServiceFilter | None) -> Slowly[Brief | Total | None]:
        total = yield from brief_of(signatures, known, counts, ever=ever)
        if total and total.ended and not ever:
            return (yield from brief_of(signatures, known, counts, ever=True))
        return total

    if not is_ruled(signatures, known, services):
        total = yield from add_up(services)
        return (
            [Threshold(find_usual_threshold(signatures, total, known, policy), total, services)]
            if total
            else []
        )
    rules = rules_of(known.shared)
    by_settings = Excluding(services, rules.overrides)
    rest = yield from add_up(by_settings)
    usual = find_usual_threshold(signatures, rest, known, policy) if rest else 0
    facets = possible_facets(signatures, known, services)
    numbers = set(rules.thresholds if facets is None else map(rules.threshold, facets)) - {0}
    if not numbers:
        return [Threshold(usual, rest, by_settings)] if rest else []

    def needs_more(needed: int, facet: Facet) -> bool:
        return rules.excludes(facet) or not 0 < (rules.threshold(facet) or usual) <= needed

    found: list[Threshold] = []
    for needed in sorted(numbers | {usual} - {0}):
        counts = Excluding(services, partial(needs_more, needed))
        if total := (yield from add_up(counts)):
            found.append(Threshold(needed, total, counts, needed != usual))
    return sorted(found, key=lambda each: each.missing)


def find_usual_threshold(
    signatures: Sequence[str], total: Total | Brief, known: Knowledge, policy: Policy
) -> int:
    """The threshold without rules. It is 1 for a scheduled job that could never reach the configured one."""
    return UsualThreshold(signatures, known, policy).find(total)


class UsualThreshold:
    """`find_usual_threshold` for many parts of one group, such as the 900 callers of a bug.

    It remembers what depends on the whole group, so that the cost of a part does not grow with the group.
    """

    def __init__(self, signatures: Sequence[str], known: Knowledge, policy: Policy) -> None:
        self._signatures, self._known, self._policy = signatures, known, policy
        self._is_rare: dict[tuple[object, ...], bool] = {}

    @cached_property
    def _may_stall(self) -> bool:
        return any(
            each and each.may_stall for each in map(self._known.ledger.summaries.get, self._signatures)
        )

    def find(self, total: Total | Brief) -> int:
        configured = threshold_for(total, self._policy, may_stall=total.at_least and self._may_stall)
        if (key := (configured, total.ended, *total.services)) not in self._is_rare:
            self._is_rare[key] = is_from_rare_job(self._signatures, total, configured, self._known)
        return 1 if self._is_rare[key] else configured


def threshold_for(total: Total | Brief, policy: Policy, *, may_stall: bool = False) -> int:
    """The lowest threshold that is set for the error's severity or for any of its services.

    The general threshold also applies if the severity and at least one service have no threshold of their own.
    It is always 1 if a server drops repeats (`may_stall`), because the count may then never grow. In a browser, each
    visitor adds to the count, so only the default is 1.
    """
    own = [policy.by_service[service] for service in total.services if service in policy.by_service]
    if not own and any(service in policy.ci for service in total.services):
        return 1
    severity = limits.SEVERITIES[total.severity]
    if severity in policy.by_severity:
        own.append(policy.by_severity[severity])
    elif sum(total.services.get(service, 0) for service in policy.by_service) < total.count:
        needs_one = may_stall or (total.at_least and not policy.is_threshold_set)
        own.append(1 if needs_one else policy.threshold)
    return max(1, min(own, default=policy.threshold))
