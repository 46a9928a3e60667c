"""What the fleet shares about a scheduled job. Any full node writes it. Times are Unix seconds.

Each field only rises, so `join_jobs` gives the same result in any order.

The version of the decision is at least the Unix millisecond of the latest end or removal, so that wins
everywhere. If the winner lacks something that a node knew, that node writes the join of both.
"""

from typing import Literal, NamedTuple

import msgspec

from aggregator.state.check_ins import Name, Seconds


class Plan(NamedTuple):
    """When a job should run, as in its check-in."""

    every: Name = ""
    schedule: Name = ""
    zone: Name = ""
    grace: Name = ""

    @property
    def times(self) -> tuple[str, str]:
        return self.every, self.schedule


class JobRun(NamedTuple):
    ended: Seconds = 0
    result: Literal["", "ok", "failed"] = ""
    seconds: Seconds = 0
    machine: Name = ""

    @property
    def started(self) -> int:
        return self.ended - self.seconds


class Miss(NamedTuple):
    after: Seconds = 0  # the job's `seen` at that time, which identifies the miss
    expected: Seconds = 0
    deadline: Seconds = 0
    noticed: Seconds = 0


class MissingMachines(NamedTuple):
    """The machines that have stopped running a job. When all are back, it keeps the names of the last ones.

    `names` has only the first 20 of the `total` machines.
    """

    changed: Seconds = 0
    names: tuple[Name, ...] = ()
    total: int = 0


class ScheduledJob(msgspec.Struct, frozen=True):
    """An entry with `missing` is no job of its own: it stands for the error about a job's missing machines.

    Its `started` is when that error last began or ended, and its `run` is the run of the first missing machine.
    """

    service: Name
    name: Name
    environment: Name
    plan: Plan = Plan()
    planned: Seconds = 0  # time of the check-in that gave the plan
    bad_plan: Plan = Plan()  # the latest that could not be used; it does not end the watch
    refused: Seconds = 0  # time of its check-in
    run: JobRun = JobRun()  # the latest that ended
    started: Seconds = 0  # a start that began the watch or changed the plan; other starts do not count
    removed: Seconds = 0  # check-ins until then are ignored
    miss: Miss = Miss()  # the latest
    former: Plan = Plan()  # the schedule before `plan`
    alternated: Seconds = 0  # when the schedule last changed back to the former one
    failure: JobRun = JobRun()  # the latest run that failed
    missing: MissingMachines | None = None

    @property
    def seen(self) -> int:
        """The next run is expected after this time."""
        return self.started if self.missing else max(self.run.ended, self.started)

    @property
    def last_failure(self) -> JobRun:
        """Its `ended` is 0 if no run has failed."""
        return self.run if self.run.result == "failed" else self.failure

    @property
    def latest_plan(self) -> Plan:
        return self.bad_plan if self.refused > self.planned else self.plan

    @property
    def is_watched(self) -> bool:
        return self.seen > self.removed

    @property
    def is_late(self) -> bool:
        """Whether the fleet has noticed a miss, and no run has ended since."""
        return self.is_watched and self.miss.after == self.seen

    @property
    def turn(self) -> int:
        """Rises when a miss begins or ends. 0: it never missed a run."""
        return self.miss.after and 2 * self.miss.after + (not self.is_late)

    @property
    def edition(self) -> int:
        """This number rises whenever the text of the issue must change."""
        return self.missing.changed if self.missing else self.turn


def join_jobs(a: ScheduledJob, b: ScheduledJob) -> ScheduledJob:
    if a.missing or b.missing:  # The judge writes such an entry as a whole, so the latest wins.
        return max(a, b, key=lambda each: (each.edition, msgspec.msgpack.encode(each)))
    planned, plan, former = max((a.planned, a.plan, a.former), (b.planned, b.plan, b.former))
    refused, bad_plan = max((a.refused, a.bad_plan), (b.refused, b.bad_plan))
    return ScheduledJob(
        *max((a.service, a.name, a.environment), (b.service, b.name, b.environment)),
        plan=plan,
        planned=planned,
        bad_plan=bad_plan,
        refused=refused,
        run=max(a.run, b.run),
        started=max(a.started, b.started),
        removed=max(a.removed, b.removed),
        miss=max(a.miss, b.miss),
        former=former,
        alternated=max(a.alternated, b.alternated),
        failure=max(a.failure, b.failure),
    )
