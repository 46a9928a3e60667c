"""Decides which errors are due, and collects what their issues will say.

Each repository is judged by itself, from the services that are routed to it and from nothing else. So an error that
occurs in services of two repositories gets an issue in each, and nobody can move it from one to the other.

A group is due when its occurrences within the lookback reach its threshold. From then on the shared state holds it as
pending. It stays due until it is filed, muted or dropped, even after all its counts have left the lookback. A refiled
group is due however rarely it occurs. If all counts have left the lookback, those of the history are used.

An error that ended its program counts its history, too, because a job may run only once a week. An error that an outage
covers is not due. The outage is, under a name of its own (see `outages`).
"""

import heapq
from collections import ChainMap, Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

import msgspec

from aggregator import limits
from aggregator.ci.shared import find_error, total_of
from aggregator.counts.history import DAY, History
from aggregator.counts.ledger import Ledger
from aggregator.counts.summary import Brief
from aggregator.counts.sums import Sum
from aggregator.counts.tally import OTHER, ServiceFilter, Total, UserRelease, combine
from aggregator.counts.tally import total as add_up
from aggregator.counts.writer import OVERFLOW
from aggregator.issues.periods import JOB_LOOKBACK, total_after, total_during
from aggregator.issues.releases import earliest_release, find_spans
from aggregator.reason import Reason
from aggregator.state import (
    FactKey,
    IssueState,
    SharedState,
    generation_of,
    is_muted,
    issue_subject,
    joined,
    read_pull,
)
from aggregator.state.ci import CiError
from aggregator.state.lookups import first_name, machine_names
from aggregator.state.outages import Cover, is_outage, members_of, outage_of
from aggregator.steps import Slowly


class _Known(NamedTuple):
    ledger: Ledger
    history: History
    shared: SharedState


class Knowledge(_Known):
    """All that a node decides from."""

    def __init__(self, ledger: Ledger, history: History, shared: SharedState) -> None:
        history.attach(ledger)


class Policy(msgspec.Struct, frozen=True):
    """The thresholds and routes of the configuration."""

    threshold: int = 3
    by_severity: Mapping[str, int] = {}
    by_service: Mapping[str, int] = {}
    repository: str = ""  # for services without a route; empty: they are not filed
    routes: Mapping[str, str] = {}  # service -> repository
    lookback: float = DAY  # seconds
    ci: Mapping[str, str] = {}  # service of failed runs -> its repository, unless it has a route

    def repository_of(self, service: str) -> str:
        """Where the errors of a service are filed; empty: nowhere."""
        return self.routes.get(service) or self.ci.get(service, self.repository)

    def routed_to(self, repository: str) -> ServiceFilter:
        """Whether the errors of a service are filed in `repository`."""
        return lambda service: self.repository_of(service) == repository


class Verdict(NamedTuple):
    """The decision about one group in one repository, and its reason."""

    state: str  # new, due, waiting, filed, covered, muted, refused
    reason: Reason
    repository: str = ""
    # Unix seconds: when it became due; None: the shared state does not hold it as pending
    since: float | None = None


# what matters most about a group that has several verdicts
IMPORTANT = ("due", "filed", "covered", "refused", "muted", "new")


def judge(group: str, known: Knowledge, policy: Policy) -> Slowly[list[Verdict]]:
    """The verdicts about a canonical group, one for each repository, the most important first. At least one."""
    if group.startswith(OVERFLOW):
        return [Verdict("new", Reason.OVERFLOW)]
    verdicts: list[Verdict] = []
    signatures = signatures_of(group, known)
    services = known.ledger.all_services(signatures)
    for repository, since in _find_repositories(group, services, known, policy).items():
        yield
        state, reason = yield from _judge_in(repository, group, signatures, since, known, policy)
        verdicts.append(Verdict(state, reason, repository, since))
    if len(verdicts) == 1:
        return verdicts
    return sorted(verdicts, key=lambda verdict: (IMPORTANT.index(verdict.state), verdict.repository))


