"""Learns which machines each run a job, because a job does not say where it should run.

A machine is *regular* once it has run the job in three successive periods in which another machine ran it, too.
Machines that take turns never become regular. A machine stays regular until it is dropped (see `missing`).
"""

from collections.abc import Collection

from aggregator.base.limits import MACHINE_CHARS
from aggregator.schedules.plans import check_schedule, expect, plan_of
from aggregator.state.check_ins import CheckIn
from aggregator.state.job_machines import JobMachine, MachineState
from aggregator.state.jobs import JobRun, Plan, ScheduledJob


def add_run(check_in: CheckIn, job: ScheduledJob, machines: Collection[JobMachine]) -> JobMachine | None:
    """The new entry of the check-in's machine, or None if the check-in says nothing new about a machine."""
    name = check_in.machine.encode()[:MACHINE_CHARS].decode(errors="ignore")
    if check_in.result == "started" or not name or check_in.at <= job.removed:
        return None
    # The check-in's own schedule comes first, because each machine may run the job at its own hour.
    own_plan = None if check_schedule(check_in) else plan_of(check_in)
    plan = own_plan or job.plan
    new = _begin_streak(JobRun(check_in.at, check_in.result, check_in.seconds, name), plan)
    last = next((each for each in machines if each.name == name), None)
    if new is None or last is None:
        return new
    if new.run.ended <= last.run.ended:
        return None
    return new if last.state is MachineState.DROPPED else _continue_streak(last, new, plan, machines)


def _begin_streak(run: JobRun, plan: Plan) -> JobMachine | None:
    after_start, after_end = expect(plan, run.started, 0), expect(plan, run.ended, run.seconds)
    if isinstance(after_start, str) or isinstance(after_end, str):
        return None
    return JobMachine(
        run=run,
        state=MachineState.RAN,
        due=after_start.at,
        deadline=after_end.deadline,
        streak=1,
        streak_began=run.ended,
        unbroken_since=run.ended,
    )


def _continue_streak(
    last: JobMachine, new: JobMachine, plan: Plan, machines: Collection[JobMachine]
) -> JobMachine:
    # The runs of a cron schedule share their due times exactly. The runs of an interval may drift by half a period.
    drift = (new.due - new.run.started) // 2 if plan.every else 0
    continued = last._replace(run=new.run, state=new.state, due=new.due, deadline=new.deadline)
    is_same_period = new.due <= last.due + drift
    if is_same_period:
        return continued._replace(due=last.due)

    following = expect(plan, last.due, 0)
    has_skipped = isinstance(following, str) or new.due > following.at + drift
    if has_skipped or new.run.ended > last.deadline:
        return continued._replace(unbroken_since=new.run.ended) if last.is_regular else new
    if last.is_regular:
        return continued

    has_other_run = any(each.name != new.name and each.due >= last.due - drift for each in machines)
    return continued._replace(streak=last.streak + 1) if has_other_run else new
