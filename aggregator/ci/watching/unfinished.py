"""Says when the jobs of an unfinished run are worth taking in.

A run may wait for an approval or a runner for days, and does not show that one of its jobs has failed meanwhile. Only
its list of jobs does. While a job runs, that list changes with each step, so reading it is not free.
"""

from collections.abc import Collection
from typing import NamedTuple

from aggregator.ci.calls import ListJobs
from aggregator.ci.runs import Run
from aggregator.ci.states.flaky import WEEK
from aggregator.github.calls import Steps, ask

PATIENCE = 30 * 60  # seconds for which running jobs are awaited, since a whole matrix is grouped best
# So many of the newest runs are looked at again, although they have not changed.
EACH_POLL, EACH_SWEEP = 5, 20


class Look(NamedTuple):
    """What the jobs of a run last showed."""

    run: Run
    is_busy: bool  # a job was running
    ended: frozenset[int]  # ids of the jobs that are ready to be taken in


class Unfinished:
    def __init__(self) -> None:
        self._looks: dict[int, Look] = {}  # by id of the run

    def look(self, run: Run, now: int, is_sweep: bool) -> Steps[Look | None]:
        """None: no further job is ready. Otherwise take in the run, and then call `note`."""
        if run.conclusion:
            self._looks.pop(run.id, None)
            return None
        last = self._looks.get(run.id)
        if run.is_ignored or not self._is_due(run, now, is_sweep):
            return None
        jobs = (yield from ask(ListJobs(run))) or ()
        is_busy = any(job.is_running for job in jobs)
        known = last.ended if last else frozenset[int]()
        ended = frozenset(job.id for job in jobs if job.conclusion not in ("", "skipped"))
        if ended - known and (not is_busy or run.status == "waiting" or now - run.started >= PATIENCE):
            return Look(run, is_busy, ended)
        self.note(Look(run, is_busy, known))
        return None

    def note(self, look: Look) -> None:
        self._looks[look.run.id] = look

    def keep(self, ids: Collection[int]) -> None:
        self._looks = {each: look for each, look in self._looks.items() if each in ids}

    def _is_due(self, run: Run, now: int, is_sweep: bool) -> bool:
        if now - run.ended >= WEEK:
            return False
        last, waits = self._looks.get(run.id), run.status != "in_progress"
        if last is None:
            return is_sweep or waits or now - run.started >= PATIENCE
        if waits and (run.status, run.ended) != (last.run.status, last.run.ended):
            return True
        newer = sum(each > run.id for each in self._looks)
        if is_sweep:
            return last.is_busy or newer < EACH_SWEEP
        return waits and not last.is_busy and newer < EACH_POLL
