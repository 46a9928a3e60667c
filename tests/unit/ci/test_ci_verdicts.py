"""Stories of runs, and the errors that the tracker makes of them."""

import random

import msgspec
import pytest
from msgspec.structs import replace

from aggregator.ci.calls import AnalyzeLog, ListJobs
from aggregator.ci.logs.analyze import Analyzer
from aggregator.ci.runs import Job, Step
from aggregator.ci.states import flaky, health
from aggregator.ci.states.tracker import Tracker
from aggregator.cluster.replica import DECISION_BYTES
from aggregator.github.calls import Compute
from aggregator.signature import sign
from aggregator.state import Decision
from tests.fleet.workflows import job_log
from tests.unit.ci.test_ci_states import DAY, START, run
from tests.unit.ci_logs import analyze

SLOW, WRONG, MISSING = "TimeoutError: no answer in 5 s", "assert 1 == 2", "KeyError: 'price'"


def job(name="test", steps=None, log=""):
    steps = steps or {"Test": "failure" if log else "success"}
    failed = next((step for step in steps if steps[step] == "failure"), "")
    made = Job(0, name, "failure" if failed else "success", step=failed.strip())
    return replace(made, steps=tuple(Step(step.strip(), end) for step, end in steps.items())), log


def failing(name="test", steps=None, **tests):
    lines = [f"FAILED t.py::test_{test} - {why}" for test, why in tests.items()]
    return job(name, steps, job_log("=== short test summary info ===", *lines))


class Story:
    def __init__(self):
        self.tracker, self.runs, self.jobs, self.logs = Tracker({}, {}, Analyzer), [], {}, {}
        self.names = {}  # by group: the tests of its first failure

    def play(self, *jobs, number=0, **fields):
        jobs = jobs or [job()]
        number = number or max((each.number for each in self.runs), default=0) + 1
        made = run(
            number,
            fields.pop("conclusion", "failure" if any(log for _, log in jobs) else "success"),
            **fields,
        )
        self.jobs[made.position] = []
        for each, log in jobs:
            self.logs[len(self.logs) + 1] = log
            self.jobs[made.position].append(replace(each, id=len(self.logs)))
        self.runs.append(made)
        self.take(made)
        return self.verdicts

    def take(self, made):
        steps, answer = self.tracker.examine(made, self.runs), None
        try:
            while True:
                answer = self.answer(steps.send(answer))
        except StopIteration as end:
            examined = end.value
        self.found = examined.found
        for failure, found in zip(examined.failures, examined.found, strict=True):
            assert sign(found.record).group == found.group
            self.names.setdefault(found.group, " ".join(each[11:] for each in failure.job.tests))
        self.tracker.add(examined)

    def answer(self, call):
        match call:
            case ListJobs():
                return self.jobs[call.run.position]
            case AnalyzeLog():
                return analyze(self.logs[call.job.id])
            case Compute(work):
                return work()
        return ()

    @property
    def verdicts(self):
        return {self.names[group]: each.phase for group, each in self.tracker.errors.items()}

    @property
    def error(self):
        return next(iter(self.tracker.errors.values()))

    @property
    def flaky_runs(self):
        (summary,) = self.tracker.summaries.values()
        return round(health.health_of(summary).flaky_rate * len(summary.results))


@pytest.fixture
def ci():
    return Story()


@pytest.fixture
def shaky(ci):
    for phase in ("broken", "broken", "frequent"):
        assert ci.play(failing(a=SLOW)) == {"a": phase}
        ci.play()
    return ci


def manual(title, **fields):
    return {"event": "workflow_dispatch", "title": title, **fields}


def tag(name, **fields):
    return {"branch": name, "is_tag": True, "on_default": False, **fields}


NIGHTLY, SKIPPED = {"event": "schedule"}, job(steps={"Test": "skipped"})
LATER_STEP = job(steps={"Test": "success", "Pack": "failure"}, log=job_log("error: no space"))
EARLIER_STEP = job(steps={"Lint": "failure", "Test": "skipped"}, log=job_log("error: too long"))
LATER_RUNS = {
    "skipped step": ({}, SKIPPED, {}, "broken"),
    "skipped step on the same commit": ({}, SKIPPED, {"commit": 1}, "broken"),
    "a later step fails": ({}, LATER_STEP, {}, "fixed"),
    "an earlier step fails": ({}, EARLIER_STEP, {}, "broken"),
    "step is absent at a push": (NIGHTLY, job(steps={"Quick": "success"}), {}, "broken"),
    "step is absent at night": (NIGHTLY, job(steps={"Quick": "success"}), NIGHTLY, "fixed"),
    "job is absent at a push": (NIGHTLY, job("quick"), {}, "broken"),
    "job is absent at night": (NIGHTLY, job("quick"), NIGHTLY, "fixed"),
    "job is absent in a red run": ({}, failing("quick", b=WRONG), {}, "broken"),
    "step passes at a push": (NIGHTLY, job(), {}, "fixed"),
    "another task": (manual("To production"), job(), manual("To staging", commit=1), "broken"),
    "another task, weeks later": (
        manual("To production"),
        job(),
        manual("To staging", at=20 * DAY),
        "broken",
    ),
    "a push after a task": (manual("To production"), job(), {"title": "Fix it"}, "broken"),
    "a task after a push": ({"title": "Break it"}, job(), manual("To staging"), "broken"),
    "the same task": (manual("Deploy 4f2a9c1 #7"), job(), manual("Deploy 99be01d #8"), "fixed"),
    "by hand, without a title": ({"title": "Break it"}, job(), manual("CI", commit=1), "flaky"),
    "the nightly run by hand": ({**NIGHTLY, "title": "Night 7"}, job(), manual("Night 8"), "fixed"),
    "the next tag": (tag("v1.9.0"), job(), tag("v1.10.0"), "fixed"),
    "the tag of another package": (tag("api-1.0"), job(), tag("web-1.0", at=9 * DAY), "broken"),
    "a push skips the tag's step": (tag("v1.0"), SKIPPED, {"at": 9 * DAY}, "broken"),
    "a push runs it a week later": (tag("v1.0"), job(), {"at": 9 * DAY}, "fixed"),
}


