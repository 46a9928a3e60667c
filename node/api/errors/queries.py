"""Queries about errors: the list, one error, and totals."""

import contextlib
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from functools import partial
from itertools import groupby, islice
from typing import NamedTuple, TypeVar

import msgspec
import trio
from msgspec.structs import replace

from aggregator import limits
from aggregator.counts.affected import estimate, merge
from aggregator.counts.catalog import Entry, entry_of
from aggregator.counts.history import DAY
from aggregator.counts.summary import Brief
from aggregator.counts.tally import counted_name
from aggregator.counts.trend import UNNAMED, Bins, Part, Scope, most_frequent, parts_of
from aggregator.issues.due.thresholds import Threshold, find_thresholds, is_ruled
from aggregator.issues.due.verdict import Verdict
from aggregator.issues.knowledge import known_brief, known_total, signatures_of
from aggregator.issues.life.filed import is_closed
from aggregator.issues.rules.matches import find_rules
from aggregator.issues.text.content import related_to
from aggregator.issues.triage.lookups import find_assignees, find_log
from aggregator.occurrences.occurrence import read_name
from aggregator.reason import Reason
from aggregator.records.record import BadRecord, ErrorRecord, decode
from aggregator.redact import redact_value
from aggregator.schedules.entries import find_job
from aggregator.state import joined, kinds
from aggregator.state.erasures import milliseconds
from aggregator.state.lookups import pattern_of, patterns_of, rules_of
from aggregator.state.outages import is_outage, outage_title
from aggregator.steps import Slowly
from aggregator.text import rfc3339
from node.api.errors.census import count_listed
from node.api.errors.index import OwnErrors
from node.api.errors.occurrences import row_of
from node.api.errors.progress import Overall, present_reason
from node.api.errors.search import BadFilterError, Matches, Search, Selection, cut_page, sum_up
from node.api.errors.timeline import (
    decisions_of,
    events_of,
    find_newest_release,
    name_machines,
    series_of,
    shares_of,
)
from node.api.reader import Reader
from node.api.schemas.errors import (
    DecisionRow,
    Detail,
    ErrorFilter,
    ErrorPage,
    ErrorRow,
    IssueRef,
    Stats,
)
from node.api.schemas.occurrences import OccurrenceFilter, OccurrenceList
from node.api.services import CommonServices, Services
from node.api.triage.deeds import list_deeds
from node.api.triage.pattern_list import PatternList
from node.api.words.rules import describe_rule
from node.clock import run_in_slices
from node.store.store import count_actions, newest_samples

T = TypeVar("T")

CLOSED = (
    Reason.CLOSED_QUIET,
    Reason.JOB_ENDED,
    Reason.FLAPPING,
    Reason.NOT_PLANNED,
    Reason.DUPLICATE_LOST,
)
TOP = 10  # errors that the statistics list
NEARBY = OccurrenceFilter(limit=10, nearby=True)
RECORDS = 5  # samples in one answer


class Listing(NamedTuple):
    """The values that all rows of one answer share."""

    scope: Scope
    bins: Bins
    machines: str  # see `ErrorFilter.list_machines`
    names: dict[int, tuple[str, str]]  # peer id and host name of the machines that were read so far
    matches: Matches = Matches()


class Standing(msgspec.Struct, gc=False):
    """The values that all rows of a canonical group share. To find them takes a look at each merged error."""

    group: str
    verdict: Verdict
    issues: list[IssueRef]
    outage: str
    pattern: str
    merged: Brief | None  # the counts of all its errors, while they are below the threshold
    is_closed: bool
    counted: int | None = None  # see `ErrorRow`; the first row that needs it sets it
    thresholds: list[Threshold] | None = None  # under the rules; None: not looked up yet
    overall: Overall = Overall({})
    assignees: list[str] = []


