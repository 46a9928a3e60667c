"""Notices that some regular machines of a job (see `streaks`) have stopped, while others hide that with their runs.

A regular machine that falls silent may have been a short-lived worker. So it is *missing* only if its node still runs,
or if it had run the job for a week and no new machine has taken its place. Otherwise it is *dropped*.
"""

from collections.abc import Callable, Collection

from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.base.times import DAY
from aggregator.schedules.misses import expect_next
from aggregator.schedules.plans import EARLY, Expected, expect
from aggregator.state.job_machines import JobMachine, MachineState
from aggregator.state.jobs import Miss, MissingMachines, ScheduledJob

PERMANENT = 7 * DAY
# The fleet waits this many seconds for a sign of a machine's node. An idle light node calls every 15 minutes.
SILENCE = 3600
MOST_NAMED = 20


def judge_machines(
    job: ScheduledJob,
    machines: Collection[JobMachine],
    now: int,
    find_departure: Callable[[str], int],
) -> Slowly[list[JobMachine]]:
    """The machines whose state changes."""
    regular = [each for each in machines if each.is_regular]
    overdue = _find_overdue(job, regular, now)
    last_arrival = max((each.streak_began for each in machines), default=0)
    changed: list[JobMachine] = []
    for machine in regular:
        if machine.state is not MachineState.MISSING and machine.name not in overdue:
            continue
        yield
        departure = find_departure(machine.name)
        if departure >= machine.run.ended:
            state = MachineState.DROPPED if _stays_away(job, departure, now) else machine.state
        elif machine.state is not MachineState.RAN or _is_permanent(machine, last_arrival):
            state = MachineState.MISSING
        else:
            state = MachineState.DROPPED if now > overdue[machine.name] + SILENCE else machine.state
        if state is not machine.state:
            changed.append(machine._replace(state=state))
    return changed


def _stays_away(job: ScheduledJob, departure: int, now: int) -> bool:
    """A node also says goodbye before a reboot, but then it is back by the job's next deadline."""
    next_run = expect(job.plan, departure, 0)
    return isinstance(next_run, str) or now > next_run.deadline


def _is_permanent(machine: JobMachine, last_arrival: int) -> bool:
    is_replaced = last_arrival > machine.run.ended - DAY
    return machine.run.ended - machine.streak_began >= PERMANENT and not is_replaced


def _find_overdue(job: ScheduledJob, regular: Collection[JobMachine], now: int) -> dict[str, int]:
    """The deadline of each machine that has missed a run which another regular machine has made."""
    running = [each for each in regular if now <= each.deadline]
    next_run = expect_next(job)
    if not running or not next_run or now > next_run.deadline:
        return {}  # If all machines have stopped, the job itself is late.
    resumed = min(each.unbroken_since for each in running)
    last_run = max(each.run.ended for each in running)
    # Machines with different hours miss their deadlines one by one, even if all of them have stopped.
    may_all_have_stopped = any(now > each.due for each in running)
    overdue: dict[str, int] = {}
    for machine in (each for each in regular if now > each.deadline):
        due, deadline = _expect_on_machine(job, machine, resumed)
        early = min(EARLY, (machine.due - machine.run.started) // 4)
        has_other_run = last_run > deadline if may_all_have_stopped else last_run >= due - early
        if now > deadline and has_other_run:
            overdue[machine.name] = deadline
    return overdue


def _expect_on_machine(job: ScheduledJob, machine: JobMachine, resumed: int) -> Expected:
    """After a stop of all machines, one is the first to run again. The others get a whole period to follow."""
    own = Expected(machine.due, machine.deadline)
    if resumed <= machine.run.ended:
        return own
    postponed = expect(job.plan, resumed, machine.run.seconds)
    return own if isinstance(postponed, str) else max(own, postponed)


def update_error(
    job: ScheduledJob, machines: Collection[JobMachine], old: ScheduledJob | None, now: int
) -> ScheduledJob | None:
    """The entry of the error about a job's missing machines, or None if it stays as it is.

    The entry is late while any machine is missing, so the error counts once, however many machines follow the first.
    """
    missing = [each for each in machines if each.state is MachineState.MISSING]
    before = old.missing if old and old.missing else MissingMachines()
    changed = max(now, before.changed + 1)
    ongoing = old if old and old.is_late else None
    if not missing:
        return ongoing and replace(ongoing, started=changed, missing=before._replace(changed=changed))

    names = tuple(sorted(each.name for each in missing)[:MOST_NAMED])
    if ongoing and (names, len(missing)) == (before.names, before.total):
        return None
    first_to_stop = min(missing)
    miss = ongoing.miss if ongoing else Miss(after=changed, deadline=now, noticed=now)
    return ScheduledJob(
        service=job.service,
        name=job.name,
        environment=job.environment,
        plan=job.plan,
        run=first_to_stop.run,
        started=miss.after,
        miss=miss._replace(expected=first_to_stop.due),
        missing=MissingMachines(changed=changed, names=names, total=len(missing)),
    )
