"""Looks up a group in the counts, the history and the shared state: its signatures, totals and issue."""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import NamedTuple

import msgspec

from aggregator.base.steps import Slowly
from aggregator.base.times import DAY
from aggregator.counts.facets import Excluding, Facet, guess_facets, select_sums
from aggregator.counts.history import History
from aggregator.counts.ledger import Ledger
from aggregator.counts.summary import Brief
from aggregator.counts.tally import ServiceFilter, Total, combine
from aggregator.knowledge.first_seen import find_first_seen
from aggregator.knowledge.periods import total_after, total_during
from aggregator.records.record import BadRecord, ErrorRecord, decode
from aggregator.signature.cause import is_extension_cause
from aggregator.state import FactKey, IssueState, SharedState, canonical, generation_of, joined, kinds
from aggregator.state.closing import Closing
from aggregator.state.cover import Cover
from aggregator.state.lookups import find_newest_name, pattern_of
from aggregator.state.outages import cover_of, is_outage, members_of, outage_of, outage_title
from aggregator.state.patterns import is_pattern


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
    is_threshold_set: bool = False  # the operator chose `threshold`
    grace: float = 0.0  # `filing.closing_grace`, in seconds

    def repository_of(self, service: str) -> str:
        """Where the errors of a service are filed; empty: nowhere."""
        return self.routes.get(service) or self.ci.get(service, self.repository)

    def routed_to(self, repository: str) -> ServiceFilter:
        """Whether the errors of a service are filed in `repository`."""
        return lambda service: self.repository_of(service) == repository


def signatures_of(group: str, known: Knowledge) -> tuple[str, ...]:
    """All signatures of a canonical group and of those joined with it, also those that have left the lookback."""
    found: set[str] = set()
    names = members_of(known.shared, group) if is_outage(group) else [group]
    for name in {canonical(known.shared, each) for each in names}:
        for each in joined(known.shared, name):
            found.update(known.ledger.all_signatures_of(each))
    return tuple(sorted(found))


def services_of(
    group: str, known: Knowledge, services: ServiceFilter = lambda _: True
) -> frozenset[str]:
    """Those of `services` that have reported a group or one that is joined with it."""
    return frozenset(filter(services, known.ledger.all_services(signatures_of(group, known))))


def known_total(
    group: str, known: Knowledge, services: ServiceFilter | None = None
) -> Slowly[Total | None]:
    """The counts of a canonical group within the lookback, else those that the history kept; None if there are none.

    `services`: only their counts. An error that ended its program has both, since it was last forgotten.
    """
    if is_outage(group):
        members = yield from find_members(group, known, services)
        whole = (yield from combine(each.total for each in members)) if members else None
        return (
            msgspec.structs.replace(whole, title=outage_title(known.shared, group, whole.title))
            if whole
            else None
        )
    signatures = signatures_of(group, known)
    yield
    recent = yield from known.ledger.total(signatures, services)
    total = recent or (yield from known.history.total(signatures, services))
    if total and total.ended:
        forgotten = known.shared.read(kinds.FORGET, group) or 0
        month = yield from total_after(forgotten, signatures, known.ledger, known.history, services)
        total = month or total
    if (
        total
        and len(signatures) > 1
        and (newest := find_newest_name(known.shared, group, signatures)) != group
    ):
        total = _with_newest_code(total, (yield from known.ledger.total([newest], services)))
    return _with_title(total, group, known.shared)


def _with_newest_code(total: Total, newest: Total | None) -> Total:
    """Prefer the title and samples of the newest name, unless a user with a lower id has reported only older names."""
    if newest is None or min(newest.users, default=0) > min(total.users, default=0):
        return total
    return msgspec.structs.replace(
        total,
        title=newest.title,
        samples=tuple(dict.fromkeys((*newest.samples, *total.samples))),
        preferred=total.preferred and (newest.preferred or newest.samples),
    )


def _with_title(total: Total | None, group: str, shared: SharedState) -> Total | None:
    """The title of a pattern replaces those of its members."""
    pattern = pattern_of(shared, group)
    return (
        msgspec.structs.replace(total, title=pattern.title)
        if total and pattern and pattern.title
        else total
    )


