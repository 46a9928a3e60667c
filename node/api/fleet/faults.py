"""The answers about broken machines: the faults in the fleet, and the faults of this machine."""

from collections.abc import Iterable

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly
from aggregator.base.text import rfc3339
from aggregator.issues.faults.holds import may_be_held
from aggregator.issues.faults.machines import find_hold_candidates, identify_fault
from aggregator.issues.life.endings import last_seen
from aggregator.knowledge.totals import signatures_of
from aggregator.machines.faults import sign_fault
from aggregator.state import kinds
from node.api.errors.index import OwnErrors
from node.api.schemas.faults import FaultRow, MachineHealth, OwnFault
from node.api.services import CommonServices


def list_faults(errors: OwnErrors) -> Slowly[list[FaultRow]]:
    """Return the faults that have an open issue, or that are recent and unresolved. The latest comes first."""
    ledger, rows = errors.known.ledger, list[FaultRow]()
    for signature in list(ledger.faults):
        progress = yield from errors.find_progress(errors.whole_of(errors.canonical(signature)))
        if not progress.is_resolved:
            rows += [
                row for row in describe_faults([signature], errors) if row.issue or signature in ledger
            ]
    return sorted(rows, key=lambda row: (row.last_seen, row.machine), reverse=True)


def count_held(errors: OwnErrors) -> Slowly[int]:
    """Count the held errors within the lookback."""
    known, count = errors.known, 0
    if not known.ledger.faults:
        return 0
    for group in (yield from find_hold_candidates(list(known.ledger.faults), known)):
        yield
        signatures = signatures_of(group, known)
        if any(each in known.ledger for each in signatures) and may_be_held(signatures, known):
            count += (yield from errors.judge(group))[0].reason is Reason.HELD
    return count


def describe_faults(signatures: Iterable[str], errors: OwnErrors) -> list[FaultRow]:
    known, rows = errors.known, list[FaultRow]()
    for fault in filter(None, (identify_fault(each, known) for each in sorted(signatures))):
        group = errors.canonical(fault.signature)
        repositories = set(
            map(errors.policy.repository_of, known.ledger.all_services([fault.signature]))
        )
        issue = next(iter(errors.issues_of(group, sorted(repositories))), None)
        row = FaultRow(
            error=fault.signature,
            machine=fault.machine,
            kind=fault.kind.value,
            last_seen=rfc3339(last_seen([fault.signature], known)),
            issue=issue.number if issue else 0,
            url=issue.url if issue else "",
            muted=bool(known.shared.read(kinds.MUTE, group)),
        )
        rows.append(row)
    return rows


class OwnMachine:
    """A full node and a light node give the same answers, and ask no other node."""

    def __init__(self, services: CommonServices) -> None:
        self._services = services

    async def check(self, callers_disk: int = 0) -> MachineHealth:
        """`callers_disk` is the usage of the fullest disk that the caller sees, in percent."""
        watch, sentry = self._services.ingest.batcher.faults, self._services.sentry
        if sentry:  # An SDK gets its answer before its event is counted.
            await sentry.backlog.catch_up()
        faults = [
            OwnFault(
                error=sign_fault(watch.machine, each.kind),
                kind=each.kind.value,
                since=rfc3339(each.since),
                evidence=each.evidence,
            )
            for each in await watch.list_faults(callers_disk)
        ]
        return MachineHealth(machine=watch.machine, faults=faults)

    async def clear(self, callers_disk: int = 0) -> MachineHealth:
        """Raises `StoreError`."""
        before = await self.check(callers_disk)
        await self._services.ingest.batcher.faults.clear()
        after = await self.check(callers_disk)
        cleared = [each for each in before.faults if each not in after.faults]
        return MachineHealth(machine=after.machine, faults=after.faults, cleared=cleared)
