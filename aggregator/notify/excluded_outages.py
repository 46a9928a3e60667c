"""Finds outages among the occurrences that a rule gives no issue, such as those of staging.

Their chat should get one message with the cause. But a decision would cover whole errors, and so hold back the issues
of production. So such an outage exists only in the memory of the nodes that notify.
"""

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base import limits
from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly
from aggregator.base.text import how_often, plural, rfc3339
from aggregator.counts.facets import Facet, count_facets
from aggregator.issues.life.endings import last_seen
from aggregator.issues.outages.finding import FEWEST, QUIET
from aggregator.knowledge.periods import TOGETHER
from aggregator.knowledge.totals import Knowledge, known_total, possible_facets, signatures_of
from aggregator.notify.events import FIRST, SERVICES, Event, harmless, with_facets
from aggregator.notify.titles import write_public_title
from aggregator.publishing.titles import publish_title
from aggregator.state import canonical, kinds
from aggregator.state.lookups import rules_of
from aggregator.state.outages import PREFIX

READS = 25  # errors of one cause whose sums are read in a second, on average


class ExcludedOutage(NamedTuple):
    cause: str
    groups: list[str]  # canonical
    facets: Counter[Facet]
    chats: tuple[str, ...]  # that have not heard of it


class _Told(NamedTuple):
    chats: frozenset[str]
    last: float  # Unix seconds: when five of its errors were last seen together


class ExcludedOutages:
    """Its tables have at most one entry for each cause."""

    def __init__(self, known: Knowledge) -> None:
        self._known = known
        self._told: dict[str, _Told] = {}
        self._changed = set[str]()
        self._pauses: dict[str, float] = {}  # until when, in Unix seconds

    def take(self, changed: Iterable[str], now: float) -> Slowly[list[ExcludedOutage]]:
        """The outages that these signatures begin, or take to a further chat."""
        self._told = {cause: each for cause, each in self._told.items() if now - each.last < QUIET}
        self._pauses = {cause: until for cause, until in self._pauses.items() if now < until}
        if not rules_of(self._known.shared).may_exclude:
            return []
        for signature in changed:
            yield
            self._changed |= causes_of([signature], self._known)
        found = list[ExcludedOutage]()
        for cause in sorted(self._changed - self._pauses.keys()):
            yield
            self._changed.discard(cause)
            if outage := (yield from self._examine(cause, now)):
                found.append(outage)
        return found

    def has_told(self, group: str, now: float, facets: Iterable[Facet] | None = None) -> bool:
        """Whether the message of an outage stands for these occurrences of an error, or for all its recent ones."""
        if not self._told or self._told.keys().isdisjoint(
            causes_of(signatures_of(group, self._known), self._known)
        ):
            return False
        recent = facets or self._read_recent(group, now)
        return bool(recent) and all(map(rules_of(self._known.shared).excludes, recent))

    def _examine(self, cause: str, now: float) -> Slowly[ExcludedOutage | None]:
        shared, rules = self._known.shared, rules_of(self._known.shared)
        suspects = yield from self._find_suspects(cause, now)
        if len(suspects) < FEWEST:
            return None
        self._pauses[cause] = now + len(suspects) // READS
        groups, facets = list[str](), Counter[Facet]()
        for group in suspects:
            yield
            recent = self._read_recent(group, now, cause)
            if excluded := {
                each: count
                for each, count in recent.items()
                if rules.excludes(each) and rules.chats([each])
            }:
                groups.append(group)
                facets.update(excluded)
        if len(groups) < FEWEST:
            return None
        told = self._told[cause].chats if cause in self._told else frozenset[str]()
        chats = rules.chats(facets) - told
        self._told[cause] = _Told(told | chats, now)
        if not chats or shared.read(kinds.MUTE, PREFIX + cause):
            return None
        return ExcludedOutage(cause, groups, facets, tuple(sorted(chats)))

    def _find_suspects(self, cause: str, now: float) -> Slowly[list[str]]:
        """The unmuted errors that may just have had excluded occurrences with this cause. It needs no disk."""
        known, suspects = self._known, list[str]()
        for group in sorted(
            {canonical(known.shared, each) for each in known.ledger.groups_caused_by(cause)}
        ):
            yield
            signatures = signatures_of(group, known)
            if now - last_seen(signatures, known) > TOGETHER or known.shared.read(kinds.MUTE, group):
                continue
            facets = possible_facets(signatures, known, None)
            if facets is None or any(map(rules_of(known.shared).excludes, facets)):
                suspects.append(group)
        return suspects

    def _read_recent(self, group: str, now: float, cause: str = "") -> Counter[Facet]:
        ledger, facets = self._known.ledger, Counter[Facet]()
        for signature in signatures_of(group, self._known):
            windows = [start for start in ledger.windows_of(signature) if now - start < QUIET]
            for each in ledger.sums(signature, windows):
                if now - each.last <= TOGETHER and cause in ("", each.cause):
                    facets.update(count_facets(each, each.service))
        return facets


def causes_of(signatures: Iterable[str], known: Knowledge) -> set[str]:
    """Those within the lookback."""
    errors = filter(None, map(known.ledger.summaries.get, signatures))
    return {kind.cause for error in errors for kind in error.recent if kind.cause}


def outage_event(outage: ExcludedOutage, words: str, known: Knowledge, now: float) -> Slowly[Event]:
    """`words` name the cause, and are redacted. The event links one of the errors, because the outage has no page."""
    facets, total = outage.facets, (yield from known_total(outage.groups[0], known))
    title = f"Outage: {words or harmless(min(facets).title)}"
    event = Event(
        kind=FIRST,
        at=rfc3339(now),
        text="",
        reason=Reason.EXCLUDED.name,
        group=outage.groups[0],
        title=write_public_title(title, outage.groups[0], total, known)
        if total
        else publish_title(title, None),
        severity=limits.SEVERITIES[max(each.severity for each in facets)],
        count=facets.total(),
        services=[
            harmless(name) for name in sorted({each.service for each in facets} - {""})[:SERVICES]
        ],
    )
    event = with_facets(event, facets, known.shared)
    about = ", ".join([event.severity, how_often(event.count), *event.services])
    about += f", in {' and '.join(event.environments)}" if event.environments else ""
    text = f"{plural(len(outage.groups), 'error')} with one cause: {event.title} ({about})"
    return replace(event, text=text, chats=outage.chats)
