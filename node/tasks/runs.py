"""Shares which releases run, from the programs of this machine and the reports of light nodes."""

from collections.abc import Iterable, Sequence

import structlog
import trio

from aggregator.counts.sightings import Sightings
from aggregator.releases.local_runs import update_reports
from aggregator.releases.run_table import MOST_SERVICES, RunTable
from aggregator.state import Decision, kinds
from aggregator.state.runs import LOOK_SECONDS, ListPrograms, RunReport
from node.clock import wait_beat
from node.context import Context
from node.store import StoreError
from node.store.month_tables import merge_sightings
from node.store.state import StateStore

log = structlog.get_logger("releases")


class RunService:
    def __init__(self, context: Context, state: StateStore, list_programs: ListPrograms) -> None:
        self._context, self._state, self._list_programs = context, state, list_programs
        self._table = RunTable()
        self._own: list[RunReport] = []
        self._arrived: dict[str, Decision] = {}  # Their first starts are not yet stored as sightings.
        self._has_warned = False
        self._lock = trio.Lock()
        self._learn(state.shared.decisions(kinds.RUNS.name))
        state.on_commit(lambda _facts, decisions: self._learn(decisions))

    async def run(self) -> None:
        while True:
            await self.catch_up()
            await wait_beat(LOOK_SECONDS)

    def record(self, reports: Sequence[RunReport], peer: str) -> bool:
        """Returns whether this machine is a witness. The next `catch_up` writes the changes."""
        is_witness = self._table.record(reports, peer, int(self._context.clock.now()))
        if self._table.refused and not self._has_warned:
            self._has_warned = True
            log.warning(
                "cannot record the releases of further services; use fewer names for services and environments",
                limit=MOST_SERVICES,
            )
        return is_witness

    async def catch_up(self) -> None:
        """Look at this machine's programs, and write all changes. Raises nothing."""
        async with self._lock:
            self._own = update_reports(self._own, await self._list_programs())
            self._table.expire(int(self._context.clock.now()))
            self.record(self._own, self._context.peer)
            try:
                await self._write_decisions()
                await self._store_first_starts()
            except StoreError as error:  # The store reports its own trouble, and the next call retries.
                log.debug("could not record which releases run", reason=str(error))

    async def _write_decisions(self) -> None:
        decisions = [
            self._state.shared.decide(*kinds.RUNS.change(subject, value=runs), self._context.peer)
            for subject, runs in self._table.list_unwritten().items()
        ]
        if decisions:
            await self._state.merge([], decisions)

    async def _store_first_starts(self) -> None:
        """Sightings give a commit its place in the order, and outlast its place among the recent releases."""
        arrived, starts = dict(self._arrived), Sightings()
        for runs in (kinds.RUNS.parse(each.value) for each in arrived.values()):
            for release in runs.releases:
                starts.note(runs.service, release.name, release.first_start, release.first_start)
        if arrived:
            await self._context.store.commit([merge_sightings(starts.to_list())])
        self._arrived = {name: each for name, each in self._arrived.items() if each != arrived.get(name)}

    def _learn(self, decisions: Iterable[Decision]) -> None:
        for decision in (each for each in decisions if each.kind == kinds.RUNS.name):
            if runs := self._state.shared.read(kinds.RUNS, decision.subject):
                self._table.on_stored(decision.subject, runs)
                self._arrived[decision.subject] = decision
