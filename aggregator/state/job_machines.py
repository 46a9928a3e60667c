"""What the fleet shares about the machines that run a scheduled job. Any full node writes it. Times are Unix seconds.

One decision cannot hold hundreds of machines. One decision for each machine would pile up, because decisions are
never deleted. So the machines of a job are spread over `SHARDS` decisions, and a run rewrites only one of them.
"""

from collections.abc import Iterable
from enum import IntEnum
from typing import NamedTuple
from zlib import crc32

from aggregator.state.check_ins import Seconds
from aggregator.state.jobs import JobRun

SHARDS = 32
# This many machines fit into one decision, even if their names have 64 bytes.
SHARD_MACHINES = 32
# After a streak of this many periods, a machine is expected to run the job in every period.
REGULAR_STREAK = 3


class MachineState(IntEnum):
    """What the fleet has learned since a machine's last run. It only rises, until the next run."""

    RAN = 0
    ALIVE = 1  # Its node was running after the deadline.
    MISSING = 2  # The error names it.
    DROPPED = 3  # It has left the fleet, or an operator has removed it from the job.


class JobMachine(NamedTuple):
    """If two versions meet, the greater version wins. So a later run outranks every verdict about an earlier run."""

    run: JobRun
    state: MachineState
    # The next run should start at `due`, and must have ended at `deadline`.
    due: Seconds
    deadline: Seconds
    # The streak counts the successive periods in which both this machine and another one ran the job.
    streak: int
    streak_began: Seconds
    # The machine has missed no run since this time.
    unbroken_since: Seconds

    @property
    def name(self) -> str:
        return self.run.machine

    @property
    def is_regular(self) -> bool:
        return self.streak >= REGULAR_STREAK and self.state is not MachineState.DROPPED


def find_shard(machine: str) -> str:
    return str(crc32(machine.encode()) % SHARDS)


def join_machines(machines: Iterable[JobMachine]) -> list[JobMachine]:
    """The latest version of each machine of a shard. If the shard is full, the oldest runs are evicted."""
    by_name = {each.name: each for each in sorted(machines)}
    newest_first = sorted(by_name.values(), reverse=True)
    kept = [each for each in newest_first if not _was_visitor(each, newest_first[0].run.ended)]
    return kept[:SHARD_MACHINES]


def _was_visitor(machine: JobMachine, now: int) -> bool:
    """Whether a machine never ran the job regularly and is long overdue, such as the pod of a single run."""
    period_with_grace = machine.deadline - machine.run.ended
    return machine.streak < REGULAR_STREAK and now > machine.deadline + period_with_grace