@pytest.mark.long
@pytest.mark.parametrize("name", LATER_RUNS)
def test_only_the_same_step_of_the_same_task_proves_anything(ci, name):
    red, later, fields, phase = LATER_RUNS[name]
    ci.play(failing(a=WRONG), **red)
    assert ci.play(later, **fields)["a"] == phase


def test_steps_with_one_name_stay_apart(ci):
    ci.play(failing(steps={"make": "success", "make ": "failure"}, a=WRONG))
    assert ci.play(job(steps={"make": "success", "make ": "skipped"})) == {"a": "broken"}


def test_workflow_stays_red_while_its_failed_step_is_skipped(ci):
    ci.play(failing(a=WRONG))
    for later, since in ((SKIPPED, run(1).ended), (job(), 0)):
        ci.play(later)
        (summary,) = ci.tracker.summaries.values()
        assert health.with_broken(summary, [ci.error]).red_since == since


def test_older_run_that_ends_late_does_not_replace_the_newest_failure(ci):
    for number in (2, 1):
        ci.play(failing(a=WRONG), number=number)
    assert (ci.error.count, ci.error.run, ci.error.occurrences[-1].position.number) == (2, 2, 2)


def test_step_that_fails_every_night_and_passes_at_pushes_is_broken(ci):
    for after_push in ("fixed", "broken", "broken", "broken"):
        assert ci.play(failing(a=WRONG), **NIGHTLY) == {"a": "broken"}
        assert ci.play() == {"a": after_push}
    assert ci.play(**NIGHTLY) == {"a": "fixed"}


def test_rerun_of_an_old_commit_begins_no_error(ci):
    ci.play(failing(a=WRONG))
    ci.play()
    assert ci.play(failing(b=SLOW), number=1, attempt=2, at=900) == {"a": "fixed"}


def test_each_record_names_the_tests_of_all_jobs_that_share_its_error(ci):
    ci.play(failing("test (mac)", a=WRONG, b=WRONG), failing("test (linux)", a=WRONG, c=WRONG))
    assert [len(each.record.context["ci"]["tests"]) for each in ci.found] == [3, 3]


def test_each_task_that_failed_must_pass(ci):
    for title in ("To production", "To staging"):
        ci.play(failing(a=WRONG), **manual(title))
    assert ci.play(**manual("To staging")) == {"a": "broken"}
    assert ci.play(**manual("To production")) == {"a": "fixed"}


@pytest.mark.parametrize("again", [{"number": 2, "attempt": 2, "at": 900}, {"commit": 2}])
def test_red_run_of_a_commit_from_before_the_fix_opens_nothing(ci, again):
    ci.play(failing(a=WRONG))
    ci.play(failing(a=WRONG, b=WRONG, c=WRONG))
    ci.play()
    assert ci.play(failing(a=WRONG, b=WRONG, c=WRONG), **again) == {"a": "fixed", "b c": "fixed"}
    assert (ci.error.turn, ci.error.count, len(ci.error.starts)) == (2, 3, 1)


def test_third_separate_failure_is_flaky_until_a_quiet_week_and_opens_at_the_next(shaky):
    assert (shaky.error.rate, shaky.flaky_runs) == ((3, 5), 3)
    assert flaky.end_if_quiet(shaky.error, START + 6 * DAY).is_open
    (group,) = shaky.tracker.errors
    shaky.tracker.errors[group] = flaky.end_if_quiet(shaky.error, START + 8 * DAY)
    assert shaky.verdicts == {"a": "flaky"}
    assert shaky.play(failing(a=SLOW), at=90 * DAY) == {"a": "frequent"}


@pytest.mark.parametrize(
    ("red", "days"), [(failing(a=SLOW), 16), (EARLIER_STEP, 1)], ids=["rare", "no test"]
)
def test_other_returns_are_not_flaky(ci, red, days):
    for turn in range(5):
        ci.play(red, at=turn * days * DAY)
        assert ci.error.phase == "broken"
        ci.play(at=turn * days * DAY + 500)


