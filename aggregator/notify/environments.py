"""Finds known errors and outages that reach a further environment or chat.

Counts do not say when an environment first failed. So a node remembers the names that each error had at its last look,
and reads the disk only when there is another one. Each pull request may have an environment, so only the first few of
an error are news. Production, and each chat that the rules name, have their own few.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator
from functools import lru_cache
from typing import NamedTuple

from aggregator.base import limits
from aggregator.base.steps import Slowly
from aggregator.counts.facets import Excluding, Facet, count_facets
from aggregator.counts.summary import ErrorSummary
from aggregator.counts.sums import Sum
from aggregator.counts.tally import OTHER
from aggregator.knowledge.totals import Knowledge, possible_facets, signatures_of
from aggregator.notify.new_errors import FRESH, CauseLimit, find_outage
from aggregator.schedules.entries import is_job
from aggregator.state import canonical
from aggregator.state.lookups import rules_of
from aggregator.state.outages import PREFIX, lasting_outages

FEW = 5  # environments
REMEMBERED = 2_000  # pairs of environment and chat, for one outage; then it makes no more news
PRODUCTION = frozenset({"prod", "production", "prd", "live"})  # words in the name of an environment

_WORD = re.compile(r"[a-z]+")

Audience = tuple[str, str]  # environment in lower case, and chat
Sources = frozenset[tuple[str, int]]  # services, each with a severity


class Arrival(NamedTuple):
    group: str  # canonical, or an outage
    facets: frozenset[Facet]
    environments: list[str]  # the further ones; none: it has reached a further chat
    severity: str = ""  # if that has led to the chat

    @property
    def counts(self) -> Excluding:
        """Selects the occurrences that are news."""
        places = {(each.service, each.environment) for each in self.facets}

        def is_other(facet: Facet) -> bool:
            return (facet.service, facet.environment) not in places

        return Excluding(None, is_other)


class FurtherEnvironments:
    """Call `learn` first. `window`: the length of one, in seconds."""

    def __init__(self, known: Knowledge, window: int) -> None:
        self._known, self._window = known, window
        self._names: dict[str, tuple[str, ...]] = {}  # by signature; shared with its summary
        self._sources: dict[str, Sources] = {}  # by signature
        self._reached: dict[str, set[Audience]] = {}  # by outage that lasts
        self._limit = CauseLimit(known)

    def learn(self, now: float) -> Slowly[None]:
        """Take all that is counted for old."""
        for signature in list(self._known.ledger.summaries):
            yield
            self._remember(signature, now)
        yield from self._learn_outages()

    def take(self, changed: Iterable[str], now: float, since: float = 0.0) -> Slowly[list[Arrival]]:
        """The news about these signatures. Occurrences that may be from before `since` are old."""
        ledger, _, shared = self._known
        yield from self._learn_outages()
        groups = defaultdict[str, list[str]](list)
        for signature in changed:
            yield
            if signature in ledger.summaries:
                groups[canonical(shared, ledger.group_of(signature))].append(signature)
            else:
                self._names.pop(signature, None)
                self._sources.pop(signature, None)
        found, outages = list[Arrival](), defaultdict[str, list[str]](list)
        for group, signatures in sorted(groups.items()):
            yield
            outage = find_outage(group, self._known, self._reached)
            if outage:
                outages[outage] += signatures
            chats = None if outage else (yield from self._find_chats(group, signatures, now, since))
            further = yield from self._follow_error(group, signatures, bool(outage), now, since)
            if chats and further:  # one message tells both
                further = [further[0]._replace(facets=further[0].facets | chats.facets)]
            elif chats and self._limit.admits(group, chats.facets, now):
                further = [chats]
            found += further
        for outage, signatures in outages.items():
            found += yield from self._follow_outage(outage, signatures, now, since)
        return found

    def _find_chats(
        self, group: str, changed: list[str], now: float, since: float
    ) -> Slowly[Arrival | None]:
        """An error that turns critical must reach the pager. Call it before the error is remembered."""
        summaries, rules = self._known.ledger.summaries, rules_of(self._known.shared)
        if not rules.all:
            return None
        grown = [
            name
            for name in changed
            if name in summaries and _sources_of(summaries[name]).difference(self._sources.get(name, ()))
        ]
        old = {
            Facet(service, "" if environment == OTHER else environment, severity, title)
            for name in (signatures_of(group, self._known) if grown else ())
            for service, severity in self._sources.get(name, ())
            for environment in self._names[name]
            for title in summaries[name].titles
        }
        told, facets = rules.chats(old), set[Facet]()
        for name in grown if old else ():
            yield
            for each in self._read_fresh(name, now):
                fresh = count_facets(each, each.service) if each.first >= since else ()
                facets.update(facet for facet in fresh if rules.chats([facet]) - told)
        if not facets:
            return None
        worst = max(each.severity for each in facets)
        is_worse = worst > max(each.severity for each in old)
        return Arrival(group, frozenset(facets), [], limits.SEVERITIES[worst] if is_worse else "")

    def _follow_error(
        self, group: str, changed: list[str], is_covered: bool, now: float, since: float
    ) -> Slowly[list[Arrival]]:
        ledger, history, shared = self._known
        before = {each: self._names.get(each) for each in changed}
        gained = set[str]()
        for signature, names in before.items():
            if (present := self._remember(signature, now)) != names:
                gained |= _fold(present) - _fold(names or ())
        if not gained or is_job(shared, group):
            return []
        signatures = signatures_of(group, self._known)
        earlier = [before.get(each, self._names.get(each)) for each in signatures]
        if all(names is None for names in earlier):
            return []  # it is a new error
        old = _fold(name for names in earlier for name in names or ())
        facets, rules = set[Facet](), rules_of(shared)
        for signature in changed:
            yield
            for each in self._read_fresh(signature, now):
                if each.first < since:
                    old |= _fold(each.environments)
                facets.update(count_facets(each, each.service))
        # Occurrences that a rule excludes take no part in an outage.
        facets = {each for each in facets if not is_covered or rules.excludes(each)}
        facets = self._select_further({each for each in facets if _name(each) in gained}, old)
        for signature in signatures if facets else ():
            yield
            sums = [each for each in ledger.sums(signature) if not self._is_fresh(each.window, now)]
            for counted in (*sums, *(day for _, day in history.days(signature))):
                old |= _fold(counted.environments)
        facets = self._select_further(facets, old)
        return (
            [_arrival(group, facets, old)] if facets and self._limit.admits(group, facets, now) else []
        )

    def _select_further(self, facets: Iterable[Facet], old: Collection[str]) -> set[Facet]:
        further, names = set[Facet](), set(old)
        for facet in sorted(facets):
            if _name(facet) not in old:
                others = (facet._replace(environment=name) for name in names - {_name(facet)})
                if _has_room(self._audiences([facet]), self._audiences(others)):
                    further.add(facet)
                    names.add(_name(facet))
        return further

    def _learn_outages(self) -> Slowly[None]:
        """The beginning of an outage has its own event, which covers all that it has reached by then."""
        lasting = lasting_outages(self._known.shared)
        self._reached = {outage: each for outage, each in self._reached.items() if outage in lasting}
        for outage in lasting.keys() - self._reached.keys():
            reached = self._reached[outage] = set[Audience]()
            for signature in signatures_of(outage, self._known):
                yield
                sums = [
                    each for each in self._known.ledger.sums(signature) if each.last >= lasting[outage]
                ]
                reached |= self._audiences(self._facets_in(outage, sums))

    def _follow_outage(
        self, outage: str, changed: list[str], now: float, since: float
    ) -> Slowly[list[Arrival]]:
        reached, facets = self._reached[outage], set[Facet]()
        for signature in changed if len(reached) < REMEMBERED else ():
            yield
            possible = possible_facets([signature], self._known, None)
            if possible is None or not self._audiences(possible) <= reached:
                sums = self._read_fresh(signature, now)
                facets.update(self._facets_in(outage, sums))
                reached |= self._audiences(self._facets_in(outage, (s for s in sums if s.first < since)))
        before, further = set(reached), set[Facet]()
        chats = {chat for _, chat in before}
        for facet in sorted(facets):
            yield
            new = {each for each in self._audiences([facet]) - before if each[0] or each[1] not in chats}
            if new and _has_room(new, reached - new):
                further.add(facet)
            reached |= self._audiences([facet])
        return [_arrival(outage, further, {name for name, _ in before})] if further else []

    def _facets_in(self, outage: str, sums: Iterable[Sum]) -> Iterator[Facet]:
        rules = rules_of(self._known.shared)
        for each in sums:
            if PREFIX + each.cause == outage:
                yield from (
                    facet for facet in count_facets(each, each.service) if not rules.excludes(facet)
                )

    def _audiences(self, facets: Iterable[Facet]) -> set[Audience]:
        rules = rules_of(self._known.shared)
        return {(_name(facet), chat) for facet in facets for chat in rules.chats([facet])}

    def _remember(self, signature: str, now: float) -> tuple[str, ...]:
        summary = self._known.ledger.summaries.get(signature)
        if summary is None:
            return ()
        # They add up, because a tally forgets its lower severities.
        self._sources[signature] = _intern(_sources_of(summary).union(self._sources.get(signature, ())))
        names = summary.environments
        if names is None:  # too many for a summary
            names = tuple(
                {name for each in self._read_fresh(signature, now) for name in each.environments}
            )
        self._names[signature] = names
        return names

    def _read_fresh(self, signature: str, now: float) -> list[Sum]:
        ledger = self._known.ledger
        return ledger.sums(
            signature, [at for at in ledger.windows_of(signature) if self._is_fresh(at, now)]
        )

    def _is_fresh(self, window: int, now: float) -> bool:
        return now <= window + self._window + FRESH


def _sources_of(summary: ErrorSummary) -> Sources:
    return frozenset((kind.service, kind.severity) for kind, _ in summary.all_counts())


@lru_cache(maxsize=4_096)
def _intern(sources: Sources) -> Sources:
    """Most errors have the same few."""
    return sources


def _has_room(new: Iterable[Audience], old: Iterable[Audience]) -> bool:
    taken = Counter((_is_production(name), chat) for name, chat in old)
    return any(taken[_is_production(name), chat] < FEW for name, chat in new)


def _is_production(name: str) -> bool:
    return not PRODUCTION.isdisjoint(_WORD.findall(name))


def _arrival(group: str, facets: set[Facet], old: Collection[str]) -> Arrival:
    names = {_name(each): each.environment for each in sorted(facets) if each.environment}
    further = sorted(names.keys() - old, key=lambda name: (not _is_production(name), name))
    return Arrival(group, frozenset(facets), [names[name] for name in further])


def _name(facet: Facet) -> str:
    return facet.environment.casefold()


def _fold(names: Iterable[str]) -> set[str]:
    return {name.casefold() for name in names} - {"", OTHER}
