"""Makes the digest from this node's knowledge of the fleet. `aggregator/notify/digest.py` counts its errors."""

import heapq
from collections import Counter
from collections.abc import Container, Mapping, Sequence
from typing import NamedTuple, get_args

from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.base.text import rfc3339
from aggregator.base.times import BadTimeError, seconds_since
from aggregator.counts.catalog import Entry, chunks
from aggregator.counts.facets import Facet
from aggregator.counts.tally import OTHER
from aggregator.counts.writer import CRITICAL
from aggregator.issues.life.endings import last_seen
from aggregator.issues.triage.lookups import find_log
from aggregator.knowledge.deploys.deployments import Deployments, RunState
from aggregator.knowledge.first_seen import find_first_seen
from aggregator.knowledge.totals import has_only_extension_errors, known_outline, signatures_of
from aggregator.notify.digest import (
    FREQUENT,
    Activity,
    Period,
    count_environments,
    measure_activity,
    share_lines,
)
from aggregator.notify.events import harmless, page_address
from aggregator.notify.titles import redact_title
from aggregator.schedules.entries import find_job
from aggregator.schedules.misses import total_of_miss
from aggregator.state import kinds
from aggregator.state.lookups import rules_of, runs_of
from aggregator.state.outages import all_outages, has_lasted_until, is_outage
from node.api.errors.index import ErrorIndex
from node.api.errors.progress import ENDING
from node.api.errors.queries import ErrorQueries
from node.api.fleet.own_status import list_running_programs
from node.api.jobs import list_jobs
from node.api.refusals import BadRequestError
from node.api.releases.readiness import why_not_ready
from node.api.schemas.digest import Digest, DigestError, Reminder, Section
from node.api.words.answers import job_label
from node.api.words.digest import count_free_lines
from node.clock import run_in_slices

SECTIONS: tuple[Section, ...] = get_args(Section)
ONGOING = 3  # Errors without news get at most this many lines.


class DigestQueries(ErrorQueries):
    async def _make_digest(
        self, since: str, fixes: Sequence[Reminder], workflows: Sequence[Reminder]
    ) -> Digest:
        """Raises `BadRequestError`."""
        now, window = self._clock.now(), self._issues.window
        try:
            start = now - seconds_since(since.strip() or "7d", now)
        except BadTimeError as error:
            raise BadRequestError(f"since: {error}") from None
        await self._catch_up()
        period = Period.since(start, now, self._known.ledger.horizon, window)
        review = _Review(self._errors, period, self._settings.config.web.url)
        await run_in_slices(review.sort_errors(await self._search.list_entries()))
        jobs = await run_in_slices(self._list_late_jobs())
        digest = Digest(
            since=rfc3339(period.start),
            errors=review.errors,
            occurrences=review.occurrences,
            totals={name: review.totals[name] for name in (*SECTIONS, "held", "resolved")},
            worst=[],
            fixes=await run_in_slices(review.select_reminders(fixes)),
            workflows=await run_in_slices(review.select_reminders(workflows)),
            jobs=await run_in_slices(review.select_reminders(jobs)),
            running=await self._list_running_services(),
            warning=why_not_ready(self._services),
        )
        late = {group for each in digest.jobs for group in each.errors}
        worst = await run_in_slices(review.describe_worst(count_free_lines(digest), late))
        return replace(digest, worst=worst)

    def _list_late_jobs(self) -> Slowly[list[Reminder]]:
        """A job can be late before its error is counted, so this applies the rules to the job itself."""
        late: list[Reminder] = []
        for row in (yield from list_jobs(self._services)).jobs:
            if row.state != "late" or row.muted or not (job := find_job(self._state, row.group)):
                continue
            miss = total_of_miss(job)
            facet = Facet(row.service, row.environment, miss.severity, miss.title)
            if not rules_of(self._state).omits(facet):
                late.append(Reminder(harmless(job_label(row)), errors=[row.group]))
        return late

    async def _list_running_services(self) -> list[str]:
        """The fleet shares only programs with a release, so this adds all programs of this machine."""
        now = self._clock.now()
        names = {each.service for each in await list_running_programs(self._services)}
        for service, runs in runs_of(self._state).items():
            states = {each.read_state(now) for each in Deployments(runs, "", now).everywhere}
            if states - {RunState.STOPPED}:
                names.add(service)
        return [harmless(each) for each in sorted(names - {""})]


