"""Collects the content of an issue into a `Bundle`: counts, machines, releases and related errors."""

import heapq
from collections.abc import Iterable, Mapping
from typing import NamedTuple

import msgspec

from aggregator.ci.shared import find_error, total_of
from aggregator.counts.facets import Excluding
from aggregator.counts.history import DAY
from aggregator.counts.sums import Sum
from aggregator.counts.tally import ServiceFilter, Total, UserRelease
from aggregator.counts.tally import total as add_up
from aggregator.issues.knowledge import (
    Knowledge,
    Member,
    Policy,
    filed_number,
    find_members,
    first_release,
    known_outline,
    known_total,
    signatures_of,
)
from aggregator.issues.periods import JOB_LOOKBACK
from aggregator.issues.rules import counted_in, facets_of
from aggregator.schedules.entries import find_job
from aggregator.schedules.misses import total_of_miss
from aggregator.state import (
    FactKey,
    generation_of,
    issue_subject,
    joined,
    read_pull,
)
from aggregator.state.ci import CiError
from aggregator.state.jobs import ScheduledJob
from aggregator.state.lookups import machine_names, pattern_of, rules_of
from aggregator.state.outages import is_outage
from aggregator.state.patterns import Pattern
from aggregator.state.rules import Additions
from aggregator.steps import Slowly

SAMPLES = 16  # that a bundle names
MACHINES = 20  # that are named; further ones are counted
COMPARED = 20  # signatures of a group that tell its place; a pattern may have a thousand
RELATED = 5  # other groups that an issue names at most


class Related(NamedTuple):
    """Another group with the same type and place but another message."""

    group: str
    title: str
    occurrences: int
    number: int  # of its issue, 0 if it has none
    example: Total | None = None  # its latest sum, which names samples
    at_least: bool = False


class Bundle(msgspec.Struct, frozen=True):
    """One group that is due, with all that its issue will say."""

    group: str  # canonical
    groups: frozenset[str]  # all that are joined with it by decision, itself included
    repository: str
    generation: int
    since: float  # Unix seconds: when it became due
    total: Total  # within the lookback, or what the history kept of it
    related: tuple[Related, ...] = ()
    machines: tuple[str, ...] = ()  # names of the busiest ones that counted it, in order
    generations: Mapping[str, int] = {}  # of the groups that are joined with it, where above 0
    unfixed: frozenset[UserRelease] = frozenset()  # releases that failed before a fix was merged
    lookback: float = DAY  # seconds
    members: tuple[Member, ...] = ()  # of an outage

    @property
    def outage_since(self) -> float:
        """Unix seconds: when the latest outage of this name began; 0 if this is no outage."""
        return self.total.first if self.members else 0.0

    first_release: str = ""
    predecessor: str = ""  # `acme/lib#3`: its last issue, which was moved there and closed
    source: str = ""  # a link to the line that failed, as Markdown
    ci: CiError | None = None  # if it comes from failed runs
    further_machines: int = 0  # beyond `machines`
    pattern: Pattern | None = None
    job: ScheduledJob | None = None  # if it stands for missed runs
    additions: Additions = Additions()
    is_excluded: bool = False  # rules exclude all its occurrences, so `total` has those

    @property
    def key(self) -> FactKey:
        return FactKey(self.repository, self.group, self.generation)

    def generation_of(self, group: str) -> int:
        """The current generation of one of `groups`."""
        return self.generation if group == self.group else self.generations.get(group, 0)