def _find_repositories(
    group: str, services: set[str], known: Knowledge, policy: Policy
) -> dict[str, float | None]:
    """The repositories that a canonical group is about, each with the moment at which it became due there.

    These are the repositories that its services are routed to, and those that have an issue about it. If this node has
    no route for a service, another node may have one: then the shared state tells the repository. If all services have
    a route, an error that waits elsewhere was routed otherwise before: it waits here now.
    """
    routed = {policy.repository_of(service) for service in services} or {policy.repository}
    filed: set[str] = set()
    waiting: dict[str, float] = {}
    for each in joined(known.shared, group):
        for key, fact in known.shared.facts_about(each):
            repository = key.repository
            if key.generation != generation_of(known.shared, each, repository):
                continue
            if fact.state is IssueState.FILED:
                filed.add(repository)
            else:
                waiting[repository] = min(fact.since, waiting.get(repository, fact.since))
    if routed.issuperset(filed) and routed.issuperset(waiting):
        return {place: waiting.get(place) for place in routed}
    names = {first_name(known.shared, place) for place in filed & routed}
    filed -= {place for place in filed - routed if first_name(known.shared, place) in names}  # renamed
    elsewhere = (filed | waiting.keys()) - routed
    if "" in routed:
        places = (routed - {""} if elsewhere else routed) | elsewhere
        return {place: waiting.get(place) for place in places}
    moved = min((waiting[place] for place in elsewhere & waiting.keys()), default=None)
    return {place: waiting.get(place, moved) for place in routed | filed}


def _judge_in(
    repository: str,
    group: str,
    signatures: tuple[str, ...],
    since: float | None,
    known: Knowledge,
    policy: Policy,
) -> Slowly[tuple[str, Reason]]:
    """State and reason in one repository."""
    ledger, history, shared = known
    services = policy.routed_to(repository)
    never = shared.value("suppress", issue_subject(group, repository))
    if never:
        return "refused", Reason[never] if never in Reason.__members__ else Reason.DROPPED
    if mute := shared.value("mute", group):
        # the history counts too, or a mute that has ended would begin again
        has_name = mute["until"] in ("release", "environment")
        totals = (yield from all_totals(signatures, known, services)) if has_name else []
        releases = ChainMap(*(dict(each.releases) for each in totals))
        environments = ChainMap(*(dict(each.environments) for each in totals))
        busiest = max(count_by_window(signatures, ledger, services).values(), default=0)
        if is_muted(shared, group, busiest, releases, environments):
            return "muted", Reason.MUTED
    if filed_number(group, repository, shared):
        return "filed", Reason.UP_TO_DATE
    refiled = generation_of(shared, group, repository) > 0
    if is_outage(group):
        return (yield from _judge_outage(group, repository, known, services))
    if outage_of(shared, group) and not refiled:
        return "covered", Reason.OUTAGE
    dropped_at = shared.value("forget", group)
    if since is not None and repository and not dropped_at:
        return "due", Reason.DUE
    total = ledger.brief(signatures, services)
    if (total is None and since is not None) or (total and total.ended):
        month = ledger.brief(signatures, services, ever=True)
        total = month if month and month.ended else total
    needed = threshold_for(total, policy) if total else 1
    enough = total is not None and total.count >= needed
    if not enough and not refiled and since is None:
        return "new", Reason.BELOW_THRESHOLD
    if dropped_at and total and total.ended:
        after = yield from total_after(dropped_at, signatures, ledger, history, services)
        if after is None or after.count < needed:
            return "refused", Reason.DROPPED
    elif dropped_at:
        windows = count_by_window(signatures, ledger, services)
        if sum(count for window, count in windows.items() if window > dropped_at) < needed:
            return "refused", Reason.DROPPED
    return ("due", Reason.DUE) if repository else ("refused", Reason.NO_ROUTE)


