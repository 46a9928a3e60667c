"""Keeps the entries of the machines that run each scheduled job, and restores what a concurrent writer did not know."""

from collections.abc import Iterable

from aggregator.state import Decision, kinds
from aggregator.state.job_machines import JobMachine, MachineState, find_shard, join_machines
from node.context import Context
from node.store.state import StateStore


class JobMachines:
    """Memory has the join of all versions that this node saw. `write` stores what the shared state lacks."""

    def __init__(self, context: Context, state: StateStore) -> None:
        self._clock, self._peer, self._state = context.clock, context.peer, state
        # The keys are the job's group, and then the shard.
        self._shards: dict[str, dict[str, list[JobMachine]]] = {}
        self._outdated: set[tuple[str, str]] = set()
        self._learn(state.shared.decisions(kinds.JOB_MACHINES.name))
        state.on_commit(lambda _facts, decisions: self._learn(decisions))

    def of_job(self, group: str, after: int) -> list[JobMachine]:
        """The machines of a job whose last run ended after this time."""
        shards = self._shards.get(group, {}).values()
        return [each for shard in shards for each in shard if each.run.ended > after]

    def note_alive(self, name: str) -> None:
        """Note that this machine's node is running. That is stored only for the jobs whose run it has missed."""
        now, shard = self._clock.now(), find_shard(name)
        for group, shards in self._shards.items():
            machine = next((each for each in shards.get(shard, ()) if each.name == name), None)
            if (
                machine
                and machine.is_regular
                and machine.state is MachineState.RAN
                and now > machine.deadline
            ):
                self.put(group, machine._replace(state=MachineState.ALIVE))

    def put(self, group: str, machine: JobMachine) -> None:
        self._join(group, find_shard(machine.name), [machine])

    async def write(self) -> None:
        """Raises `StoreError`. If the entry of another node outranks ours meanwhile, the next call writes again."""
        shared = self._state.shared
        changes = [
            kinds.JOB_MACHINES.change(group, shard, value=self._shards[group][shard])
            for group, shard in self._outdated
        ]
        if changes:
            await self._state.merge([], [shared.decide(*each, self._peer) for each in changes])

    def _learn(self, decisions: Iterable[Decision]) -> None:
        for each in decisions:
            if each.kind == kinds.JOB_MACHINES.name and len(each.names) == 2:
                group, shard = each.names
                self._join(group, shard, [])

    def _join(self, group: str, shard: str, news: Iterable[JobMachine]) -> None:
        stored = self._state.shared.read(kinds.JOB_MACHINES, group, shard) or []
        shards = self._shards.setdefault(group, {})
        shards[shard] = join_machines([*shards.get(shard, ()), *stored, *news])
        if shards[shard] == stored:
            self._outdated.discard((group, shard))
        else:
            self._outdated.add((group, shard))