def bundle(
    group: str, repository: str, since: float, known: Knowledge, policy: Policy
) -> Slowly[Bundle | None]:
    """The bundle of a canonical group for one repository; None if nothing is known of its services any more.

    `since`: when it became due, Unix seconds.
    """
    services = counted_in(repository, known.shared, policy)
    total = yield from known_total(group, known, services)
    is_excluded = False
    if total is None and isinstance(services, Excluding):  # for a preview, or on a person's order
        services = policy.routed_to(repository)
        total = yield from known_total(group, known, services)
        is_excluded = total is not None
    ci = find_error(known.shared, joined(known.shared, group))
    job = find_job(known.shared, group)
    if total is None and filed_number(group, repository, known.shared):
        total = total_of(ci) if ci else job and total_of_miss(job)
    if total is None:
        return None
    related = yield from related_to(group, repository, known, services)
    members = (yield from find_members(group, known, services)) if is_outage(group) else []
    machines, further = yield from machines_of(total, known, services)
    rules = rules_of(known.shared)
    facets = (yield from facets_of(group, known, services)) if rules.all else ()
    is_longer = total.ended and total.first < known.ledger.since
    yield
    shared = known.shared
    generations = {each: generation_of(shared, each, repository) for each in joined(shared, group)}
    pulls = [read_pull(shared.value("pull", issue_subject(each, repository))) for each in generations]
    earlier = shared.value("predecessor", issue_subject(group, repository))
    return Bundle(
        group=group,
        groups=frozenset(generations),
        repository=repository,
        generation=generations[group],
        since=since,
        total=_without_details(total),
        related=related,
        first_release="" if members else first_release(group, known, services),
        predecessor=earlier["issue"] if earlier and earlier["generation"] == generations[group] else "",
        machines=machines,
        further_machines=further,
        generations={each: number for each, number in generations.items() if number},
        unfixed=frozenset(release for pull in pulls if pull for release in pull.releases),
        lookback=max(policy.lookback, JOB_LOOKBACK) if is_longer else policy.lookback,
        members=tuple(members),
        ci=ci,
        job=job,
        is_excluded=is_excluded,
        additions=rules.additions(facets),
        pattern=pattern_of(shared, group),
    )


def _without_details(total: Total) -> Total:
    """A run holds thousands of bundles at once."""
    samples, preferred = total.samples[-SAMPLES:], total.preferred[-SAMPLES:]
    return msgspec.structs.replace(
        total, samples=samples, preferred=preferred, windows=frozenset(), days=frozenset()
    )


def sketch(
    group: str, repository: str, since: float, known: Knowledge, policy: Policy
) -> Slowly[Bundle | None]:
    """Like `bundle`, for a node that only watches the filer. It is not enough for an issue."""
    total = yield from known_outline(group, known, policy.routed_to(repository))
    if total is None:
        return (yield from bundle(group, repository, since, known, policy))
    generation = generation_of(known.shared, group, repository)
    return Bundle(group, joined(known.shared, group), repository, generation, since, total)


def machines_of(
    total: Total, known: Knowledge, counts: ServiceFilter | None = None
) -> Slowly[tuple[tuple[str, ...], int]]:
    """The names of the busiest machines of a total, in order, and the number of the others."""
    shares, number = yield from known.history.machines(total, counts)
    busiest = heapq.nlargest(MACHINES, zip(shares.values(), shares, strict=True))
    peers = known.ledger.cache.peers([machine for _, machine in busiest])
    names = machine_names(known.shared, peers.values())
    ordered = sorted(peers, key=lambda machine: (-shares[machine], peers[machine]))
    return tuple(names[peers[machine]] for machine in ordered), number - len(ordered)


def related_to(
    group: str, repository: str, known: Knowledge, services: ServiceFilter | None = None
) -> Slowly[tuple[Related, ...]]:
    """Up to five other groups of the same type and place, the most frequent first."""
    ledger, _, shared = known

    def find_ends(signatures: Iterable[str]) -> list[Sum]:
        """The sums of the first and the last window. All would cost fifty times as much."""
        found: list[Sum] = []
        for signature in signatures:
            ends: set[int] = set()
            for times in ledger.summaries[signature].windows.values():
                if recent := [at for at in times if at >= ledger.since]:
                    ends.update((min(recent), max(recent)))
            found += ledger.sums(signature, ends)
        return [each for each in found if services is None or services(each.service)]

    def find_first(sums: list[Sum]) -> Sum:
        return min(sums, key=lambda each: (each.user, each.first, each.title))

    yield
    own = [] if is_outage(group) else find_ends(signatures_of(group, known)[:COMPARED])
    if not own or not (related_key := find_first(own).related_key):
        return ()
    others = ledger.groups_related(related_key) - joined(shared, group)
    occurrences = {other: sum(ledger.count(s) for s in ledger.signatures_of(other)) for other in others}
    related: list[Related] = []
    for other in heapq.nsmallest(RELATED, others, key=lambda other: (-occurrences[other], other)):
        yield
        if brief := ledger.brief(ledger.signatures_of(other), services):
            theirs = find_ends(ledger.signatures_of(other))
            count, number = brief.count, filed_number(other, repository, shared)
            example = add_up([("", max(theirs, key=lambda tally: tally.last))])
            related.append(
                Related(other, find_first(theirs).title, count, number, example, brief.at_least)
            )
    return tuple(related)