def _judge_outage(
    outage: str, repository: str, known: Knowledge, services: ServiceFilter
) -> Slowly[tuple[str, Reason]]:
    """An outage needs no threshold. It is due wherever one of its errors relies on it."""
    shared = known.shared
    for group, cover in members_of(shared, outage).items():
        yield
        if cover.left or shared.value("mute", group) or filed_number(group, repository, shared):
            continue
        if cover.since <= (shared.value("forget", outage) or 0):
            continue
        if (yield from _total_of_member(group, cover, known, services)):
            return ("due", Reason.DUE) if repository else ("refused", Reason.NO_ROUTE)
    return (
        ("refused", Reason.DROPPED)
        if shared.value("forget", outage)
        else ("new", Reason.BELOW_THRESHOLD)
    )


def threshold_for(total: Total | Brief, policy: Policy) -> int:
    """The lowest threshold that is set for the error's severity or for any of its services.

    The general threshold also applies if the severity and at least one service have no threshold of their own.
    """
    own = [policy.by_service[service] for service in total.services if service in policy.by_service]
    if not own and any(service in policy.ci for service in total.services):
        return 1
    severity = limits.SEVERITIES[total.severity]
    if severity in policy.by_severity:
        own.append(policy.by_severity[severity])
    elif sum(total.services.get(service, 0) for service in policy.by_service) < total.count:
        own.append(policy.threshold)
    return max(1, min(own, default=policy.threshold))


def signatures_of(group: str, known: Knowledge) -> tuple[str, ...]:
    """All signatures of a canonical group and of those joined with it, also those that have left the lookback."""
    found: set[str] = set()
    for name in members_of(known.shared, group) if is_outage(group) else [group]:
        for each in joined(known.shared, name):
            found.update(known.ledger.all_signatures_of(each))
    return tuple(sorted(found))


def known_total(
    group: str, known: Knowledge, services: ServiceFilter | None = None
) -> Slowly[Total | None]:
    """The counts of a canonical group within the lookback, else those that the history kept; None if there are none.

    `services`: only their counts. An error that ended its program has both, since it was last forgotten.
    """
    if is_outage(group):
        members = yield from find_members(group, known, services)
        whole = (yield from combine(each.total for each in members)) if members else None
        return msgspec.structs.replace(whole, title=f"Outage: {whole.title}") if whole else None
    signatures = signatures_of(group, known)
    yield
    recent = yield from known.ledger.total(signatures, services)
    total = recent or (yield from known.history.total(signatures, services))
    if total is None or not total.ended:
        return total
    forgotten = known.shared.value("forget", group) or 0
    return (
        yield from total_after(forgotten, signatures, known.ledger, known.history, services)
    ) or total


def known_brief(
    group: str, known: Knowledge, services: ServiceFilter | None = None
) -> Slowly[Brief | Total | None]:
    """Like `known_total`, for callers that look at many groups. For most, it needs no disk."""
    if is_outage(group) or known.shared.value("forget", group):
        return (yield from known_total(group, known, services))
    signatures = signatures_of(group, known)
    recent = known.ledger.brief(signatures, services)
    return recent if recent and not recent.ended else known.ledger.brief(signatures, services, ever=True)


def known_outline(
    group: str, known: Knowledge, services: ServiceFilter | None = None
) -> Slowly[Total | None]:
    """`known_brief` with title and last occurrence. Names, samples and the first occurrence may be missing."""
    brief = yield from known_brief(group, known, services)
    if not isinstance(brief, Brief):
        return brief
    signatures = signatures_of(group, known)
    summary = known.history.summary(signatures[0])
    is_part = services and not all(map(services, known.ledger.all_services(signatures)))
    if summary is None or is_part or len(signatures) > 1 or len(summary.titles) != 1:
        return (yield from known_total(group, known, services))
    return Total(
        count=brief.count,
        first=summary.last,
        last=summary.last,
        severity=brief.severity,
        title=summary.titles[0],
        related_key=summary.related_key,
        nodes=frozenset(),
        services=brief.services,
        releases={},
        samples=(),
        users=brief.users,
        ended=brief.ended,
    )


class Member(NamedTuple):
    """One error of an outage."""

    group: str
    total: Total  # during the outage
    path: Sequence[str] = ()  # its functions, the innermost first; empty until a sample was read


