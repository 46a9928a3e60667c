"""Answers of the control socket that only read."""

import contextlib
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from shlex import quote
from typing import TYPE_CHECKING

import msgspec
import trio
from msgspec.structs import replace

from aggregator import __version__, limits
from aggregator.counts.affected import estimate
from aggregator.counts.history import DAY
from aggregator.counts.tally import Total, counted_name
from aggregator.counts.writer import OVERFLOW_NAME
from aggregator.issues import render
from aggregator.issues.due import (
    Verdict,
    all_totals,
    bundle,
    known_total,
    related_to,
    signatures_of,
    threshold_for,
)
from aggregator.issues.schedule import Waiting, canonical_names, in_turns, waiting
from aggregator.pulls.restraint import records
from aggregator.reason import Reason
from aggregator.records.record import BadRecord, ErrorRecord, decode
from aggregator.redact import redact_command, redact_value
from aggregator.state import FactKey, is_stopped, joined, machine_name
from aggregator.steps import Slowly
from aggregator.text import plural, rfc3339
from node.api.error_index import ErrorIndex, UnknownNameError
from node.api.fleet import MemberList
from node.api.schemas import (
    Action,
    BundleRow,
    Delivery,
    Detail,
    ErrorFilter,
    ErrorRow,
    Filing,
    Finding,
    IssueRow,
    Leading,
    Notified,
    PeerRow,
    Planned,
    PullRow,
    Runner,
    Stats,
    Status,
    Summary,
    TokenStatus,
)
from node.api.services import Services
from node.clock import run_in_slices
from node.identity import COPIED, remedy_for_copy
from node.store.store import count_actions, newest_samples, read_audit_log

TOP = 10  # errors that the statistics list
RECORDS = 5  # samples in one answer
ACTIONS = {"due": "create", "waiting": "create", "filed": "update"}  # on GitHub, by state

if TYPE_CHECKING:
    from node.ingest.batcher import Loss
    from node.jobs.issues import BundleResult

HOUR = 3_600  # seconds
RARE = [Verdict("new", Reason.BELOW_THRESHOLD)]
Due = tuple[FactKey, Verdict, Total | None]


def find_losses(losses: Mapping[tuple[str, str], "Loss"], now: float) -> list[Finding]:
    """The programs that lost errors within the last 24 hours, and what to do about it."""
    dropped = Counter[str]()
    refused = Counter[str]()
    answers: dict[str, str] = {}
    for (service, reason), loss in sorted(losses.items(), key=lambda item: item[1].last):
        if now - loss.last <= DAY:
            (dropped if reason == "dropped" else refused)[service] += loss.count
            answers[service] = loss.answer or answers.get(service, "")
    found: list[Finding] = []
    for service, count in sorted(dropped.items()):
        text = f"dropped {plural(count, 'error')}, because too many were waiting or the node was down"
        only = f" --service {quote(service)}" if service else ""
        remedy = f"run `aggregator errors{only}` and fix the most frequent error"
        found.append(Finding("program", service, "problem", text, remedy))
    for service, count in sorted(refused.items()):
        text = f"lost {plural(count, 'error')}, which this node refused: {answers[service]}"
        remedy = "correct what the program sends (docs/ingest.md), or update its library"
        if answers[service].startswith("key "):
            remedy = "set that DSN in the program's Sentry SDK"
        found.append(Finding("program", service, "problem", text, remedy))
    return found


class NoFleetError(ValueError):
    """The request is about a fleet, but this node is alone."""

    def __init__(self) -> None:
        super().__init__(
            "this machine is not in a fleet. To start one: `aggregator init`, then `aggregator invite`. "
            "To join one: `aggregator join`"
        )