def known_brief(
    group: str, known: Knowledge, services: ServiceFilter | None = None
) -> Slowly[Brief | Total | None]:
    """Like `known_total`, for callers that look at many groups. For most, it needs no disk."""
    if is_outage(group) or known.shared.read(kinds.FORGET, group):
        return (yield from known_total(group, known, services))
    signatures = signatures_of(group, known)
    recent = yield from brief_of(signatures, known, services)
    if recent and not recent.ended:
        return recent
    return (yield from brief_of(signatures, known, services, ever=True))


def brief_of(
    signatures: Sequence[str], known: Knowledge, counts: ServiceFilter | None, *, ever: bool = False
) -> Slowly[Brief | Total | None]:
    """`Ledger.brief` for a filter that may be `Excluding`. It reads the disk only if that excludes a part."""
    verdicts = {False}
    if isinstance(counts, Excluding):
        facets = possible_facets(signatures, known, counts)
        verdicts = {False, True} if facets is None else set(map(counts.excludes, facets))
    if len(verdicts) < 2:
        return None if any(verdicts) else known.ledger.brief(signatures, counts, ever=ever)
    if not ever:
        return (yield from known.ledger.total(signatures, counts))
    totals = yield from all_totals(signatures, known, counts)
    return (yield from combine(totals)) if totals else None


def possible_facets(
    signatures: Sequence[str], known: Knowledge, services: ServiceFilter | None
) -> set[Facet] | None:
    """The facets that these errors may ever have had. None: only the disk can tell."""
    facets: set[Facet] = set()
    for error in filter(None, map(known.ledger.summaries.get, signatures)):
        for kind in {*error.windows, *error.days}:
            if services is None or services(kind.service):
                if (some := guess_facets(error, kind)) is None:
                    return None
                facets.update(some)
    return facets


def has_only_extension_errors(signatures: Sequence[str], known: Knowledge) -> bool:
    """Whether browser extensions raised all these errors. It needs no disk.

    One marked count is enough for a signature, because older light nodes and stored counts lack the mark.
    """
    errors = map(known.ledger.summaries.get, signatures)
    return bool(signatures) and all(
        error and any(is_extension_cause(kind.cause) for kind in error.windows) for error in errors
    )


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
    outline = Total(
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
        at_least=brief.at_least,
    )
    return _with_title(outline, group, known.shared)


class Member(NamedTuple):
    """One error of an outage."""

    group: str
    total: Total  # during the outage
    path: Sequence[str] = ()  # its functions, the innermost first; empty until a sample was read


def find_members(outage: str, known: Knowledge, services: ServiceFilter | None) -> Slowly[list[Member]]:
    """The errors of the latest outage of this name that hit these services, the most frequent first."""
    covers, found = members_of(known.shared, outage), list[Member]()
    first = {canonical(known.shared, each): each for each in sorted(covers, reverse=True)}
    for group, cover in covers.items():
        yield
        if group != first.get(canonical(known.shared, group)):
            continue  # merged since then
        if total := (yield from total_of_member(group, cover, known, services)):
            found.append(Member(group, total))
    since = max((covers[each.group].since for each in found), default=0)
    latest = [each for each in found if not 0 < covers[each.group].until < since]
    return sorted(latest, key=lambda each: (-each.total.count, each.group))


def total_of_member(
    group: str, cover: Cover, known: Knowledge, services: ServiceFilter | None
) -> Slowly[Total | None]:
    total = yield from total_during(
        cover, signatures_of(group, known), known.ledger, known.history, services
    )
    return _with_title(total, group, known.shared)


def all_totals(
    signatures: Sequence[str], known: Knowledge, services: ServiceFilter | None = None
) -> Slowly[list[Total]]:
    """The total within the lookback, then that of the history, as far as they exist."""
    # Both take their counts now, or a page that ages between two steps would count twice.
    recent, earlier = known.ledger.total(signatures, services), known.history.total(signatures, services)
    return [each for each in ((yield from recent), (yield from earlier)) if each]