class _Candidate(NamedTuple):
    section: Section
    group: str
    signatures: Sequence[str]
    is_critical: bool
    activity: Activity
    usual: int | None = None


class _Review:
    """One look at the errors of a period. Merged errors count as one error, and so do the errors of an outage."""

    def __init__(self, index: ErrorIndex, period: Period, site: str) -> None:
        self.errors, self.occurrences, self.totals = 0, 0, Counter[str]()
        self._index, self._known, self._period, self._site = index, index.known, period, site
        self._candidates: dict[Section, list[_Candidate]] = {each: [] for each in SECTIONS}
        # The catalog already has the first time of each error that shares its row with no other error.
        self._firsts: dict[str, float] = {}
        rules = rules_of(index.known.shared)
        may_omit = any(each.no_issue or each.no_chat for each in rules.all)
        self._omits = rules.omits if may_omit else None
        # These are the environments of the fleet. `sort_errors` adds the environments that have only errors.
        self._environments = {
            each.environment for runs in runs_of(index.known.shared).values() for each in runs
        }

    def sort_errors(self, entries: Sequence[Entry]) -> Slowly[None]:
        rows, members = (yield from self._find_rows()), dict[str, list[str]]()
        for chunk in chunks(list(self._known.ledger.summaries.items())):
            yield
            for signature, summary in chunk:
                members.setdefault(rows.get(summary.group, summary.group), []).append(signature)
                self._environments.update(summary.environments or ())
        for chunk in chunks(entries):
            yield
            self._firsts.update(
                (each.group, each.first)
                for each in chunk
                if each.group not in rows and members.get(each.group) == [each.signature] == [each.group]
            )
        # Without one of these decisions, an error is neither resolved nor back.
        decisions = map(self._known.shared.decisions, (*ENDING, kinds.ISSUE_LOG.name))
        ended = {rows.get(each.names[0], each.names[0]) for some in decisions for each in some}
        for group, signatures in members.items():
            yield
            if last_seen(signatures, self._known) < self._period.start:
                continue
            activity = yield from self._measure(signatures)
            if not activity.occurrences or has_only_extension_errors(signatures, self._known):
                continue
            if (yield from self._is_muted(group)):
                continue
            self.errors += 1
            self.occurrences += activity.occurrences
            progress = (yield from self._find_progress(group, activity)) if group in ended else ""
            if self._known.ledger.faults and (yield from self._index.find_hold(group)):
                self.totals["held"] += 1
            else:
                self._sort(group, signatures, activity, progress)

    def _find_rows(self) -> Slowly[dict[str, str]]:
        """The name of its row, for each group that shares one.

        The errors of an outage that ended before the period get their own rows. So one refused connection today does
        not appear as the outage of two weeks ago.
        """
        shared, past = self._known.shared, set[str]()
        rows = yield from self._index.find_shared_rows()
        for outage in list(all_outages(shared)):
            yield
            if has_lasted_until(shared, outage, self._period.start):
                continue
            # A muted outage keeps its errors, so that the digest omits them.
            if not (yield from self._is_muted(outage)):
                past.add(outage)
        return {
            group: self._index.canonical(group) if row in past else row for group, row in rows.items()
        }

    def _is_worse(self, signatures: Sequence[str], activity: Activity, first: float) -> bool:
        """Late occurrences belong to the usual rate. They are read from the disk, and so only if they matter."""
        if not activity.is_worse_than(activity.estimate_usual(self._period, first)):
            return False
        by_window = self._known.ledger.count_late(signatures).items()
        late = sum(count for window, count in by_window if window >= self._period.start)
        timely = activity._replace(
            occurrences=activity.occurrences - late, compared=activity.compared + late
        )
        return timely.is_worse_than(timely.estimate_usual(self._period, first))

    def _sort(self, group: str, signatures: Sequence[str], activity: Activity, progress: str) -> None:
        summaries = list(filter(None, map(self._known.history.summary, signatures)))
        first = min((each.first for each in summaries), default=0.0)
        # The monthly counts or an issue may know an earlier time.
        if first >= self._period.start:
            if group in self._firsts:
                first = self._firsts[group]
            elif earliest := find_first_seen(group, self._known):
                first = earliest.at
        usual = activity.estimate_usual(self._period, first)
        if is_outage(group):
            section = "outage"
        elif not self._known.ledger.faults.isdisjoint(signatures):
            section = "machine"
        elif progress == "resolved":
            self.totals[progress] += 1
            return
        elif progress == "back":
            section = "back"
        elif first >= self._period.start:
            section = "new"
        elif self._is_worse(signatures, activity, first):
            section = "worse"
        elif activity.occurrences >= FREQUENT:
            section = "ongoing"
        else:
            return
        self.totals[section] += 1
        is_critical = any(
            kind.severity == CRITICAL for each in summaries for kind, _ in each.all_counts()
        )
        self._candidates[section].append(
            _Candidate(section, group, signatures, is_critical, activity, usual)
        )

    def _measure(self, signatures: Sequence[str]) -> Slowly[Activity]:
        return measure_activity(signatures, self._known, self._period, self._omits)

    def _is_muted(self, group: str) -> Slowly[bool]:
        """The decision of a mute stays after its time or condition has ended it, so this asks for the verdict."""
        if not self._known.shared.read(kinds.MUTE, group):
            return False
        return (yield from self._index.judge(group))[0].state == "muted"

    def _find_progress(self, group: str, activity: Activity) -> Slowly[str]:
        """`resolved`, `back` if the error has returned within the period, or else nothing."""
        overall = yield from self._index.find_progress(group)
        if overall.is_resolved:
            return "resolved"
        for repository, progress in overall.by_repository.items():
            if progress.state != "returned":
                continue
            # Old releases may have failed since the closing. Then only the issue's log dates the return.
            deeds = find_log(self._known.shared, group, repository).deeds
            returns = [each.at / 1000 for each in deeds if each.action in ("return", "reopen")]
            if activity.previous <= progress.closed_at or max(returns, default=0) >= self._period.start:
                return "back"
        return ""

    def select_reminders(self, reminders: Sequence[Reminder]) -> Slowly[list[Reminder]]:
        """The reminders without those whose errors are all muted, or omitted by a rule."""
        selected: list[Reminder] = []
        for each in reminders:
            is_wanted = not each.errors
            for group in map(self._index.canonical, each.errors):
                signatures = signatures_of(group, self._known)
                activity = yield from self._measure(signatures)
                is_omitted = signatures and not activity.occurrences and not activity.previous
                is_wanted |= not is_omitted and not (yield from self._is_muted(group))
            if is_wanted:
                selected.append(each)
        return selected

    def describe_worst(self, room: int, late_jobs: Container[str]) -> Slowly[list[DigestError]]:
        """`late_jobs` are the errors that the line about late jobs already names."""
        lists: list[list[_Candidate]] = []
        for section, candidates in self._candidates.items():
            yield
            others = (each for each in candidates if each.group not in late_jobs)
            lists.append(heapq.nsmallest(ONGOING if section == "ongoing" else room, others, key=_rank))
        described: list[DigestError] = []
        for each in share_lines(lists, room):
            described.append((yield from self._describe(each)))
        return described

    def _describe(self, candidate: _Candidate) -> Slowly[DigestError]:
        group, services = candidate.group, candidate.activity.services
        total = yield from known_outline(group, self._known)
        repositories = sorted(set(map(self._index.policy.repository_of, services)) - {""})
        issue = next(iter(self._index.issues_of(group, repositories)), None)
        environments = Counter[str]()
        if len(self._environments - {"", OTHER}) > 1:
            environments = yield from count_environments(
                candidate.signatures, self._known, self._period, self._omits
            )
        return DigestError(
            section=candidate.section,
            name=group,
            title=redact_title(total.title, total) if total else "",
            services=_list_names(services),
            environments=_list_names(environments),
            count=candidate.activity.occurrences,
            at_least=bool(total and total.at_least),
            usual=candidate.usual,
            issue=issue.number if issue else 0,
            url=issue.url if issue else page_address(group, self._site),
            original=issue.original if issue else 0,
            original_url=issue.original_url if issue else "",
        )


def _rank(candidate: _Candidate) -> tuple[bool, int, str]:
    return not candidate.is_critical, -candidate.activity.occurrences, candidate.group


def _list_names(counts: Mapping[str, int]) -> list[str]:
    return [harmless(name) for name, _ in Counter(counts).most_common() if name]