class Queries:
    def __init__(self, services: Services) -> None:
        self._services = services
        self._known, self._state = services.known, services.known.shared
        self._clock, self._settings = services.context.clock, services.context.settings
        self._store, self._cluster = services.context.store, services.cluster
        self._issues, self._github = services.issues, services.issues.github
        self._errors = ErrorIndex(services)
        self._started = self._clock.now()

    async def status(self) -> Status:
        config, cluster, token_source = self._settings.config, self._cluster, self._github.token_source
        node, counters = self._services.context.peer, self._services.ingest.statistics()
        refused = {
            name.removeprefix("refused_"): count
            for name, count in counters.items()
            if name.startswith("refused_")
        }
        neighbours = cluster.neighbours() if cluster else []
        leaders = {each.repository: each.leader for each in await self.leader() if each.leader}
        due = await run_in_slices(self._errors.due())
        remedy, sentry = remedy_for_copy(self._store.path.parent), self._services.sentry
        return Status(
            node=node,
            machines={peer: self._machine(peer) for peer in (node, *neighbours, *leaders.values())},
            version=__version__,
            started=rfc3339(self._started),
            errors=self._known.ledger.count_signatures(),
            peers=neighbours,
            settled=cluster.election.is_synced() if cluster else True,
            leader=leaders,
            received=counters["records"] - counters["not_stored"] + sum(refused.values()),
            acknowledged=counters["acknowledged"],
            refused=refused,
            dropped=counters["dropped"],
            losses=find_losses(self._services.ingest.losses, self._clock.now()),
            told_to_wait={
                name: counters[name]
                for name, at in self._services.ingest.ended_at.items()
                if self._clock.now() - at < HOUR
            },
            storage=str(self._store.trouble or ""),
            warnings=[
                *([Reason.STOPPED.value] if is_stopped(self._state) else []),
                *([f"{COPIED}. {remedy}"] if remedy else []),
                *([sentry.trouble] if sentry and sentry.trouble else []),
                *([cluster.network.trouble] if cluster and cluster.network.trouble else []),
                *self._warn_of_overflow(),
            ],
            gossip=cluster.statistics() if cluster else {},
            filing=Filing(
                enabled=config.filing.is_on,
                paused=config.filing.paused,
                pending=len(due),
                waiting=dict(Counter(verdict.reason.name for _, verdict in due)),
                candidates=self._github.candidates(),
                trouble=self._github.trouble(),
            ),
            bundle=summary_of(self._issues.last) if self._issues.last else None,
            enabled=config.filing.is_on,
            configured=bool(token_source and self._settings.repositories),
            repository=config.github.repository,
            github_token=TokenStatus(bool(token_source), token_source),
            auto_create_issues=config.filing.issues,
            max_log_lines=config.client.max_log_lines,
            issue_labels=list(config.filing.labels),
            config_files=[str(each) for each in self._settings.loaded.places],
        )

    def _warn_of_overflow(self) -> list[str]:
        """A warning if errors found no room in the last hour, because nobody can see which ones they were."""
        since = self._clock.now() - HOUR
        tallies = self._known.ledger.tallies(OVERFLOW_NAME)
        peers = {page.origin.peer for page, _ in tallies if page.window >= since}
        if not peers:
            return []
        first, *others = sorted(map(self._machine, peers))
        where = f"{first} and {plural(len(others), 'other machine')}" if others else first
        return [
            f"{where} had too many different errors in the last hour. Some were counted together and get no "
            "issue. To fix it: run `aggregator errors` and repair the service with the most errors"
        ]

    def summary_line(self) -> str:
        """The state of the node for `systemctl status`."""
        if self._store.trouble:
            return f"not accepting errors: {self._store.trouble}"
        machines = len(self._cluster.neighbours()) + 1 if self._cluster else 1
        filing = "creating issues" if self._github.candidates() else "not creating issues"
        errors = self._known.ledger.count_signatures()
        return f"{plural(machines, 'machine')}; {plural(errors, 'error')}; {filing}"

    # Errors

    async def errors(self, wanted: ErrorFilter) -> list[msgspec.Raw]:
        """An `ErrorRow` as JSON for each error, the most severe first, then the most frequent, then the latest.

        100,000 rows as objects would take twice the memory.
        """
        return await run_in_slices(self._find_errors(wanted))

    def _find_errors(self, wanted: ErrorFilter) -> Slowly[list[msgspec.Raw]]:
        ledger = self._known.ledger
        service, environment = counted_name(wanted.service), counted_name(wanted.environment)
        notable = self._errors.notable()
        rows: list[msgspec.Raw] = []
        verdicts: dict[str, list[Verdict]] = {}
        for signature in ledger.by_importance():
            yield
            if signature not in ledger:  # it has left the lookback meanwhile
                continue
            if wanted.severity not in ("", limits.SEVERITIES[ledger.severity_of(signature)]):
                continue
            group = ledger.group_of(signature)
            if group not in notable:
                if wanted.state not in ("", "new"):
                    continue
                verdicts[group] = RARE
            if service and service not in ledger.services([signature]):
                continue
            if environment and environment not in ledger.environments(signature):
                continue
            group = self._errors.canonical(group)
            if group not in verdicts:
                verdicts[group] = yield from self._errors.judge(group)
            if wanted.state in ("", verdicts[group][0].state):
                for row in (yield from self._rows([signature], group, verdicts[group])):
                    rows.append(msgspec.Raw(msgspec.json.encode(row)))
                if len(rows) == wanted.limit:
                    break
        return rows

    def _rows(
        self, signatures: Iterable[str], group: str, verdicts: Sequence[Verdict]
    ) -> Slowly[list[ErrorRow]]:
        """The known ones of these signatures. All belong to the same canonical group."""
        issues = self._errors.issues_of(group, [each.repository for each in verdicts if each.repository])
        rows: list[ErrorRow] = []
        for signature in signatures:
            count = self._known.ledger.count(signature)
            totals = yield from all_totals([signature], self._known)
            if not totals:
                continue
            known = totals[0]
            row = ErrorRow(
                signature=signature,
                group=group,
                title=known.title,
                count=count,
                total=sum(each.count for each in totals),
                nodes=sorted(known.nodes),
                machines=sorted(self._machine(peer) for peer in known.nodes),
                services=dict(known.services),
                releases=dict(known.releases),
                environments=dict(known.environments),
                affected=estimate(known.affected),
                first_seen=rfc3339(min(each.first for each in totals)),
                last_seen=rfc3339(max(each.last for each in totals)),
                severity=limits.SEVERITIES[known.severity],
                threshold=threshold_for(known, self._errors.policy),
                state=verdicts[0].state,
                reason=verdicts[0].reason.name,
                issue=issues[0] if issues else None,
                further_issues=issues[1:],
            )
            rows.append(row)
        return rows

    async def show(self, name: str) -> Detail:
        """Raises `UnknownNameError`."""
        group = self._errors.canonical(self._errors.find(name))
        verdicts = await run_in_slices(self._errors.judge(group))
        total = await run_in_slices(known_total(group, self._known))
        signatures, repository = signatures_of(group, self._known), verdicts[0].repository
        related = await run_in_slices(related_to(group, repository, self._known))
        records = await self._read_samples(signatures)
        if not records and total:
            sample = await self._issues.read_sample(total)  # another node may have one
            records = [sample] if sample else []
        # redaction keeps the first items of a list, but the last log lines matter most
        records = [replace(each, logs=each.logs[-limits.CONTEXT_ITEMS :]) for each in records]
        plain = map(msgspec.to_builtins, records)  # redacting a crafted one takes up to a second
        return Detail(
            group=group,
            repository=repository,
            errors=await run_in_slices(self._rows(signatures, group, verdicts)),
            joined=sorted(joined(self._state, group) - {group}),
            related=[other.group for other in related],
            mute=self._state.value("mute", group),
            records=[await trio.to_thread.run_sync(redact_value, each) for each in plain],
        )

    async def stats(self) -> Stats:
        severities = self._known.ledger.severities()
        top = await self.errors(ErrorFilter(limit=TOP))
        return Stats(
            signatures=self._known.ledger.count_signatures(),
            occurrences=sum(severities),
            by_severity=dict(zip(limits.SEVERITIES, severities, strict=True)),
            by_service=await run_in_slices(self._count_services()),
            top=[msgspec.json.decode(row, type=ErrorRow) for row in top],
            actions=await self._store.read(count_actions),
        )

    def _count_services(self) -> Slowly[dict[str, int]]:
        """Occurrences by service, the most frequent first."""
        ledger, services = self._known.ledger, Counter[str]()
        for key in [page.key for page in ledger.pages() if page.key.window >= ledger.since]:
            yield
            for tally in ledger.tallies_of(key):
                services[tally.service] += tally.count
        return {name: count for name, count in services.most_common() if name}

    # Issues

    async def issues(self) -> list[IssueRow]:
        rows = await run_in_slices(self._find_issues())
        return sorted(rows, key=lambda row: (row.repository, row.number))

    def _find_issues(self) -> Slowly[list[IssueRow]]:
        rows: list[IssueRow] = []
        for key, fact in list(self._state.facts()):
            if not fact.number:
                continue
            yield
            group = self._errors.canonical(key.group)
            accepts = self._errors.policy.routed_to(key.repository)
            total = yield from known_total(group, self._known, accepts)
            total = total or (yield from known_total(group, self._known))
            row = IssueRow(
                repository=key.repository,
                number=fact.number,
                url=self._errors.issue_url(key.repository, fact.number),
                group=key.group,
                title=total.title if total else "",
                count=total.count if total else 0,
                last_seen=rfc3339(total.last) if total else "",
            )
            rows.append(row)
        return rows

    async def bundles(self) -> list[BundleRow]:
        """The errors that are due and have no issue, in the order of filing."""
        rows: list[BundleRow] = []
        for key, verdict, total in await run_in_slices(self._find_due()):
            row = BundleRow(
                group=key.group,
                repository=key.repository,
                title=total.title if total else "",
                severity=limits.SEVERITIES[total.severity if total else 0],
                count=total.count if total else 0,
                due_since=rfc3339(verdict.since or 0.0),
                state=verdict.state,
                reason=verdict.reason.name,
            )
            rows.append(row)
        return rows

    def _find_due(self) -> Slowly[list[Due]]:
        due: dict[tuple[str, str], Due] = {}
        by_repository: dict[str, list[Waiting]] = {}
        for key, verdict in (yield from self._errors.due()):
            yield
            accepts = self._errors.policy.routed_to(key.repository)
            total = yield from known_total(key.group, self._known, accepts)
            due[key.repository, key.group] = key, verdict, total
            by_repository.setdefault(key.repository, []).append(waiting(key.group, verdict, total))
        ordered: list[Due] = []
        for repository, some in sorted(by_repository.items()):
            ordered += [due[repository, each.group] for each in in_turns(some)]
        return ordered

    async def dry_run(self) -> Summary:
        """The issues that a run of filing would create now. Sends no request."""
        due = await run_in_slices(self._find_due())
        groups = await run_in_slices(canonical_names(self._state, self._known.ledger.groups()))
        now, most = self._clock.now(), self._settings.config.filing.issues_per_hour
        planned: list[Planned] = []
        by_repository = Counter[str]()
        for key, verdict, _ in due:
            has_room = verdict.state in ("due", "waiting") and by_repository[key.repository] < most
            if has_room and (plan := await self._plan(key.group, verdict)):
                planned.append(plan)
                by_repository[key.repository] += 1
        reached = {key.group for key, *_ in (*self._state.facts(), *due)}
        return Summary(
            at=rfc3339(now),
            dry_run=True,
            unique=len(groups),
            meeting_threshold=len(reached.intersection(groups)),
            planned=planned,
        )

    async def preview(self, name: str) -> Planned:
        """The issue about one error as it would be created now. Raises `UnknownNameError`."""
        group = self._errors.canonical(self._errors.find(name))
        verdicts = await run_in_slices(self._errors.judge(group))
        plan = await self._plan(group, verdicts[0])
        if plan is None:
            raise UnknownNameError(f"{name}: the node no longer has data for this error")
        return plan

    async def _plan(self, group: str, verdict: Verdict) -> Planned | None:
        """The text of an issue; None if no service of its repository is known any more."""
        now, settings, policy = self._clock.now(), self._issues.filing_settings, self._errors.policy
        since = verdict.since or now
        made = await run_in_slices(bundle(group, verdict.repository, since, self._known, policy))
        if made is None:
            return None
        sample = await self._issues.read_sample(made.total)
        return Planned(
            group=group,
            repository=made.repository,
            action=ACTIONS.get(verdict.state, ""),
            title=render.title(made, sample, settings),
            labels=list(render.labels(made, settings)),
            body=await trio.to_thread.run_sync(render.body, made, sample, settings, now),
            state=verdict.state,
            reason=verdict.reason.name,
        )

    async def _read_samples(self, signatures: Iterable[str]) -> list[ErrorRecord]:
        """The newest samples on this node."""
        records: list[ErrorRecord] = []
        for signature in signatures:
            for _, row in await self._store.read(partial(newest_samples, signature=signature)):
                with contextlib.suppress(BadRecord):  # an earlier version wrote it
                    records.append(decode(row))
                if len(records) == RECORDS:
                    return records
        return records

    # The fleet

    async def peers(self) -> list[PeerRow]:
        """All nodes of the fleet, this one first. Raises `NoFleetError`."""
        if self._cluster is None:
            raise NoFleetError
        return MemberList(self._cluster, self._clock).peers()

    async def pulls(self) -> list[PullRow]:
        """The pull requests of all repositories, the newest last."""
        rows: list[PullRow] = []
        for subject, record in records(self._state).items():
            group, _, repository = subject.partition(" ")
            total = await run_in_slices(known_total(self._errors.canonical(group), self._known))
            is_approved = record.why == self._state.value("approve", subject)
            row = PullRow(
                repository=repository,
                group=group,
                title=total.title if total else "",
                state=record.state,
                number=record.number,
                url=self._errors.issue_url(repository, record.number) if record.number else "",
                fixer=record.fixer,
                at=rfc3339(record.at),
                attempt=record.attempt,
                checks=record.checks,
                files=record.files,
                why="the fix is approved and queued" if is_approved else record.why,
            )
            rows.append(row)
        return sorted(rows, key=lambda row: row.at)

    async def actions(self) -> list[Action]:
        """The newest entries of the audit log, the newest last."""
        rows = await self._store.read(read_audit_log)
        return [
            Action(rfc3339(at), self._machine(node), action, subject, detail)
            for at, node, action, subject, detail in rows
        ]

    async def leader(self) -> list[Leading]:
        """The node that files, for each repository."""
        if self._cluster:
            return MemberList(self._cluster, self._clock).leading()
        leading: list[Leading] = []
        me = self._services.context.peer
        reasons = dict.fromkeys(self._github.candidates(), "") | self._github.trouble()
        for repository, reason in reasons.items():
            runner = Runner(
                peer=me, machine=self._machine(me), rank=None if reason else 0, reason=reason
            )
            leader = "" if reason else me
            leading.append(
                Leading(repository=repository, leader=leader, reason=reason, runners=[runner])
            )
        return leading

    # Notifications

    async def notifications(self) -> Notified:
        notifier = self._services.notifier
        targets, outcomes = notifier.targets, Counter[str]()
        for (_, outcome), count in notifier.sent.items():
            outcomes[outcome] += count
        shown = {
            "command": " ".join(redact_command(targets.command)),  # an argument may be a secret
            "webhook": targets.source if targets.webhook else "",
        }
        return Notified(
            targets={name: text for name, text in shown.items() if text},
            events=list(self._settings.config.notify.events),
            sent=outcomes["sent"],
            failed=outcomes["failed"],
            waiting=len(notifier.waiting),
            dropped=notifier.dropped,
            last=[Delivery(target, trouble) for target, trouble in sorted(notifier.last.items())],
            trouble=targets.trouble,
        )

    def _machine(self, peer: str) -> str:
        return machine_name(self._state, peer)


def summary_of(done: "BundleResult") -> Summary:
    states = Counter(each.state for each in done.outcomes)
    reasons = {each.reason.name for each in done.outcomes}
    filed_something = done.created or done.updated
    return Summary(
        at=rfc3339(done.at),
        unique=done.unique,
        meeting_threshold=done.meeting_threshold,
        created=done.created,
        updated=done.updated,
        waiting=states["waiting"] + states["due"],
        refused=states["refused"],
        existing_checked=done.existing_checked,
        calls=done.calls,
        reason=reasons.pop() if len(reasons) == 1 and not filed_something else "",
    )
