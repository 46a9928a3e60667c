"""Runs the five workflows on the commits of a plan.

tests    a matrix that lints first, and a gate; each night it has two more jobs
web      a path filter skips its steps, and a newer run cancels it
e2e      takes 4 to 30 minutes, so its runs end out of order
docs     a path filter skips the whole workflow
release  runs on tags
"""

from dataclasses import replace

from tests.month import plan as truth
from tests.month.actions import PlannedAttempt, PlannedJob, PlannedStep, VirtualActions
from tests.month.plan import DAY, HOUR, MINUTE, Commit, Plan

MATRIX = ("test (ubuntu-latest, 3.11)", "test (ubuntu-latest, 3.12)")
NIGHTLY = (*MATRIX, "test (windows-latest, 3.12)", "test (macos-latest, 3.12)")
GATE = "all green"
WORKFLOWS = {  # jobs, their steps, and the most minutes that one takes
    "tests": (MATRIX, (truth.PIP, truth.LINT, truth.UNIT), 12),
    "web": (("web",), (truth.NPM, truth.BUILD, truth.JEST), 6),
    "e2e": (("browser",), (truth.NPM, truth.E2E), 30),
    "docs": (("pages",), (truth.PIP, truth.DOCS), 5),
    "release": (("publish",), (truth.NPM, truth.PUBLISH), 5),
}
CANCELLED = 0.04  # share of all runs that a person cancels
RERUN = 0.03  # share of the red runs

UNAVAILABLE = {
    truth.NPM: "npm error code E503\nnpm error 503 Service Unavailable - GET https://packages.example/npm/react",
    truth.PIP: "Collecting flask\nERROR: Could not install requirement flask because of HTTP error 503 "
    "Server Error: Service Unavailable for url: https://packages.example/pypi/flask-3.0.3.tar.gz",
}
UNPAID = (
    "The job was not started because recent account payments have failed or your spending limit "
    "needs to be increased. Please check the 'Billing & plans' section in your settings"
)


def print_pytest(reasons: dict[str, str]) -> str:
    lines = ["===== test session starts =====", "collected 90 items", "", "===== FAILURES ====="]
    for test, why in reasons.items():
        kind = why.partition(":")[0] if ":" in why else "AssertionError"
        lines += [
            f"_____ {test} _____",
            "",
            f"    def {test}():",
            ">       check(shop)",
            f"E       {why}",
        ]
        lines += ["", f"tests/test_shop.py:17: {kind}"]
    lines += ["===== short test summary info ====="]
    lines += [f"FAILED tests/test_shop.py::{test} - {why}" for test, why in reasons.items()]
    return "\n".join(
        [*lines, f"===== {len(reasons)} failed, {90 - len(reasons)} passed in 61.20s ====="]
    )


def print_jest(reasons: dict[str, str]) -> str:
    lines = ["PASS src/menu.test.ts", "FAIL src/cart.test.ts"]
    for test, why in reasons.items():
        lines += [
            f"  ● cart \u203a {test}",
            "",
            f"    {why}",
            "",
            "      at render (src/cart.ts:9:14)",
            "",
        ]
    return "\n".join(
        [*lines, f"Tests:       {len(reasons)} failed, {30 - len(reasons)} passed, 30 total"]
    )


PRINTERS = {truth.UNIT: print_pytest, truth.E2E: print_pytest, truth.JEST: print_jest}


