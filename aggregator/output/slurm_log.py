"""Makes one error of all lines about a kill by Slurm in a running log, and no error of a cancellation.

The table of `supervisors` cannot do this, because the order matters: `task 3: Killed` is a failure before the line
`CANCELLED`, but only a consequence after it.

If a program complains about a killed process more than a second before Slurm gives the reason, the complaint may count
as another error.
"""

from collections import deque
from collections.abc import Sequence

from aggregator.output.finding import Finding
from aggregator.output.launchers import follows_kill
from aggregator.output.slurm import BY_SLURM, KILLS, End, Notice, read_notice
from aggregator.output.wrappers import is_one_program

NEAR_LINES = 200  # At most so many lines lie between two lines about one end.
NEAR_ROUNDS = 120  # A round takes about a second, and Slurm waits between SIGTERM and SIGKILL.
EXIT_LINES = 60  # torchrun prints its summary between a stack trace and Slurm's line about the exit.
ENDINGS = 64  # Beyond this many, the oldest ending is forgotten.


class _Ending:
    """The end of one job or step, and where the log last mentioned it."""

    def __init__(self, first: Notice, source: str) -> None:
        self.first, self.source = first, source
        self.job, self.step, self.tasks = first.job, first.step, first.tasks
        self.line = self.round = 0

    def includes(self, notice: Notice) -> bool:
        end = self.first.end
        if notice.job and self.job and notice.job != self.job:
            return False
        if notice.tasks and notice.tasks == self.tasks:  # A task ends only once in a step.
            return False
        if notice.end is End.MEMORY:
            return end is End.MEMORY and len({notice.step, self.step} - {""}) <= 1
        if notice.end in KILLS:  # A requeued job keeps its id, and prints the same line again.
            return notice.end is end and not (notice.job and notice == self.first)
        if notice.is_own_crash:
            return notice.signal == self.first.signal and not self.job
        if notice.end is End.EXIT and notice.tasks:
            return end is not End.EXIT
        # A task that exits makes Slurm kill the others only if it cancels their step.
        return not (notice.end is End.CRASH and end is End.EXIT and not self.job)

    def add(self, notice: Notice) -> None:
        self.job, self.step = self.job or notice.job, self.step or notice.step
        self.tasks = self.tasks or notice.tasks


class SlurmEndings:
    def __init__(self) -> None:
        self._endings = deque[_Ending](maxlen=ENDINGS)  # the newest first
        self._round = 0
        # Each stack trace has its source, its last line, and whether it is a C++ exception.
        self._traces = deque[tuple[str, int, bool]](maxlen=EXIT_LINES)

    def fold(self, findings: Sequence[Finding]) -> list[Finding]:
        """A consequence that an earlier call has returned counts too, because nothing waits for a kill."""
        self._round += 1
        kept: list[Finding] = []
        for finding in findings:
            notice = _read_finding(finding)
            if notice and self._add(notice, finding):
                if notice.end in KILLS:
                    self._remove_complaints(kept)
                if notice.end is not End.CANCELLED and not self._follows_trace(finding, notice):
                    kept.append(_name(finding._replace(trace=None), notice))
            if (finding.trace or not notice) and not self._is_consequence(finding):
                kept.append(finding)
                if finding.trace:
                    self._traces.append((finding.source, finding.last, finding.trace.is_abort))
        return kept

    def _follows_trace(self, finding: Finding, notice: Notice) -> bool:
        """Whether a stack trace has just said why the task exits or aborts."""
        return any(
            finding.number - last <= EXIT_LINES and is_one_program(source, finding.source)
            for source, last, is_abort in self._traces
            if notice.end is End.EXIT or (is_abort and notice.signal == "Aborted")
        )

    def _remove_complaints(self, kept: list[Finding]) -> None:
        """Slurm notices a memory kill only after the program has complained about it."""
        kill, *earlier = self._endings
        steps = (each for each in earlier if each.job and is_one_program(each.source, kill.source))
        previous_step = max((each.line for each in steps), default=0)
        for index in reversed(range(len(kept))):
            finding = kept[index]
            if not is_one_program(finding.source, kill.source):
                continue
            if finding.number <= previous_step or not self._is_consequence(finding):
                return
            del kept[index]

    def _add(self, notice: Notice, finding: Finding) -> bool:
        """Returns whether the notice is the first one about its end."""
        near = self._list_near(finding)
        same_job = [each for each in near if notice.job and each.job == notice.job]
        known = next((each for each in same_job or near[:1] if each.includes(notice)), None)
        if not known and notice.is_mere_stop:
            return False
        ending = known or _Ending(notice, finding.source)
        ending.add(notice)
        ending.line, ending.round = finding.last, self._round
        if not known:
            self._endings.appendleft(ending)
        return not known

    def _list_near(self, finding: Finding) -> list[_Ending]:
        return [
            each
            for each in self._endings
            if finding.number - NEAR_LINES <= each.line <= finding.last + NEAR_LINES
            and self._round - each.round <= NEAR_ROUNDS
            and is_one_program(each.source, finding.source)
        ]

    def _is_consequence(self, finding: Finding) -> bool:
        near = self._list_near(finding)
        if not near or near[0].first.end not in (*KILLS, End.CANCELLED):
            return False
        if finding.trace:
            return follows_kill(f"{finding.trace.raised.type}: {finding.trace.raised.message}")
        return follows_kill(finding.message)


def _read_finding(finding: Finding) -> Notice | None:
    return read_notice(finding.logs[-finding.own]) if finding.message and finding.own else None


def _name(finding: Finding, notice: Notice) -> Finding:
    if notice.end is End.CLEAN_UP:
        return finding
    is_kill = notice.end in KILLS
    message = BY_SLURM if is_kill else notice.signal or finding.message.rpartition(": ")[2]
    return finding._replace(type=f"Slurm job {notice.end.value}", message=message, is_kill=is_kill)
