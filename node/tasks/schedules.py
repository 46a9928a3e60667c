"""Keeps the entries of scheduled jobs: stores check-ins, and restores what a concurrent writer did not know."""

from collections.abc import Collection, Iterable, Mapping, Sequence

import structlog
import trio
from msgspec.structs import replace

from aggregator.schedules.entries import decide_job, new_job, read_job, with_check_in, without_watch
from aggregator.schedules.misses import group_of, group_of_missing
from aggregator.schedules.missing import update_error
from aggregator.schedules.plans import MOST_JOBS
from aggregator.schedules.streaks import add_run
from aggregator.state import Decision, kinds
from aggregator.state.check_ins import CheckIn
from aggregator.state.job_machines import JobMachine, MachineState
from aggregator.state.jobs import Miss, ScheduledJob, join_jobs
from node.context import Context
from node.store.state import StateStore
from node.tasks.job_machines import JobMachines

KINDS = (kinds.JOB.name, kinds.JOB_MISSING.name)

log = structlog.get_logger("jobs")


class ScheduleService:
    """A change is on disk when its method returns. Each raises `StoreError` otherwise."""

    def __init__(self, context: Context, state: StateStore) -> None:
        self.jobs: dict[str, ScheduledJob] = {}  # by group: the join of all versions that this node saw
        self.machines = JobMachines(context, state)
        self._context, self._state = context, state
        self._outdated: set[str] = set()  # groups whose entry lacks something of `jobs`
        self._has_warned = False
        self._lock = trio.Lock()
        for kind in KINDS:
            self._learn(state.shared.decisions(kind))
        state.on_commit(lambda _facts, decisions: self._learn(decisions))

    @property
    def room(self) -> int:
        """For further jobs."""
        watched = sum(job.is_watched for job in self.jobs.values() if not job.missing)
        return max(0, MOST_JOBS - watched)

    def has_schedule(self, check_in: CheckIn) -> bool:
        job = self.jobs.get(group_of(new_job(check_in)))
        return job is not None and job.plan.schedule == check_in.schedule

    async def record(self, check_ins: Sequence[CheckIn]) -> None:
        """Ignores new jobs that find no room."""
        async with self._lock:
            now, room, changed = int(self._context.clock.now()), self.room, dict[str, ScheduledJob]()
            for sent in check_ins:
                await trio.lowlevel.checkpoint()
                check_in = replace(sent, at=min(sent.at, now))
                group = group_of(blank := new_job(check_in))
                old = changed.get(group) or self.jobs.get(group, blank)
                new = with_check_in(old, check_in)
                if new.is_watched and not old.is_watched:
                    if not room:
                        self._warn_full(new)
                        continue
                    room, self._has_warned = room - 1, False
                if new != old:
                    changed[group] = new
                if machine := add_run(check_in, new, self.machines.of_job(group, new.removed)):
                    self.machines.put(group, machine)
            await self._write(changed)
            await self.machines.write()

    def machines_of(self, group: str) -> list[JobMachine]:
        """The machines that have run a job since it was last removed."""
        return self.machines.of_job(group, self.jobs[group].removed)

    async def drop_machines(self, group: str, names: Collection[str]) -> None:
        """The judge takes them out of the job's error at its next look."""
        for machine in self.machines_of(group):
            if machine.name in names:
                self.machines.put(group, machine._replace(state=MachineState.DROPPED))
        await self.repair()

    async def add_verdicts(self, group: str, verdicts: Iterable[JobMachine]) -> bool:
        """Store the new states of a job's machines. Returns whether the error about them has just begun."""
        async with self._lock:
            for machine in verdicts:
                self.machines.put(group, machine)
            await self.machines.write()
            job, now = self.jobs[group], int(self._context.clock.now())
            old = self.jobs.get(group_of_missing(job))
            new = update_error(job, self.machines_of(group), old, now)
            if new is None:
                return False
            await self._write({group_of(new): new})
            return old is None or not old.is_late

    async def remove(self, group: str) -> None:
        async with self._lock:
            await self._write({group: without_watch(self.jobs[group], self._context.clock.now())})

    async def add_miss(self, group: str, miss: Miss) -> None:
        async with self._lock:
            await self._write({group: replace(self.jobs[group], miss=miss)})

    async def repair(self) -> None:
        async with self._lock:
            await self._write({group: self.jobs[group] for group in self._outdated})
            await self.machines.write()

    async def _write(self, jobs: Mapping[str, ScheduledJob]) -> None:
        """The entry of another node may arrive first and outrank ours. Then this writes again."""
        shared = self._state.shared
        while decisions := [
            decide_job(shared, group, whole, self._context.peer)
            for group, job in jobs.items()
            if (whole := join_jobs(job, self.jobs.get(group, job))) != read_job(shared, group)
        ]:
            await self._state.merge([], decisions)
            if not all(read_job(shared, each.subject) for each in decisions):
                return  # a value that no node can read stays so

    def _learn(self, decisions: Iterable[Decision]) -> None:
        for group in (each.subject for each in decisions if each.kind in KINDS):
            self._outdated.discard(group)
            if job := read_job(self._state.shared, group):
                self.jobs[group] = join_jobs(job, self.jobs.get(group, job))
                if self.jobs[group] != job:
                    self._outdated.add(group)

    def _warn_full(self, job: ScheduledJob) -> None:
        if not self._has_warned:
            log.warning(
                "cannot watch further jobs; make room with `aggregator jobs remove NAME`",
                job=job.name,
                limit=MOST_JOBS,
            )
        self._has_warned = True