class Runner:
    def __init__(self, plan: Plan, github: VirtualActions) -> None:
        self.plan, self.github, self.draw = plan, github, github.world.draw("runner")

    def run_all(self) -> None:
        commits, nights = self.plan.commits, range(truth.BEGIN + DAY + 2 * HOUR, truth.END, DAY)
        for commit, until in zip(commits, [*(each.at for each in commits[1:]), truth.END], strict=True):
            title = "Change " + "".join(self.draw.choices("klmnoprstu", k=6))
            self._start("tests", commit, commit.at, title=title)
            self._start("web", commit, commit.at, until, title=title)
            self._start("e2e", commit, commit.at, title=title)
            if "docs" in commit.folders:
                self._start("docs", commit, commit.at, title=title)
            if commit.tag:
                self._start("release", commit, commit.at, title=title, tag=commit.tag)
            for at in (night for night in nights if commit.at <= night < until):
                self._start("tests", commit, at, names=NIGHTLY, title="tests", event="schedule")

    def _start(
        self, workflow: str, commit: Commit, at: int, cancel=truth.END, names=(), **fields
    ) -> None:
        jobs = self._run_jobs(workflow, names or WORKFLOWS[workflow][0], commit, at)
        if at < truth.CALM and self.draw.random() < CANCELLED:
            cancel = min(cancel, self.draw.randrange(at, max(job.ended for job in jobs)))
        jobs = [_cancel(job, cancel) if cancel < job.ended else job for job in jobs]
        attempt = self.github.add_run(workflow, commit.sha, self._with_gate(jobs), **fields)
        if attempt.run.conclusion == "failure" and self.draw.random() < RERUN:
            self._rerun(attempt, commit)

    def _rerun(self, attempt: PlannedAttempt, commit: Commit) -> None:
        """Only the failed jobs, at once or perhaps after the fix."""
        at = attempt.run.ended + self.draw.choice([3 * MINUTE, 20 * MINUTE, 20 * HOUR])
        copies = [replace(job) for job in attempt.jobs if job.conclusion == "success"]
        names = [job.name for job in attempt.jobs if job.conclusion == "failure" and job.name != GATE]
        jobs = self._run_jobs(attempt.run.name, names, commit, at) if names else []
        self.github.add_rerun(attempt.run, at, self._with_gate(copies + jobs, at))

    def _run_jobs(self, workflow: str, names, commit: Commit, at: int) -> list[PlannedJob]:
        draw, jobs = self.draw, []
        flakes = {
            each: draw.choice(names)
            for each in self.plan.flakes
            if at < truth.CALM and draw.random() < each.rate
        }
        for name in names:
            causes = [each for each in flakes if flakes[each] == name]
            causes += [
                each for each in self.plan.breaks if commit.number in each.commits and each.job in name
            ]
            jobs.append(self._refuse(name, at) or self._run_job(workflow, name, commit, at, causes))
        return jobs

    def _run_job(self, workflow: str, name: str, commit: Commit, at: int, causes: list) -> PlannedJob:
        _, commands, minutes = WORKFLOWS[workflow]
        steps, has_failed = [PlannedStep("actions/checkout@v4")], False
        for command in commands:
            if has_failed or (workflow == "web" and "web" not in commit.folders):
                steps.append(PlannedStep(command, "skipped"))
            else:
                steps.append(
                    self._run_step(command, at, [each for each in causes if each.command == command])
                )
                has_failed = steps[-1].conclusion == "failure"
        seconds = (
            (20, 3 * MINUTE) if steps[-1].conclusion == "skipped" else (4 * MINUTE, minutes * MINUTE)
        )
        conclusion = "failure" if has_failed else "success"
        return PlannedJob(name, conclusion, at, at + self.draw.randint(*seconds), tuple(steps))

    def _run_step(self, command: str, at: int, causes: list) -> PlannedStep:
        if command in UNAVAILABLE and self._is_out(truth.REGISTRY, at):
            return PlannedStep(command, "failure", UNAVAILABLE[command])
        if not causes:
            return PlannedStep(command)
        reasons = {each.word: each.reason.format(self.draw.randrange(100, 999)) for each in causes}
        printer = PRINTERS.get(command, lambda lines: "\n".join(lines.values()))
        return PlannedStep(command, "failure", printer(dict(sorted(reasons.items()))), tuple(causes))

    def _with_gate(self, jobs: list[PlannedJob], earliest: int = 0) -> list[PlannedJob]:
        if len(jobs) == 1:
            return jobs
        at = max(earliest, *(job.ended for job in jobs)) + 2
        conclusion = "success" if all(job.conclusion == "success" for job in jobs) else "failure"
        gate = PlannedJob(
            GATE, conclusion, at, at + 4, (PlannedStep('test "$RESULT" = success', conclusion),)
        )
        return [*jobs, self._refuse(GATE, at) or gate]

    def _refuse(self, name: str, at: int) -> PlannedJob | None:
        return (
            PlannedJob(name, "failure", at, at + 3, (), (UNPAID,))
            if self._is_out(truth.SPENDING, at)
            else None
        )

    def _is_out(self, word: str, at: int) -> bool:
        return any(each.word == word and at in each.times for each in self.plan.outages)


def _cancel(job: PlannedJob, at: int) -> PlannedJob:
    """It stops in the last step that it would have reached."""
    ran = [each for each in job.steps if each.conclusion != "skipped"]
    stopped = [PlannedStep(each.command, "cancelled") for each in ran[-1:]]
    steps = (*ran[:-1], *stopped, *job.steps[len(ran) :])
    return PlannedJob(job.name, "cancelled", job.started, at, steps, ("The operation was canceled.",))
