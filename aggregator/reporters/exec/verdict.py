"""Decides whether the end of a command is an error, and reports it unless another process has done so."""

from collections.abc import Sequence
from typing import NamedTuple

from aggregator.client.exit_status import as_exit_status
from aggregator.client.reported import mark_reported
from aggregator.client.shown import leave_out_shown
from aggregator.output.failure import Failure
from aggregator.output.slurm import KILLS, End
from aggregator.reporters.ending import name_program
from aggregator.reporters.exec import ranks, stop
from aggregator.reporters.exec.relay import ERRORS, OUTPUT, Relay
from aggregator.reporters.exec.slurm_job import find_end, has_failed_task
from aggregator.reporters.exec.wrappers import find_second_failure
from aggregator.reporters.job import Job, read_outputs, report_job, starts_ranks


class Run(NamedTuple):
    """What `exec` knows about a command, apart from its output. Times are Unix seconds."""

    job: Job
    service: str | None
    severity: str | None
    own_status: int  # `exec` itself ends with this status.
    started_at: float
    terminated_at: float | None  # the last SIGTERM to `exec` or the command
    stopped_at: float  # the first SIGTERM that asked `exec` to stop, or 0
    problem: str  # a reason that the command cannot give itself
    has_failed_itself: bool  # The command has failed regardless of `problem`.


class Verdict:
    """Both public methods return the end that they have settled, which a rank tells the outer `exec`."""

    def __init__(self, run: Run, relay: Relay) -> None:
        self._run, self._relay = run, relay
        errors, output = relay.read_lines(ERRORS), relay.read_lines(OUTPUT)
        self._job = run.job._replace(output=[*output, *errors])
        failure = self._read(errors, output)
        if run.problem and not (run.has_failed_itself and failure.trace):
            failure = failure._replace(reason=run.problem, trace=None, logs=[*failure.logs, run.problem])
        self._failure = failure
        self._end = find_end(self._job, failure, run.terminated_at)
        self._settled = ranks.find_settled(self._job.arguments, self._job.output, relay.has_heard_rank)

    def report_kill(self) -> End | None:
        """Report only a kill by Slurm."""
        if self._end not in KILLS:
            return None
        if self._end in self._settled.ends:
            mark_reported(self._run.own_status)
        else:
            self._report(self._failure, kill=self._end)
        return self._end

    def report(self, reported_status: int, shown: Sequence[str], is_stopped: bool) -> End:
        """A process of the command may have reported its failure with `reported_status`, and the exceptions `shown`."""
        job = self._job
        failed = End.MEMORY if job.was_killed or job.ran_out_of_memory else End.EXIT
        if reported_status == as_exit_status(job.status) and not self._settled.ends:
            mark_reported(self._run.own_status)
            return failed
        if kill := self.report_kill():
            return kill
        failure = None if is_stopped else self._leave_out_stop(shown)
        if failure is None:
            return End.CLEAN_UP
        later = self._read_after_ranks() if self._relay.has_heard_rank else None
        if self._settled.has_all_exits:
            self._report_second(later, shown)
        elif later and (later.trace or later.reason):  # A later step has failed without a report.
            self._report(later)
        elif reported_status:
            last_output = self._relay.read_lines(OUTPUT) if self._relay.last_target == OUTPUT else []
            self._report_second(failure, shown, last_output)
        else:
            rest = leave_out_shown(failure, shown, job.status)
            self._report(rest or failure, is_counted=not rest)
        return failed

    def _leave_out_stop(self, shown: Sequence[str]) -> Failure | None:
        """Return None if the command was only stopped or cancelled."""
        if not self._run.stopped_at:
            return None if self._end is End.CANCELLED else self._failure
        # If one rank has crashed, the others may wait for it until somebody cancels the job.
        start = stop.find_stop_start(self._job.status, self._run.stopped_at)
        since = 0.0 if has_failed_task(self._job.output) else start
        errors, output = (
            stop.cut_after_bug(self._relay.read_lines(each, since)) for each in (ERRORS, OUTPUT)
        )
        recent = self._read(errors, output)
        unreported = leave_out_shown(recent, shown, self._job.status) or Failure("", None, [])
        if not stop.has_failed_in_stop(self._job, unreported):
            return None
        is_same = (
            recent.trace and self._failure.trace and recent.trace.lines == self._failure.trace.lines
        )
        return self._failure if is_same else recent  # The whole output has more log lines.

    def _read_after_ranks(self) -> Failure | None:
        """A script may go on after its step, and fail for a reason of its own."""
        lines = self._relay.read_lines(OUTPUT if self._relay.is_mixed else ERRORS)
        later = ranks.find_later_lines(lines)
        if not later or starts_ranks(name_program(self._job.arguments)):
            return None
        return read_outputs([], later, is_mixed=True) if self._relay.is_mixed else read_outputs(later)

    def _report_second(
        self, failure: Failure | None, shown: Sequence[str], last_output: Sequence[str] = ()
    ) -> None:
        """A process of the command has reported a failure, so only another cause is an error."""
        if second := failure and find_second_failure(self._job, failure, shown, last_output):
            # An earlier library or an inner `exec` does not name its exception, so only the node can recognise it.
            self._report(second, counted_since=self._run.started_at if second.trace else 0.0)
        else:
            mark_reported(self._run.own_status)  # Another `exec` may have started this one.

    def _read(self, errors: Sequence[str], output: Sequence[str]) -> Failure:
        errors, output = ranks.remove_rank_lines(errors), ranks.remove_rank_lines(output)
        return read_outputs(errors, output, self._relay.is_mixed)

    def _report(
        self,
        failure: Failure,
        kill: End | None = None,
        is_counted: bool = False,
        counted_since: float = 0.0,
    ) -> None:
        run, job = self._run, self._job._replace(kill=kill)
        report_job(job, failure, run.service, run.severity, run.own_status, is_counted, counted_since)