def find_issue_owners(shared: SharedState, group: str, repository: str) -> dict[int, str]:
    """The present issues of all groups that are one bug with `group`, each with the group for which it was created."""
    owners: dict[int, str] = {}
    for each in joined(shared, group):
        fact = shared.fact(FactKey(repository, each, generation_of(shared, each, repository)))
        if fact and fact.state is IssueState.FILED:
            owners[fact.number] = each
    return owners


def filed_number(group: str, repository: str, shared: SharedState) -> int:
    """The issue that stands for a canonical group and all that are joined with it; 0 if none is filed.

    It is the lowest number, except for issues that a person has closed as a duplicate of another one among them.
    """
    groups = find_issue_owners(shared, group, repository)
    if len(groups) < 2:
        return min(groups, default=0)
    marks = filter(None, (shared.read(kinds.DUPLICATE, each, repository) for each in groups.values()))
    duplicates = {
        number for each in marks if each.original in groups for number in (each.number, *each.followers)
    }
    return min(groups.keys() - duplicates or groups)


def find_closing(shared: SharedState, group: str, repository: str) -> Closing | None:
    """A pattern inherits the closing of its issue, because the counts that it records may have expired.

    Other merged errors inherit only one that a person ordered, because GitHub does not tell that.
    """
    group = canonical(shared, group)
    if len(joined(shared, group)) == 1 or shared.find(kinds.CLOSING, group, repository):
        return shared.read(kinds.CLOSING, group, repository)
    number = filed_number(group, repository, shared)
    closings = (shared.read(kinds.CLOSING, each, repository) for each in sorted(joined(shared, group)))
    found = next((each for each in closings if each and each.number == number), None)
    return found if found and (is_pattern(group) or found.order) else None


def completed_at(group: str, repository: str, shared: SharedState) -> int:
    """Unix seconds: when the issue of a canonical group was closed; 0 if it is open, declined or deleted."""
    closing = find_closing(shared, group, repository)
    if (
        closing is None
        or closing.meaning == "declined"
        or shared.read(kinds.SUPPRESS, group, repository)
    ):
        return 0
    return closing.at if closing.number == filed_number(group, repository, shared) else 0


def covering_outage(group: str, repository: str, shared: SharedState) -> str:
    """The outage that stands for a canonical group there; empty if the group has or gets an open issue of its own."""
    outage, cover = outage_of(shared, group), cover_of(shared, group)
    if not outage or not cover:
        return ""
    if not filed_number(group, repository, shared):
        return "" if generation_of(shared, group, repository) else outage
    closed = completed_at(group, repository, shared)
    return outage if closed and (not cover.until or closed < cover.last) else ""


def find_issue(group: str, repository: str, shared: SharedState) -> int:
    """The number of the issue of a canonical group, or of the outage that stands for it; 0 if there is none."""
    outage = covering_outage(group, repository, shared)
    return (outage and filed_number(outage, repository, shared)) or filed_number(
        group, repository, shared
    )


def first_release(group: str, known: Knowledge, services: ServiceFilter | None = None) -> str:
    """The release in which a canonical group was first seen. It is empty if there was none, or if it is unknown."""
    first = find_first_seen(group, known, services)
    return first.release if first else ""


def read_stored_sample(total: Total, known: Knowledge) -> ErrorRecord | None:
    """One of the samples of these counts, if this node has a readable one."""
    try:
        return decode(stored) if (stored := known.ledger.archive.sample(total)) else None
    except BadRecord:
        return None


def count_by_window(
    signatures: tuple[str, ...], ledger: Ledger, services: ServiceFilter | None
) -> Counter[int]:
    """The occurrences in each window, on all nodes together."""
    if not isinstance(services, Excluding):
        return ledger.by_window(signatures, services, ledger.since)
    windows = Counter[int]()
    for signature in signatures:
        for each in select_sums(ledger.sums(signature, ledger.windows_of(signature)), services):
            windows[each.window] += each.count
    return windows
