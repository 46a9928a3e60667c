"""What the fleet shares about the machines that run a scheduled job. Any full node writes it. Times are Unix seconds.

Decisions are small and never deleted, so neither one for each job nor one for each machine would suit a large fleet.
The machines of a job are therefore spread over `SHARDS` decisions, and a run rewrites only one of them.
"""

from collections.abc import Iterable
from enum import IntEnum
from typing import NamedTuple
from zlib import crc32

from aggregator.state.check_ins import Seconds
from aggregator.state.jobs import JobRun

SHARDS = 32
SHARD_MACHINES = 32  # With names of 64 bytes, they fill a decision.
REGULAR = 3  # A machine with this score is expected to run the job in every period.
STEADY = 4  # A regular machine has this score, except for its first run after a gap.


class MachineState(IntEnum):
    """What the fleet has learned since a machine's last run. It only rises, until the next run."""

    RAN = 0
    ALIVE = 1  # Its node was running after the deadline.
    MISSING = 2  # The error names it.
    DROPPED = 3  # It has left the fleet, or an operator has removed it from the job.


class JobMachine(NamedTuple):
    """Of two versions, the greater one wins."""

    run: JobRun  # the latest that ended
    state: MachineState
    due: Seconds  # when its next run should start
    deadline: Seconds  # when that run must have ended
    score: int  # It rises with each period in which other machines ran the job, too.
    first: Seconds  # the end of the run with which its score began
    unbroken_since: Seconds  # the end of its first run after its last gap

    @property
    def name(self) -> str:
        return self.run.machine

    @property
    def is_regular(self) -> bool:
        return self.score >= REGULAR and self.state is not MachineState.DROPPED


def find_shard(machine: str) -> str:
    return str(crc32(machine.encode()) % SHARDS)


def join_machines(machines: Iterable[JobMachine]) -> list[JobMachine]:
    """The latest version of each machine of a shard. If the shard is full, the oldest runs are evicted."""
    latest = sorted({each.name: each for each in sorted(machines)}.values(), reverse=True)
    return [each for each in latest if not _was_visitor(each, latest[0].run.ended)][:SHARD_MACHINES]


def _was_visitor(machine: JobMachine, now: int) -> bool:
    """Whether a machine never ran the job regularly and is long overdue, such as the pod of a single run."""
    return machine.score < REGULAR and now - machine.deadline > machine.deadline - machine.run.ended