class ErrorList:
    """Answers from the counts and samples on this machine."""

    def __init__(self, services: CommonServices, errors: OwnErrors) -> None:
        self._known, self._state = services.known, services.known.shared
        self._clock, self._store = services.context.clock, services.context.store
        self._index, self._search = errors, Search(services, errors)
        self.patterns = PatternList(services)
        self._eraser, self._settings = services.eraser, services.context.settings
        self._sentry = services.sentry

    async def errors(self, wanted: ErrorFilter) -> list[msgspec.Raw]:
        """An `ErrorRow` as JSON for each error. Raises `BadFilterError`.

        100,000 rows as objects would take twice the memory.
        """
        await self._catch_up()
        matches = Matches()
        if wanted == ErrorFilter(limit=wanted.limit, list_machines=wanted.list_machines):
            # the ledger has this order at hand
            ledger, scope, bins = self._known.ledger, Scope(), self._search.bins_from(None)
            recent = filter(ledger.__contains__, ledger.by_importance())
            entries = islice(
                filter(None, map(self._entry_of, recent)),
                min(wanted.limit, ledger.count_signatures()) or None,
            )
        else:
            (found, scope, bins), matches = await self._select(wanted, folded=False)
            entries, _ = await run_in_slices(cut_page(found, wanted, self._clock.now()))
        return await run_in_slices(
            self._list(entries, Listing(scope, bins, wanted.list_machines, {}, matches), _encode_row)
        )

    async def search(self, wanted: ErrorFilter) -> ErrorPage:
        """Raises `BadFilterError`."""
        await self._catch_up()
        (found, scope, bins), matches = await self._select(wanted, folded=True)
        entries, total = await run_in_slices(cut_page(found, wanted, self._clock.now()))
        entries.sort(key=matches.has_occurrence, reverse=True)
        page = await run_in_slices(sum_up(found, bins, self._clock.now()))
        rows = await run_in_slices(
            self._list(entries, Listing(scope, bins, wanted.list_machines, {}, matches), self._name_row)
        )
        policy = self._index.policy
        repositories = {each.lower() for each in (policy.repository, *policy.routes.values()) if each}
        is_exact = page.exact and not any(
            matches.has_occurrence(each) or matches.is_partial(each) for each in entries
        )
        return replace(
            page,
            rows=rows,
            total=total,
            repositories=sorted(repositories),
            exact=is_exact,
            reach=matches.reach,
        )

    async def _catch_up(self) -> None:
        if self._sentry:
            await self._sentry.backlog.catch_up()

    def _name_row(self, row: ErrorRow) -> ErrorRow:
        """A shared row with the title of its outage, or under the name of its pattern."""
        if row.outage and row.members > 1:
            return replace(row, title=outage_title(self._state, row.outage, row.title))
        pattern = row.pattern and pattern_of(self._state, row.group)
        if not pattern:
            return row
        signatures = signatures_of(row.group, self._known)
        count, total = sum(map(self._known.ledger.count, signatures)), self.patterns.count(signatures)
        return replace(row, signature=row.pattern, title=pattern.title, count=count, total=total)

    async def _select(self, wanted: ErrorFilter, *, folded: bool) -> tuple[Selection, Matches]:
        return await self._search.select_with_matches(wanted, folded=folded)

    def _list(
        self, entries: Iterable[Entry], listing: Listing, convert: Callable[[ErrorRow], T]
    ) -> Slowly[list[T]]:
        notable = self._index.notable()
        rows: list[T] = []
        standings: dict[str, Standing] = {}
        outages: dict[str, Overall] = {}
        for entry in entries:
            yield
            group = self._index.canonical(entry.group)
            if group not in standings:
                is_rare = entry.group not in notable and entry.signature in self._known.ledger
                is_rare = is_rare and not is_ruled([entry.signature], self._known)
                verdicts = (
                    [self._index.judge_rare(group)] if is_rare else (yield from self._index.judge(group))
                )
                standings[group] = self._find_standing(group, verdicts)
                if not is_rare:
                    yield from self._add_progress(standings[group], outages)
            for row in (yield from self._rows([entry.signature], standings[group], listing)):
                row = yield from self._with_trend(row, entry, listing)
                rows.append(convert(_with_matches(row, entry, listing.matches)))
        return rows

    def _with_machines(
        self, row: ErrorRow, ids: Collection[int], count: int, listing: Listing
    ) -> Slowly[ErrorRow]:
        names, ids = listing.names, ids if listing.machines == "all" or count == 1 else ()
        names |= yield from name_machines((each for each in ids if each not in names), self._known)
        named = [names[each] for each in ids if each in names]
        nodes, machines = sorted(peer for peer, _ in named), sorted(name for _, name in named)
        return replace(row, nodes=nodes, machines=machines, machine_count=count)

    def _with_trend(self, row: ErrorRow, entry: Entry, listing: Listing) -> Slowly[ErrorRow]:
        ledger, scope = self._known.ledger, listing.scope
        summary = ledger.summaries.get(entry.signature)
        if summary and not entry.members and scope == Scope(scope.start, scope.service):
            times = scope.times_of(summary, ledger.since)
        else:
            row, times = yield from self._with_parts(row, entry, listing)
        return replace(
            row,
            matched=sum(count for _, count in times),
            trend=listing.bins.spread(times),
            new=entry.first > self._clock.now() - DAY,
            rise=entry.rise,
            first_release=entry.first_release,
        )

    def _with_parts(
        self, row: ErrorRow, entry: Entry, listing: Listing
    ) -> Slowly[tuple[ErrorRow, list[tuple[float, int]]]]:
        """The row with all its members, and the times and counts that match the filter."""
        scope, parts = listing.scope, list[Part]()
        has_machines = bool(entry.members) and listing.machines != "none"
        for signature in entry.members or [entry.signature]:
            yield
            parts += scope.read(
                signature, self._known.ledger, self._known.history, machines=has_machines
            )
        selected, is_exact = scope.select(parts)
        if has_machines:
            ids = {each for part, _ in selected for each in part.shares} - {UNNAMED}
            ids = ids if scope.machines is None else ids & scope.machines
            row = yield from self._with_machines(row, ids, len(ids), listing)
        if entry.members:
            services, environments, affected = Counter[str](), Counter[str](), b""
            for part, count in selected:
                services[part.service] += count
                environments.update(part.counted.environments)
                affected = merge(affected, part.counted.affected)
            del services[""]
            ever = self._known.ledger.brief(entry.members, ever=True)
            row = replace(
                row,
                members=len(entry.members),
                at_least=bool(ever and ever.at_least),
                services=most_frequent(services),
                environments=most_frequent(environments),
                affected=estimate(affected),
                severity=limits.SEVERITIES[entry.severity],
                first_seen=rfc3339(entry.first),
                last_seen=rfc3339(entry.last),
            )
        return replace(row, exact=is_exact), [(part.at, count) for part, count in selected]

    def _entry_of(self, signature: str) -> Entry | None:
        summary = self._known.history.summary(signature)
        return summary and entry_of(signature, summary, self._clock.now())

    def _parts_of(self, signatures: Iterable[str]) -> Slowly[list[Part]]:
        parts: list[Part] = []
        for signature in signatures:
            yield
            parts += parts_of(signature, self._known.ledger, self._known.history, machines=True)
        return parts

    def _detail_rows(
        self, signatures: Iterable[str], group: str, verdicts: Sequence[Verdict]
    ) -> Slowly[list[ErrorRow]]:
        rows, listing = list[ErrorRow](), Listing(Scope(), self._search.bins_from(None), "all", {})
        standing = self._find_standing(group, verdicts)
        yield from self._add_progress(standing, {})
        for row in (yield from self._rows(signatures, standing, listing)):
            if entry := self._entry_of(row.signature):
                rows.append((yield from self._with_trend(row, entry, listing)))
        return rows

    def _find_standing(self, group: str, verdicts: Sequence[Verdict]) -> Standing:
        issues = self._index.issues_of(group, [each.repository for each in verdicts if each.repository])
        outage = group if is_outage(group) else self._index.outage_of(group, verdicts[0].repository)
        is_held = verdicts[0].reason is Reason.BELOW_THRESHOLD and len(joined(self._state, group)) > 1
        pattern = pattern_of(self._state, group)
        return Standing(
            group=group,
            verdict=verdicts[0],
            issues=issues,
            outage=outage,
            pattern=pattern.name if pattern and not pattern.split else "",
            merged=self._known.ledger.brief(signatures_of(group, self._known)) if is_held else None,
            is_closed=verdicts[0].reason in CLOSED
            or any(is_closed(self._state, outage or group, each.repository) for each in issues[:1]),
        )

    def _add_progress(self, standing: Standing, outages: dict[str, Overall]) -> Slowly[None]:
        """Bring it up to the present counts. `outages`: those that this answer has judged."""
        whole, verdict = self._index.whole_of(standing.group), standing.verdict
        standing.overall = outages.get(whole) or (yield from self._index.find_progress(whole))
        if is_outage(whole):
            outages[whole] = standing.overall
        logins = (find_assignees(self._state, whole, each.repository) for each in standing.issues)
        standing.assignees = list(dict.fromkeys(login for each in logins for login in each))
        progress = standing.overall.by_repository.get(verdict.repository)
        if progress and verdict.state == "filed":
            was_reopened = bool(find_log(self._state, whole, verdict.repository).deeds)
            reason = present_reason(verdict.reason, progress, was_reopened)
            standing.verdict = verdict._replace(reason=reason)
            if reason is not verdict.reason:
                standing.is_closed = is_closed(self._state, whole, verdict.repository)

    def _rows(
        self, signatures: Iterable[str], standing: Standing, listing: Listing
    ) -> Slowly[list[ErrorRow]]:
        """The known ones of these signatures. All belong to the same canonical group."""
        group, issues, outage, merged = standing.group, standing.issues, standing.outage, standing.merged
        rows: list[ErrorRow] = []
        ledger, history, _ = self._known
        for signature in signatures:
            count, ever = ledger.count(signature), ledger.brief([signature], ever=True)
            summary = history.summary(signature)
            known = yield from (ledger if count else history).total([signature])
            if not (known and ever and summary):
                continue
            is_job = known.ended and not outage
            if is_job and standing.counted is None:
                month = yield from known_brief(group, self._known)
                standing.counted = month.count if month else 0
            row = ErrorRow(
                signature=signature,
                group=group,
                title=known.title,
                count=count,
                total=ever.count,
                nodes=[],
                machines=[],
                services=dict(known.services),
                releases=dict(known.releases),
                environments=dict(known.environments),
                affected=min(estimate(known.affected), ever.count),
                first_seen=rfc3339(summary.first),
                last_seen=rfc3339(summary.last),
                severity=limits.SEVERITIES[known.severity],
                threshold=self._index.threshold_of(merged or known, group),
                state=standing.verdict.state,
                reason=standing.verdict.reason.name,
                issue=issues[0] if issues else None,
                repository=standing.verdict.repository,
                further_issues=issues[1:],
                outage=outage,
                counted=(standing.counted or 0) if is_job else 0,
                merged_count=merged.count if merged else 0,
                closed=standing.is_closed,
                resolved=standing.overall.is_resolved,
                regression=standing.overall.is_regression,
                assignees=standing.assignees,
                pattern=standing.pattern,
                at_least=ever.at_least,
            )
            if rules_of(self._state).all:
                row = yield from self._with_rules(row, standing)
            if listing.machines != "none":
                row = yield from self._with_machines(row, *(yield from history.machines(known)), listing)
            rows.append(row)
        return rows

    def _with_rules(self, row: ErrorRow, standing: Standing) -> Slowly[ErrorRow]:
        """The row with the threshold that is nearest under the rules."""
        known, verdict, policy = self._known, standing.verdict, self._index.policy
        if standing.thresholds is None:
            signatures, standing.thresholds = signatures_of(standing.group, known), []
            if is_ruled(signatures, known) and not find_job(self._state, standing.group):
                services = policy.routed_to(verdict.repository)
                standing.thresholds = yield from find_thresholds(signatures, known, policy, services)
        count = row.counted or row.merged_count or row.count
        if not standing.thresholds:
            return replace(row, excluded=count) if verdict.reason is Reason.EXCLUDED else row
        nearest = standing.thresholds[0]
        excluded = max(count - nearest.total.count, 0) if verdict.state == "new" else 0
        return replace(row, threshold=nearest.needed, excluded=excluded)

    async def occurrences(self, name: str, wanted: OccurrenceFilter) -> OccurrenceList:
        """Raises `UnknownNameError` and `BadFilterError`."""
        finder = self._search.occurrences
        keys = finder.read_keys(wanted.text)
        signatures = signatures_of(self._index.canonical(self._index.find(name)), self._known)
        found = await finder.list_of(signatures, wanted)
        if rest := keys.words[0] if keys.is_guess and not found.matching else keys.rest:
            raise BadFilterError(
                f"occurrences cannot be found by {rest[:40]!r}: use an id, a number of three digits or more, "
                "user:ID or TAG:VALUE"
            )
        return found

    async def show(self, name: str, listed: OccurrenceFilter = NEARBY) -> Detail:
        """An error, perhaps by the name of one occurrence. Raises `UnknownNameError`."""
        finder = self._search.occurrences
        opened = await finder.open(id) if (id := read_name(name)) else None
        group = self._index.canonical(
            named := self._index.find(opened.row.signature if opened else name)
        )
        verdicts = await run_in_slices(self._index.judge(group))
        signatures, repository = signatures_of(group, self._known), verdicts[0].repository
        related = await run_in_slices(related_to(group, repository, self._known))
        first = self._known.ledger.all_signatures_of(named) if pattern_of(self._state, group) else ()
        sampled = dict.fromkeys([*first, *signatures])  # a member of a pattern shows its own sample
        parts, groups = await run_in_slices(self._parts_of(signatures)), joined(self._state, group)
        records = [opened.record] if opened else await self._choose_samples(group, list(sampled), parts)
        # redaction keeps the first items of a list, but the last log lines matter most
        records = [replace(each, logs=each.logs[-limits.CONTEXT_ITEMS :]) for each in records]
        plain = map(msgspec.to_builtins, records)  # redacting a crafted one takes up to a second
        hours, days = series_of(parts, self._clock.now(), self._known.ledger.horizon)
        outage = await run_in_slices(known_total(group, self._known)) if is_outage(group) else None
        return Detail(
            group=group,
            repository=repository,
            errors=await run_in_slices(self._detail_rows(signatures, group, verdicts)),
            joined=sorted(joined(self._state, group) - {group}),
            related=[other.group for other in related],
            mute=self._state.value(kinds.MUTE.name, group),
            records=[await trio.to_thread.run_sync(redact_value, each) for each in plain],
            title=outage.title if outage else "",
            hours=hours,
            days=days,
            shares=await run_in_slices(shares_of(parts, self._known)),
            events=events_of(parts, groups | {self._index.whole_of(group)}, self._state),
            decisions=decisions_of(self._state, groups),
            rules=list(map(describe_rule, await run_in_slices(find_rules(group, self._known)))),
            titles={other.group: other.title for other in related},
            pattern=await run_in_slices(self.patterns.describe_group(group, records)),
            erased=self._find_erasure(signatures),
            may_fix=repository.lower() in map(str.lower, self._settings.config.pulls.repositories),
            occurrences=await finder.list_of(signatures, listed),
            opened=opened.row if opened else None,
            personal=opened.personal if opened else {},
        )

    async def _choose_samples(
        self, group: str, signatures: list[str], parts: list[Part]
    ) -> list[ErrorRecord]:
        """Those of the newest release come first, so that a regression shows its own stack trace."""
        records = await self._read_samples(signatures) or await self._fetch_samples(group)
        if not (release := find_newest_release(parts)):
            return records
        records.sort(key=lambda each: counted_name(each.release) != release)
        if records and counted_name(records[0].release) == release:
            return records
        # Its sample is elsewhere.
        newer = await self._search.occurrences.find_record(signatures, release)
        return [newer, *records][:RECORDS] if newer else records

    def _find_erasure(self, signatures: Iterable[str]) -> str:
        """The latest cut-off that came after an occurrence of these errors."""
        ledger, latest = self._known.ledger, 0
        for signature in signatures:
            if self._eraser and (error := ledger.summaries.get(signature)):
                for service in ledger.all_services([signature]):
                    cutoff = self._eraser.erasures.find(service, signature, error.group)
                    latest = max(latest, cutoff if milliseconds(error.first) <= cutoff else 0)
        return rfc3339(latest / 1000) if latest else ""

    async def _read_samples(self, signatures: Iterable[str]) -> list[ErrorRecord]:
        """The newest samples on this node."""
        records: list[ErrorRecord] = []
        for signature in signatures:
            own: list[ErrorRecord] = []
            for _, row in await self._store.read(partial(newest_samples, signature=signature)):
                with contextlib.suppress(BadRecord):  # an earlier version wrote it
                    own.append(decode(row))
            for _, of_user in groupby(own, _user_of):  # the database knows only their days
                records += sorted(of_user, key=lambda each: -each.seconds(0))
            if len(records) >= RECORDS:
                return records[:RECORDS]
        return records

    async def _fetch_samples(self, _group: str, /) -> list[ErrorRecord]:
        """Samples from other nodes."""
        return []

    async def decisions(self, history: bool = False) -> list[DecisionRow]:
        """What people have decided on any machine, as far as it is in force.

        `history`: also the latest other commands, closings and reopenings, and all in the order of their times.
        """
        found = decisions_of(self._state)
        if history:
            found += await run_in_slices(list_deeds(self._state, found))
            found.sort(key=lambda each: each.at)
        rows: list[DecisionRow] = []
        for row in found:
            group = row.subject.partition(" ")[0]
            about = patterns_of(self._state).get(group) or await run_in_slices(
                known_total(group, self._known)
            )
            rows.append(replace(row, title=about.title) if about else row)
        return rows

    async def stats(self, brief: bool = False) -> Stats:
        severities = self._known.ledger.severities()
        top = await self.errors(ErrorFilter(limit=TOP))
        stats = Stats(
            signatures=self._known.ledger.count_signatures(),
            occurrences=sum(severities),
            by_severity=dict(zip(limits.SEVERITIES, severities, strict=True)),
            by_service=await run_in_slices(self._count_services()),
            top=[msgspec.json.decode(row, type=ErrorRow) for row in top],
            actions=await self._store.read(count_actions),
            listed=await run_in_slices(count_listed(self._index)),
        )
        return stats if brief else await run_in_slices(self._complete(stats))

    def _complete(self, stats: Stats) -> Slowly[Stats]:
        """`stats` with the fields that take a look at every error."""
        ledger, notable = self._known.ledger, self._index.notable()
        states: dict[str, str] = {}  # by canonical group
        by_state, total = Counter[str](), 0
        for signature in ledger.signatures():
            yield
            if signature not in ledger:  # it has left the lookback meanwhile
                continue
            total += sum(sum(times.values()) for _, times in ledger.summaries[signature].all_counts())
            group = self._index.canonical(ledger.group_of(signature))
            if group not in states:
                verdicts = (
                    (yield from self._index.judge(group)) if group in notable else [self._index.usual]
                )
                states[group] = verdicts[0].state
            by_state[states[group]] += 1
        return replace(stats, roots=len(states), total=total, by_state=dict(by_state))

    def _count_services(self) -> Slowly[dict[str, int]]:
        """Occurrences by service, the most frequent first."""
        ledger, services = self._known.ledger, Counter[str]()
        for summary in list(ledger.summaries.values()):
            yield
            for kind, count in summary.recent.items():
                services[kind.service] += count
        return {name: count for name, count in services.most_common() if name}


class ErrorQueries(ErrorList, Reader):
    """A full node also asks other nodes for samples."""

    def __init__(self, services: Services) -> None:
        Reader.__init__(self, services)
        ErrorList.__init__(self, services, self._errors)

    async def _fetch_samples(self, group: str, /) -> list[ErrorRecord]:
        total = await run_in_slices(known_total(group, self._known))
        sample = await self._issues.read_sample(total) if total else None
        return [sample] if sample else []


def _with_matches(row: ErrorRow, entry: Entry, matches: Matches) -> ErrorRow:
    signatures = entry.members or [entry.signature]
    if not matches.has_occurrence(entry):
        return replace(row, exact=False) if matches.is_partial(entry) and row.matched > 1 else row
    matching, kept = matches.findings.count(signatures)
    rows = [row_of(each) for each in matches.findings.headings if each.signature in signatures]
    return replace(row, exact=False, occurrences=rows, kept_matching=matching, kept=kept)


def _user_of(sample: ErrorRecord) -> int | None:
    match sample.context:
        case {"sender": {"uid": int(user)}}:
            return user
        case _:
            return None


def _encode_row(row: ErrorRow) -> msgspec.Raw:
    return msgspec.Raw(msgspec.json.encode(row))