def find_members(outage: str, known: Knowledge, services: ServiceFilter | None) -> Slowly[list[Member]]:
    """The errors of the latest outage of this name that hit these services, the most frequent first."""
    covers, found = members_of(known.shared, outage), list[Member]()
    for group, cover in covers.items():
        yield
        if group != min(each for each in joined(known.shared, group) if each in covers):
            continue  # merged since then
        if total := (yield from _total_of_member(group, cover, known, services)):
            found.append(Member(group, total))
    since = max((covers[each.group].since for each in found), default=0)
    latest = [each for each in found if not 0 < covers[each.group].until < since]
    return sorted(latest, key=lambda each: (-each.total.count, each.group))


def _total_of_member(
    group: str, cover: Cover, known: Knowledge, services: ServiceFilter | None
) -> Slowly[Total | None]:
    return total_during(cover, signatures_of(group, known), known.ledger, known.history, services)


def all_totals(
    signatures: Sequence[str], known: Knowledge, services: ServiceFilter | None = None
) -> Slowly[list[Total]]:
    """The total within the lookback, then that of the history, as far as they exist."""
    # Both take their counts now, or a page that ages between two steps would count twice.
    recent, earlier = known.ledger.total(signatures, services), known.history.total(signatures, services)
    return [each for each in ((yield from recent), (yield from earlier)) if each]


def filed_number(group: str, repository: str, shared: SharedState) -> int:
    """The lowest issue number of a canonical group and all that are joined with it; 0 if none is filed."""
    numbers: list[int] = []
    for each in joined(shared, group):
        fact = shared.fact(FactKey(repository, each, generation_of(shared, each, repository)))
        if fact and fact.state is IssueState.FILED:
            numbers.append(fact.number)
    return min(numbers, default=0)


def find_issue(group: str, repository: str, shared: SharedState) -> int:
    """The number of the issue of a canonical group, else that of the outage that covers it; 0 if there is none."""
    own, outage = filed_number(group, repository, shared), outage_of(shared, group)
    if own or not outage or generation_of(shared, group, repository):
        return own
    return filed_number(outage, repository, shared)


def first_release(group: str, known: Knowledge, services: ServiceFilter | None = None) -> str:
    """The release in which a canonical group was first seen, as far as the history goes; empty: none."""
    signatures = signatures_of(group, known)
    if services and not all(map(services, known.ledger.all_services(signatures))):
        return earliest_release(find_spans(signatures, known.ledger, known.history, services))
    summaries = filter(None, map(known.history.summary, signatures))
    _, release = min(((each.first, each.first_release) for each in summaries), default=(0, ""))
    return "" if release == OTHER else release


def count_by_window(
    signatures: tuple[str, ...], ledger: Ledger, services: ServiceFilter
) -> Counter[int]:
    """The occurrences in each window, on all nodes together."""
    return ledger.by_window(signatures, services, ledger.since)


# The content of an issue

SAMPLES = 16  # that a bundle names
MACHINES = 20  # that are named; further ones are counted
RELATED = 5  # other groups that an issue names at most


class Related(NamedTuple):
    """Another group with the same type and place but another message."""

    group: str
    title: str
    occurrences: int
    number: int  # of its issue, 0 if it has none
    example: Total | None = None  # its latest sum, which names samples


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
    services = policy.routed_to(repository)
    total = yield from known_total(group, known, services)
    ci = find_error(known.shared, joined(known.shared, group))
    if total is None and ci and filed_number(group, repository, known.shared):
        total = total_of(ci)
    if total is None:
        return None
    related = yield from related_to(group, repository, known, services)
    members = (yield from find_members(group, known, services)) if is_outage(group) else []
    machines, further = yield from machines_of(total, known)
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


def machines_of(total: Total, known: Knowledge) -> Slowly[tuple[tuple[str, ...], int]]:
    """The names of the busiest machines of a total, in order, and the number of the others."""
    shares, number = yield from known.history.machines(total)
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
    own = [] if is_outage(group) else find_ends(signatures_of(group, known))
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
            related.append(Related(other, find_first(theirs).title, count, number, example))
    return tuple(related)
