"""Adds workflow runs to the virtual GitHub. They are planned ahead, and each answer shows what has happened so far."""

from bisect import bisect_right
from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

import msgspec
from msgspec.structs import asdict, replace

from aggregator.base.text import rfc3339
from aggregator.ci import calls
from aggregator.ci.runs import Job, Run
from aggregator.github.calls import AddLabels
from node.ci.actions import WireJob, job_of
from tests.simulation import checks
from tests.simulation.github import Faults, VirtualGitHub
from tests.simulation.world import World
from tests.unit.ci_logs import step

REPOSITORY = "acme/app"
FIRST_ID = 20_000_000_000  # of runs and jobs; it needs as many bytes as a real one


class PlannedStep(NamedTuple):
    command: str
    conclusion: str = "success"
    output: str = ""
    causes: tuple = ()  # why it really failed


@dataclass
class PlannedJob:
    name: str
    conclusion: str
    started: int
    ended: int
    steps: tuple[PlannedStep, ...] = ()  # none: no runner took it
    annotations: tuple[str, ...] = ()
    id: int = 0

    def show(self, now: float) -> Job:
        """It looks queued until it ends, so the filer may take in a matrix job by job."""
        wire = {"id": self.id, "name": self.name, "started_at": rfc3339(self.started)}
        if self.ended <= now:
            steps = [
                {"name": f"Run {each.command}", "conclusion": each.conclusion} for each in self.steps
            ]
            wire |= {"conclusion": self.conclusion, "completed_at": rfc3339(self.ended), "steps": steps}
        return job_of(msgspec.convert(wire, WireJob))

    @property
    def log(self) -> str:
        ran = (each for each in self.steps if each.conclusion != "skipped")
        return "".join(
            step(each.command, each.output, int(each.conclusion == "failure")) for each in ran
        )


@dataclass
class PlannedAttempt:
    run: Run  # as it ends
    jobs: list[PlannedJob]

    def show(self, now: float) -> Run:
        return self.run if self.run.ended <= now else self._unfinished

    @cached_property
    def _unfinished(self) -> Run:
        changes = {"conclusion": "", "status": "in_progress", "ended": self.run.started}
        return msgspec.convert(asdict(self.run) | changes, Run)


class VirtualActions(VirtualGitHub):
    def __init__(self, seed: int = 1) -> None:
        super().__init__(World(seed), Faults(), REPOSITORY)
        self.on_change = lambda: checks.one_open_issue_per_root(self)
        self.runs: list[list[PlannedAttempt]] = []
        self.jobs: list[PlannedJob] = []
        self.workflows: dict[str, str] = {}
        self._refs: dict[str, str] = {}
        self._numbers: dict[str, int] = {}

    def add_run(
        self, workflow: str, commit: str, jobs: list[PlannedJob], tag="", **more
    ) -> PlannedAttempt:
        """Add runs in the order in which they begin."""
        path, outcome = f".github/workflows/{workflow}.yml", self._add_jobs(jobs)
        self.workflows[path] = workflow
        self._numbers[path] = self._numbers.get(path, 0) + 1
        self._refs[f"tags/{tag}" if tag else "heads/main"] = commit
        started = min(job.started for job in jobs)
        fields = {
            "repository": REPOSITORY,
            "site": f"https://github.example/{REPOSITORY}",
            "id": FIRST_ID + len(self.runs),
            "number": self._numbers[path],
            "path": path,
            "name": workflow,
            "branch": tag or "main",
            "on_default": not tag,
            "commit": commit,
            "created": started,
            "started": started,
        }
        # An earlier release ignores the fields that it does not know.
        self.runs.append([PlannedAttempt(msgspec.convert(fields | outcome | more, Run), jobs)])
        return self.runs[-1][0]

    def add_rerun(self, run: Run, started: int, jobs: list[PlannedJob]) -> None:
        again = replace(run, attempt=run.attempt + 1, started=started, **self._add_jobs(jobs))
        self.runs[run.id - FIRST_ID].append(PlannedAttempt(again, jobs))

    def _add_jobs(self, jobs: list[PlannedJob]) -> dict:
        """Returns how and when their run ends."""
        for job in jobs:
            job.id = FIRST_ID + len(self.jobs)
            self.jobs.append(job)
        conclusions = {job.conclusion for job in jobs}
        worst = next((each for each in ("cancelled", "failure") if each in conclusions), "success")
        return {"conclusion": worst, "ended": max(job.ended for job in jobs)}

    def _do(self, call):
        now = self.world.now
        match call:
            case calls.ListRuns():
                return self._list_runs(call)
            case calls.ListWorkflows():
                return dict(self.workflows)
            case calls.ReadRun():
                return self._show_latest(self.runs[call.id - FIRST_ID][: call.attempt or None])
            case calls.ListJobs(run=run):
                jobs = self.runs[run.id - FIRST_ID][run.attempt - 1].jobs
                return tuple(job.show(now) for job in jobs if job.started <= now)
            case calls.ListAnnotations():
                return self.jobs[call.job.id - FIRST_ID].annotations
            case calls.ReadWorkflow():  # it sets no time limit, and allows no job to fail
                return f"name: {call.run.name}\njobs:\n  test:\n    runs-on: ubuntu-latest\n"
            case calls.AnalyzeLog():
                analyzer = call.new_analyzer("")
                analyzer.feed(self.jobs[call.job.id - FIRST_ID].log.encode())
                return analyzer.finish()
            # 125679bd lacks the first call, and its virtual GitHub the second.
            case _ if type(call).__name__ == "ReadRef":
                return self._refs.get(call.ref, "")
            case AddLabels(number=number):
                return self.label(
                    number, *dict.fromkeys((*self.issues[number].issue.labels, *call.labels))
                )
            case _:
                return super()._do(call)

    def _list_runs(self, call: calls.ListRuns) -> calls.RunPage:
        now, size = self.world.now, getattr(call, "size", 100)
        runs = self.runs[: bisect_right(self.runs, now, key=lambda each: each[0].run.created)][::-1]
        if call.path:
            runs = [each for each in runs if each[0].run.path == call.path]
        end = call.page * size
        return calls.RunPage(
            tuple(map(self._show_latest, runs[end - size : end])), end < len(runs), int(now)
        )

    def _show_latest(self, attempts: list[PlannedAttempt]) -> Run:
        now = self.world.now
        return [each for each in attempts if each.run.started <= now][-1].show(now)
