"""Keeps the entries of scheduled jobs: stores check-ins, and restores what a concurrent writer did not know."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence

import structlog
import trio
from msgspec.structs import replace

from aggregator.schedules.entries import decide_job, new_job, read_job, with_check_in, without_watch
from aggregator.schedules.machines import add_run, follow_missing, judge_machines
from aggregator.schedules.misses import group_of, group_of_missing
from aggregator.schedules.plans import MOST_JOBS
from aggregator.state import Decision, kinds
from aggregator.state.check_ins import CheckIn
from aggregator.state.job_machines import JobMachine, MachineState
from aggregator.state.jobs import Miss, ScheduledJob, join_jobs
from node.clock import run_in_slices
from node.context import Context
from node.store.state import StateStore
from node.tasks.job_machines import JobMachines

KINDS = (kinds.JOB.name, kinds.JOB_MISSING.name)

log = structlog.get_logger("jobs")


class ScheduleService:
    """A change is on disk when its method returns. Each raises `StoreError` otherwise."""

    def __init__(self, context: Context, state: StateStore) -> None:
        self.jobs: dict[str, ScheduledJob] = {}  # by group: the join of all versions that this node saw
        self._context, self._state = context, state
        self._outdated: set[str] = set()  # groups whose entry lacks something of `jobs`
        self._has_warned = False
        self._lock = trio.Lock()
        self._machines = JobMachines(state, context.peer)
        for kind in KINDS:
            self._learn(state.shared.decisions(kind))
        state.on_commit(lambda _facts, decisions: self._learn(decisions))

    @property
    def room(self) -> int:
        """For further jobs."""
        return max(0, MOST_JOBS - sum(job.is_watched and not job.missing for job in self.jobs.values()))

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
                if machine := add_run(check_in, new, self._machines.of_job(group, new.removed)):
                    self._machines.put(group, machine)
            await self._write(changed)
            await self._machines.write()

    def machines_of(self, group: str) -> list[JobMachine]:
        """The machines that have run a job since it was last removed."""
        return self._machines.of_job(group, self.jobs[group].removed)

    async def note_alive(self, name: str) -> None:
        """The node of this machine is running. The fleet learns that only if the machine has missed a run."""
        now = self._context.clock.now()
        for group, each in self._machines.named(name):
            if each.is_regular and each.state is MachineState.RAN and now > each.deadline:
                async with self._lock:
                    self._machines.put(group, each._replace(state=MachineState.ALIVE))
                    await self._machines.write()

    async def judge_machines(
        self, group: str, complete_since: int, find_departure: Callable[[str], int]
    ) -> set[str]:
        """Returns the group of the error about its missing machines, if that error has just begun."""
        job, machines, now = self.jobs[group], self.machines_of(group), int(self._context.clock.now())
        error = self.jobs.get(group_of_missing(job))
        if not (error and error.is_late) and not any(
            each.is_regular and now > each.deadline for each in machines
        ):
            await trio.lowlevel.checkpoint()
            return set()
        changed = await run_in_slices(judge_machines(job, machines, now, complete_since, find_departure))
        async with self._lock:  # A run that has ended meanwhile outranks the verdict about its machine.
            return await self._change_machines(group, changed)

    async def drop_machines(self, group: str, names: Collection[str]) -> None:
        async with self._lock:
            chosen = (each for each in self.machines_of(group) if each.name in names)
            await self._change_machines(
                group, (each._replace(state=MachineState.DROPPED) for each in chosen)
            )

    async def _change_machines(self, group: str, changed: Iterable[JobMachine]) -> set[str]:
        """Store these entries, and let the error about the job's missing machines follow them."""
        for machine in changed:
            self._machines.put(group, machine)
        await self._machines.write()
        job, now = self.jobs[group], int(self._context.clock.now())
        error = group_of_missing(job)
        old = self.jobs.get(error)
        if entry := follow_missing(job, self.machines_of(group), old, now):
            await self._write({error: entry})
        return {error} if entry and not (old and old.is_late) else set()

    async def remove(self, group: str) -> None:
        async with self._lock:
            await self._write({group: without_watch(self.jobs[group], self._context.clock.now())})

    async def add_miss(self, group: str, miss: Miss) -> None:
        async with self._lock:
            await self._write({group: replace(self.jobs[group], miss=miss)})

    async def repair(self) -> None:
        async with self._lock:
            await self._write({group: self.jobs[group] for group in self._outdated})
            await self._machines.write()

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
