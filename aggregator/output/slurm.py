"""The table of the lines in which Slurm says why a job, a step or a task has ended."""

import re
from collections.abc import Sequence
from enum import Enum
from typing import NamedTuple


class End(Enum):
    """The values complete a title that begins with the name of the job."""

    MEMORY = "ran out of memory"
    TIME_LIMIT = "reached its time limit"
    NODE_FAILURE = "lost a node"
    CANCELLED = "was cancelled"  # The reason is a person, a preemption or a failed task.
    CRASH = "crashed"
    EXIT = "failed"
    CLEAN_UP = "was stopped"  # Such a line follows another end, and explains nothing.


KILLS = (End.MEMORY, End.TIME_LIMIT, End.NODE_FAILURE)
BY_SLURM = "it was killed by Slurm"


class Notice(NamedTuple):
    end: End
    job: str
    step: str  # It is empty if the line is about the whole job or its batch script.
    tasks: str  # The text includes their node, as in `gpu-7: tasks 0-3`.
    signal: str  # This is the description of a signal, such as `Bus error`.

    @property
    def host(self) -> str:
        return self.tasks.partition(": ")[0]

    @property
    def ranks(self) -> list[range]:
        """The numbers of the tasks, which Slurm lists as in `0-3,8`."""
        spans: list[tuple[str, str]] = _SPAN.findall(self.tasks.rpartition(" ")[2])
        return [range(int(first), int(last or first) + 1) for first, last in spans]

    @property
    def is_own_crash(self) -> bool:
        """Slurm itself sends SIGKILL, and MPI or NCCL abort a task that has lost its peers."""
        return self.signal not in ("", "Killed", "Aborted")

    @property
    def is_mere_stop(self) -> bool:
        """A task got SIGTERM, or a step ends because of a failed task. Another line has the reason."""
        return bool(self.tasks if self.end is End.CLEAN_UP else self.end is End.EXIT and self.job)


# Recent versions print a time instead of `slurmstepd:`, and old versions print no level.
_SPEAKER = r"(?:slurm(?:step)?d[\w.\-\[\]]{0,99}+|srun|error): "
_ID = r"(?P<job>\d{1,12}+)(?:[+_]\d{1,9}+)?(?:\.(?P<step>\d{1,9}+)\b|\.\w{1,12}+)?"
_CANCELLED = rf"\*\*\* (?:JOB|STEP) {_ID} (?:ON \S{{1,255}}+ )?CANCELLED AT \S{{1,40}}+ "
_TASKS = r"(?<=srun: error: )(?P<tasks>\S{1,255}+ tasks? [\d,\-.]{1,999}+): "
_SIGNALS = "Killed|Aborted|Bus error|Segmentation fault|Illegal instruction|Floating point exception"

# The first row that matches counts.
_WORDINGS = (
    (End.MEMORY, rf"Detected \d{{1,9}} oom[_\-]kill event(?:\S{{0,3}} in (?:step |StepId=){_ID})?"),
    (End.MEMORY, rf"(?:Job |Step |StepId=){_ID} exceeded (?:virtual |\d{{1,20}} KB )?memory limit"),
    (End.MEMORY, r"Exceeded (?:job|step) (?:virtual )?memory limit"),
    (End.MEMORY, rf"{_TASKS}Out Of Memory"),
    (End.TIME_LIMIT, rf"{_CANCELLED}DUE TO TIME LIMIT"),
    (End.NODE_FAILURE, rf"{_CANCELLED}DUE TO NODE FAILURE"),
    (End.NODE_FAILURE, r"(?<=srun: error: )Node failure on "),
    (End.EXIT, rf"{_CANCELLED}DUE TO TASK FAILURE"),
    (End.CANCELLED, _CANCELLED),
    (End.CRASH, rf"{_TASKS}(?P<signal>{_SIGNALS})"),
    (End.CLEAN_UP, rf"{_TASKS}(?:Terminated|Exited with exit code 143)"),
    (End.EXIT, rf"{_TASKS}Exited with exit code"),
    (End.CLEAN_UP, r"(?:Timed out waiting for job step to complete|Failed to send MESSAGE_TASK_EXIT)"),
    (End.CLEAN_UP, rf"\*\*\* (?:JOB|STEP) {_ID} STEPD TERMINATED"),
)
_PATTERNS = [(end, re.compile(_SPEAKER + wording)) for end, wording in _WORDINGS]
_SPAN = re.compile(r"(\d{1,9})(?:-(\d{1,9}))?")
_LABEL = re.compile(r"(\d{1,9}):(?!\d)")  # `srun --label` puts the task before each line.
_TORCH_RANK = re.compile(r"\[rank(\d{1,6})\]")
_HINT = re.compile(r"srun: |slurm|error: (?:\*\*\* |Detected |Job |Step|Exceeded )")


def read_notice(line: str) -> Notice | None:
    """Slurm may print into a line that the job has not finished, so the wording counts anywhere."""
    if not _HINT.search(line):
        return None
    for end, pattern in _PATTERNS:
        if found := pattern.search(line):
            parts = found.groupdict("")
            return Notice(end, *(parts.get(name, "") for name in ("job", "step", "tasks", "signal")))
    return None


def find_failed_task(lines: Sequence[str], source: str) -> tuple[str, str]:
    """Return the host and the rank that have failed. Each is empty unless the lines leave no doubt.

    `source` is the prefix of the stack trace that is reported.
    """
    notices = [each for each in map(read_notice, lines) if each and each.tasks]
    if label := _LABEL.match(source):
        failed = [each for each in notices if any(int(label[1]) in span for span in each.ranks)]
        ranks = {int(label[1])}
    else:
        failed = [each for each in notices if each.end is not End.CLEAN_UP]
        # Slurm kills the other tasks after the first failure.
        failed = [each for each in failed if each.signal != "Killed"] or failed
        ranks = {rank for each in failed for span in each.ranks for rank in span[:2]}
    if torch := _TORCH_RANK.search(source):
        ranks = {int(torch[1])}
    elif any("ChildFailedError" in line for line in lines):  # torchrun has several ranks in one task.
        ranks.clear()
    hosts = {each.host for each in failed}
    return hosts.pop() if len(hosts) == 1 else "", str(ranks.pop()) if len(ranks) == 1 else ""
