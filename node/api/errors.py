"""Queries about errors: the list, one error, and totals."""

import contextlib
from collections import Counter
from collections.abc import Iterable, Sequence
from functools import partial

import msgspec
import trio
from msgspec.structs import replace

from aggregator import limits
from aggregator.counts.affected import estimate
from aggregator.counts.tally import counted_name
from aggregator.issues.due import (
    Verdict,
    all_totals,
    known_total,
    related_to,
    signatures_of,
    threshold_for,
)
from aggregator.reason import Reason
from aggregator.records.record import BadRecord, ErrorRecord, decode
from aggregator.redact import redact_value
from aggregator.state import joined
from aggregator.steps import Slowly
from aggregator.text import rfc3339
from node.api.reader import Reader
from node.api.schemas import (
    Detail,
    ErrorFilter,
    ErrorRow,
    Stats,
)
from node.clock import run_in_slices
from node.store.store import count_actions, newest_samples

TOP = 10  # errors that the statistics list
RECORDS = 5  # samples in one answer
RARE = [Verdict("new", Reason.BELOW_THRESHOLD)]


class ErrorQueries(Reader):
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
