"""Notices that some of the machines that each run a job have stopped, while others hide that with their runs.

A job does not say where it should run, so the fleet learns it. A machine is *regular* once it has run the job in three
successive periods in which another machine ran it, too. Machines that take turns never become regular.

A regular machine that falls silent may have been a short-lived worker. So it is *missing* only if its node still runs,
or if it had run the job for a week and no new machine has taken its place.
"""

from collections.abc import Callable, Collection, Iterable

from msgspec.structs import replace

from aggregator.base.limits import MACHINE_CHARS
from aggregator.base.steps import Slowly
from aggregator.base.times import DAY
from aggregator.schedules.misses import expect_next
from aggregator.schedules.plans import EARLY, Expected, expect, plan_of
from aggregator.state.check_ins import CheckIn
from aggregator.state.job_machines import REGULAR, STEADY, JobMachine, MachineState
from aggregator.state.jobs import JobRun, Miss, MissingMachines, Plan, ScheduledJob

PERMANENT = 7 * DAY
SIGN_OF_LIFE = 3600  # seconds to wait for one; an idle light node calls every 15 minutes
NAMED = 20  # machines in an error


def add_run(check_in: CheckIn, job: ScheduledJob, machines: Collection[JobMachine]) -> JobMachine | None:
    """The new entry of the check-in's machine. None if the check-in says nothing new about a machine."""
    name = check_in.machine.encode()[:MACHINE_CHARS].decode(errors="ignore")
    if check_in.result == "started" or not name or check_in.at <= job.removed:
        return None
    run = JobRun(check_in.at, check_in.result, check_in.seconds, name)
    last = next((each for each in machines if each.name == run.machine), None)
    if last and run.ended <= last.run.ended:
        return None
    for plan in (plan_of(check_in) or job.plan, job.plan):  # Each machine may have its own hour.
        by_start, by_end = expect(plan, run.started, 0), expect(plan, run.ended, run.seconds)
        if isinstance(by_start, Expected) and isinstance(by_end, Expected):
            new = JobMachine(
                run, MachineState.RAN, by_start.at, by_end.deadline, 1, run.ended, run.ended
            )
            is_known = last and last.state is not MachineState.DROPPED
            return _continue_score(last, new, plan, machines) if last and is_known else new
    return None


def _continue_score(
    last: JobMachine, new: JobMachine, plan: Plan, machines: Iterable[JobMachine]
) -> JobMachine:
    # The runs of a cron schedule share their due times exactly. Those of an interval drift.
    drift = (new.due - new.run.started) // 2 if plan.every else 0
    continued = new._replace(score=last.score, first=last.first, unbroken_since=last.unbroken_since)
    if new.due <= last.due + drift:  # a further run in the same period
        return continued._replace(due=last.due)
    following = expect(plan, last.due, 0)
    is_next_period = isinstance(following, Expected) and new.due <= following.at + drift
    if not is_next_period or new.run.ended > last.deadline:
        # One gap is forgiven, so that a machine that runs once more and stops again is still noticed.
        return new._replace(score=REGULAR, first=last.first) if last.score == STEADY else new
    if last.is_regular or any(
        each.name != new.name and each.due >= last.due - drift for each in machines
    ):
        return continued._replace(score=STEADY if last.score + 1 >= REGULAR else last.score + 1)
    return new


def judge_machines(
    job: ScheduledJob,
    machines: Collection[JobMachine],
    now: int,
    complete_since: int,
    find_departure: Callable[[str], int],
) -> Slowly[list[JobMachine]]:
    """The machines whose state changes. Before `complete_since`, the fleet may not have recorded every run."""
    regular = [each for each in machines if each.is_regular]
    overdue = _find_overdue(job, regular, now, complete_since)
    newest = max((each.first for each in machines), default=0)
    changed: list[JobMachine] = []
    for machine in regular:
        is_named = machine.state is MachineState.MISSING
        if not is_named and machine.name not in overdue:
            continue
        yield
        is_permanent = machine.run.ended - machine.first >= PERMANENT
        is_replaced = newest > machine.run.ended - DAY
        if (left := find_departure(machine.name)) >= machine.run.ended:
            next_run = expect(job.plan, left, 0)  # A machine that only reboots is back by then.
            if isinstance(next_run, str) or now > next_run.deadline:
                changed.append(machine._replace(state=MachineState.DROPPED))
        elif is_named:
            continue
        elif machine.state is MachineState.ALIVE or (is_permanent and not is_replaced):
            changed.append(machine._replace(state=MachineState.MISSING))
        elif now > overdue[machine.name] + SIGN_OF_LIFE:
            changed.append(machine._replace(state=MachineState.DROPPED))
    return changed


def _find_overdue(
    job: ScheduledJob, regular: Collection[JobMachine], now: int, complete_since: int
) -> dict[str, int]:
    """The deadline of each machine that has missed a run which another regular machine has made."""
    running = [each for each in regular if now <= each.deadline]
    whole = expect_next(job)
    if not running or not whole or now > whole.deadline:
        return {}  # If all have stopped, the job itself is late.
    # After a stop of all machines, one is the first to run again. The others get a whole period to follow.
    resumed = max(complete_since, min(each.unbroken_since for each in running))
    latest = max(each.run.ended for each in running)
    are_stopping = any(now > each.due for each in running)  # They may all have stopped, one by one.
    overdue: dict[str, int] = {}
    for machine in (each for each in regular if now > each.deadline):
        due, deadline = machine.due, machine.deadline
        if resumed > machine.run.ended:
            fresh = expect(job.plan, resumed, machine.run.seconds)
            due, deadline = max((due, deadline), fresh if isinstance(fresh, Expected) else whole)
        has_other_run = latest >= due - min(EARLY, (machine.due - machine.run.started) // 4)
        if now > deadline and (latest > deadline or (has_other_run and not are_stopping)):
            overdue[machine.name] = deadline
    return overdue


def follow_missing(
    job: ScheduledJob, machines: Iterable[JobMachine], old: ScheduledJob | None, now: int
) -> ScheduledJob | None:
    """The entry of the error about a job's missing machines, if it must change.

    It is late while any machine is missing, so the error counts once, however many machines follow the first.
    """
    missing = sorted(each for each in machines if each.state is MachineState.MISSING)
    before = old.missing if old and old.missing else MissingMachines()
    changed, late = max(now, before.changed + 1), old if old and old.is_late else None
    if not missing:
        return late and replace(late, started=changed, missing=before._replace(changed=changed))
    names = tuple(sorted(each.name for each in missing)[:NAMED])
    if late and (names, len(missing)) == (before.names, before.total):
        return None
    earliest = missing[0]
    miss = late.miss._replace(expected=earliest.due) if late else Miss(changed, earliest.due, now, now)
    return ScheduledJob(
        job.service,
        job.name,
        job.environment,
        plan=job.plan,
        run=earliest.run,
        started=miss.after,
        miss=miss,
        missing=MissingMachines(changed, names, len(missing)),
    )