@pytest.mark.long
@pytest.mark.parametrize(("reason", "commits"), [(SLOW.replace("5", "30"), 10), (MISSING, 2)])
def test_flaky_test_breaks_is_fixed_and_stays_known_as_flaky(shaky, reason, commits):
    for _ in range(commits - 1):
        shaky.play(failing(a=reason))
    same = shaky.runs[-1].commit
    assert shaky.play(failing(a=reason), commit=same) == {"a": "frequent"}
    assert shaky.play(failing(a=reason)) == {"a": "broken"}
    assert shaky.error.commits == (run(6).commit, run(7).commit)
    assert shaky.play(number=5, attempt=2, at=DAY) == {"a": "broken"}
    assert shaky.play() == {"a": "fixed"}
    assert shaky.play(failing(a=SLOW)) == {"a": "frequent"}


def test_reason_that_came_and_went_is_known(shaky):
    for each in (failing(a=MISSING), job(), failing(a=MISSING), failing(a=MISSING)):
        assert shaky.play(each) == {"a": "frequent"}
    assert flaky.end_if_quiet(shaky.error, START + 9 * DAY).is_open  # it may be broken


@pytest.mark.long
def test_flaky_test_neither_joins_a_break_nor_breaks_beside_it(shaky):
    for _ in range(12):
        assert shaky.play(failing(a=SLOW, b=WRONG, c=WRONG)) == {"a": "frequent", "b c": "broken"}
        shaky.play(failing(b=WRONG, c=WRONG))
    assert shaky.flaky_runs == 3


def test_failure_beside_another_test_counts_towards_flaky(ci):
    for red in (failing(a=WRONG, z=SLOW), failing(z=SLOW)):
        ci.play(red)
        ci.play()
    assert ci.play(failing(b=WRONG, z=SLOW)) == {"a z": "fixed", "z": "frequent", "b": "broken"}


@pytest.mark.long
@pytest.mark.parametrize("reason", [SLOW, WRONG])
@pytest.mark.parametrize("tests", ["ab", "abcdefg"])
def test_tests_that_always_flake_together_keep_one_error(ci, tests, reason):
    for _ in range(7):
        ci.play(failing(**dict.fromkeys(tests, reason)))
        ci.play()
    assert ci.verdicts == {" ".join(tests): "frequent"}


def test_test_that_begins_in_a_red_job_gets_its_own_error_and_line(ci):
    ci.play(failing(a=WRONG, b=WRONG))
    assert ci.play(failing(b=WRONG)) == {"a b": "broken"}
    assert ci.play(failing(b=WRONG, c=MISSING)) == {"a b": "broken", "c": "broken"}
    assert [MISSING in each.record.message for each in ci.found] == [False, True]
    assert len({each.key for each in ci.found}) == 2
    assert ci.play(failing(c=MISSING)) == {"a b": "broken", "c": "broken"}
    assert ci.play() == {"a b": "fixed", "c": "fixed"}


def test_new_test_avoids_the_issue_of_an_old_one_which_may_be_declined(ci):
    ci.play(failing(a=WRONG))
    ci.play()
    assert ci.play(failing(a=WRONG, b=WRONG)) == {"a": "fixed", "a b": "broken"}


def test_matrix_jobs_with_a_test_in_common_share_an_error(ci):
    assert len(ci.play(failing("test (mac)", b=WRONG), failing("test (linux)", a=WRONG, b=WRONG))) == 1


@pytest.mark.long
def test_hundreds_of_tests_in_any_order_are_one_error_that_fits_into_a_decision(ci):
    draw = random.Random(1)
    for _ in range(3):
        tests = {f"{'n' * 200}{each}": WRONG for each in draw.sample(range(900), 120)}
        ci.play(failing(**tests), site="h" * 100)
    for _ in range(16):
        ci.play(
            *(failing(f"test ({'x' * 80}{each})", **{min(tests): WRONG}) for each in range(40)),
            failing(**{min(tests): WRONG}),
        )
    assert len(ci.verdicts) == 1
    assert (
        len(msgspec.msgpack.encode(Decision("ci-error", "s" * 60, ci.error, 2**40, "p" * 60)))
        <= DECISION_BYTES
    )
    ci.play()
    assert ci.error.phase == "fixed"


@pytest.mark.long
def test_reading_the_last_runs_again_changes_no_verdict():
    def verdicts(ci):
        return {group: (each.phase, each.turn, each.count) for group, each in ci.tracker.errors.items()}

    for seed in range(60):
        draw, ci = random.Random(seed), Story()
        for _ in range(14):
            tests = {test: draw.choice([SLOW, WRONG]) for test in "abc" if draw.random() < 0.25}
            ci.play(failing(**tests) if tests else job())
        before = verdicts(ci)
        for each in ci.runs[-3:]:
            ci.take(each)
        assert verdicts(ci) == before, seed
