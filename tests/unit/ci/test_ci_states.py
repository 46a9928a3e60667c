"""Which failed jobs are one error, whether it is flaky or broken, and the health of a workflow."""

import random
from functools import reduce

import msgspec
import pytest
from msgspec.structs import replace

from aggregator.base.steps import finish
from aggregator.ci.logs.analyze import Analyzer
from aggregator.ci.logs.facts import read_facts
from aggregator.ci.logs.failures import Attempt, describe_job, find_failures
from aggregator.ci.logs.record import make_records
from aggregator.ci.runs import Job, Run, Scope
from aggregator.ci.states import flaky, health
from aggregator.ci.watching.watch import COUNTED_IN_CURSOR, UNFINISHED, slowdown
from aggregator.cluster.replica import DECISION_BYTES
from aggregator.records.sample import redact_in_steps
from aggregator.signature import sign
from aggregator.state import Decision
from aggregator.state.ci import CiError, Cursor
from tests.fleet.workflows import failing, job_log
from tests.unit.ci_logs import step

START, DAY = 1_800_000_000, 86_400


def run(number, conclusion="failure", commit=None, at=None, **fields):
    started = START + (100 * number if at is None else at)
    made = Run(
        repository="acme/shop", id=number, number=number, path="ci.yml", name="CI", branch="main",
        commit=f"{commit or number}".ljust(40, "f"), conclusion=conclusion, started=started, ended=started + 60,
    )  # fmt: skip
    return replace(made, **fields)


def attempt(number, red=(), green=(), skipped=(), **fields):
    ends = {"failure": red, "success": green, "skipped": skipped}
    jobs = [Job(2**40, name, conclusion) for conclusion, names in ends.items() for name in names]
    return Attempt(run(number, "failure" if red else "success", **fields), jobs)


def after(*attempts):
    error = CiError("acme/shop", run(1).workflow)
    for each in attempts:
        if red := [(job.id, job.name) for job in each.jobs if job.conclusion == "failure"]:
            error = flaky.add_failure(error, each.run, red, ("a" * 40, "b" * 40))
        error = flaky.add_green_jobs(error, each)
    return error


LINUX, MAC = ["test (linux)"], ["test (mac)"]
RELEASE = {"branch": "release", "on_default": False}
STORIES = {
    "green on the same commit": ("flaky", [attempt(1, LINUX), attempt(2, green=LINUX, commit=1)]),
    "green and later red": ("broken", [attempt(1, green=LINUX), attempt(2, LINUX, commit=1)]),
    "other matrix values": ("broken", [attempt(1, LINUX, MAC), attempt(2, LINUX, MAC, commit=1)]),
    "one of two jobs is green": ("broken", [attempt(1, LINUX + MAC), attempt(2, MAC, LINUX)]),
    "both are green": ("fixed", [attempt(1, LINUX + MAC), attempt(2, green=LINUX + MAC)]),
    "skipped matrix": ("broken", [attempt(1, LINUX), attempt(2, green=["lint"], skipped=["test"])]),
    "removed job": ("fixed", [attempt(1, LINUX), attempt(2, green=MAC, skipped=["deploy"])]),
    "earlier run ends later": ("broken", [attempt(2, LINUX), attempt(1, green=LINUX)]),
    "re-run of an old commit": (
        "broken",
        [attempt(2, LINUX), attempt(1, green=LINUX, attempt=2, at=900)],
    ),
    "late re-run": (
        "flaky",
        [attempt(1, MAC), attempt(2, green=MAC), attempt(1, green=MAC, attempt=2, at=900)],
    ),
    "another branch is green": (
        "broken",
        [attempt(1, MAC), attempt(2, green=MAC, at=9 * DAY, **RELEASE)],
    ),
    "abandoned branch": ("fixed", [attempt(1, MAC, **RELEASE), attempt(2, green=MAC, at=9 * DAY)]),
}


@pytest.mark.parametrize("name", STORIES)
def test_runs_decide_between_flaky_and_broken(name):
    phase, attempts = STORIES[name]
    assert after(*attempts).phase == phase


@pytest.mark.long
def test_reading_runs_again_changes_nothing():
    for seed in range(200):
        draw, attempts = random.Random(seed), []
        for number in range(1, 10):
            jobs, cut = draw.sample(LINUX + MAC, 2), draw.randrange(3)
            attempts.append(attempt(number, jobs[:cut], jobs[cut:], commit=draw.randint(1, 30)))
        assert after(*attempts, *attempts[draw.randrange(9) :]) == after(*attempts), seed


def test_flaky_failure_opens_after_three_times_in_a_week_and_closes_after_a_quiet_one():
    def failing_on(*days):
        known = STORIES["green on the same commit"][1]
        return after(
            *known,
            *(attempt(10 + day, LINUX, at=day * DAY) for day in days),
            attempt(99, green=LINUX, at=12 * DAY),
        )

    assert not failing_on(1, 5, 9).is_open
    often = failing_on(1, 5, 9, 10)
    assert flaky.end_if_quiet(often, START + 16 * DAY).is_open
    assert not flaky.end_if_quiet(often, START + 18 * DAY).is_open


@pytest.mark.long
def test_largest_values_fit_into_a_decision():
    long = {"site": "h" * 200, "event": "e" * 99, "name": "ü" * 300, "id": 2**40, "on_default": False}
    jobs = [f"{'é ' * 40} ({number})" for number in range(40)]
    attempts = [attempt(100_000 + n, jobs, branch=f"{n} {'b ' * 50}", **long) for n in range(130)]
    summary = reduce(
        health.add_run, (replace(each.run, path="p" * 400, started=START) for each in attempts), None
    )
    cursor = Cursor(2**40, START, ((2**40, 50),) * UNFINISHED, (2**40,) * COUNTED_IN_CURSOR)
    error = replace(after(*attempts), repository="r" * 140)
    for value in (
        error,
        flaky.add_runners(error, (f"{n} {'r ' * 99}" for n in range(9))),
        summary,
        cursor,
    ):
        assert (
            len(msgspec.msgpack.encode(Decision("ci-workflow", "s" * 160, value, 2**40, "p" * 60)))
            <= DECISION_BYTES
        )


def groups(*logs, job="test", known=None, **fields):
    failures = []
    for log in logs:
        analyzer = Analyzer()
        analyzer.feed(log.encode())
        failures.append(describe_job(run(1, **fields), Job(1, job, "failure"), analyzer.finish()))
    return [sign(each).group for each in make_records(failures, known or {})]


REFUSED = "ConnectionRefusedError: [Errno 111] Connection refused"


@pytest.mark.long
@pytest.mark.parametrize(
    ("one", "other", "same"),
    [
        (failing("test_a"), failing("test_a", why="KeyError: 'x'"), True),
        (failing("test_a[1]"), failing("test_a[2]", "test_a[3]"), True),
        (failing("test_a"), failing("test_b"), False),
        (failing("test_a", "test_b"), failing("test_c", "test_d"), False),
        (failing("test_a", "test_b", why=REFUSED), failing("test_c", "test_d", why=REFUSED), True),
        (job_log("a.c:3:1: error: missing brace"), job_log("a.c:91:7: error: missing brace"), True),
        (job_log("a.c:3:1: error: missing brace"), job_log("a.c:3:1: error: division by zero"), False),
        (
            job_log("ModuleNotFoundError: No module named 'yaml'"),
            job_log("ModuleNotFoundError: No module named 'rich'"),
            False,
        ),
        (job_log(command="./check"), job_log(command="./check").replace("code 1", "code 2"), True),
        (job_log(command="make check"), job_log(command="make deploy"), False),
        (
            job_log("Execution failed for task ':app:lint'."),
            job_log("Execution failed for task ':app:jar'."),
            False,
        ),
    ],
    ids=range(11),
)
def test_failures_are_grouped_by_test_or_key_line(one, other, same):
    assert (groups(one, job="test (3.11)") == groups(other, job="test (3.12)", name="Renamed")) is same


@pytest.mark.long
@pytest.mark.parametrize(
    ("output", "one", "other", "same"),
    [
        ("FAIL: test_a (m.Cart{})\nAssertionError: 1 != 2", "", ".test_a", True),
        ("1) [{}] \u203a c.spec.ts:18:3 \u203a pays", "chromium", "firefox", True),
        ("1) c.spec.ts:{}:3 \u203a pays", "18", "25", True),
        ("test src/a.rs - total (line {}) ... FAILED", "3", "9", True),
        ("Failed Shop.Cart.Adds(x: {}) [1 ms]\nAssert.Equal() Failure", "1", "2", True),
        ("ERROR: Could not find a version for a==9 (from versions: {})", "none", "1.0, 2.0", True),
        ("Compiling {}\n##[error]Process completed with exit code 137.", "serde", "tokio", True),
        ("1 failing\n\n1) Cart\n  {}:\n AssertionError: 1 == 2", "adds", "pays", False),
        ("[FAIL] Operator [It] {}\n--- FAIL: TestSuite (4s)", "scales", "deletes", False),
        ("a.py::{} FAILED [ 9%]\nE   assert 1 == 2", "test_a", "test_b", False),
        ("//{0}:a FAILED in 1s\n//{0}:b FAILED in 1s", "cart", "mail", False),
    ],
)
def test_only_the_cause_tells_errors_apart(output, one, other, same):
    first, second = (groups(step("./check", output.format(each), status=0)) for each in (one, other))
    assert (first == second) is same


def test_title_has_no_duration():
    failures = failures_of({Job(1, "test", "failure"): job_log("--- FAIL: TestTax (4.02s)")})
    assert sign(make_records(failures, {})[0]).title.endswith("TestTax")


def test_runner_in_the_name_of_a_job_is_a_detail():
    assert groups(job_log(), job="Test on ubuntu-latest") == groups(job_log(), job="Test on macos-14")


def test_shards_with_one_reason_are_one_error_and_workflows_stay_apart():
    assert len(set(groups(failing("test_a", why=REFUSED), failing("test_b", why=REFUSED)))) == 1
    assert groups(failing("test_a")) != groups(failing("test_a"), path="nightly.yml")


def test_flaky_test_does_not_hide_a_broken_one():
    known = {groups(failing("test_a"))[0]: CiError("acme/shop", "", "flaky")}
    assert groups(failing("test_a", "test_b"), known=known) == groups(failing("test_b"))


def failures_of(logs):
    """`logs`: by job."""
    steps, answer = find_failures(Attempt(run(1), list(logs)), [], Analyzer), None
    try:
        while True:
            analyzer = Analyzer()
            analyzer.feed(logs[steps.send(answer).job].encode())
            answer = analyzer.finish()
    except StopIteration as end:
        return end.value


def test_gate_that_only_repeats_a_failure_is_no_error():
    test, gate = Job(1, "test", "failure", 100, 200), Job(2, "all green", "failure", 203, 206)
    silent = job_log(command="exit 1")
    assert [each.id for each in failures_of({test: failing("test_a"), gate: silent})] == [1]
    assert [each.id for each in failures_of({gate: silent})] == [2]
    for log, expected in (
        (job_log("Some of the required to succeed jobs failed"), [1]),
        (job_log("##[error]One or more jobs failed"), [1]),
        (job_log("No luck", command='[ "failure" = "success" ] || ./complain'), [1]),
        (job_log("error: the chat refused the token"), [1, 2]),
    ):
        assert [each.id for each in failures_of({test: failing("test_a"), gate: log})] == expected


def test_fixers_can_read_the_key_lines_of_a_redacted_sample():
    line = "run.sh: line 1: jq: command not found"
    (record,) = make_records(failures_of({Job(1, "build", "failure"): job_log(line)}), {})
    assert read_facts(finish(redact_in_steps(record, {}))).message == line


def summary_of(letters):
    runs = [run(n, "success" if each == "g" else "failure") for n, each in enumerate(letters, 1)]
    return reduce(health.add_run, runs + runs, None)


def test_health_comes_from_runs():
    summary = summary_of("grrgrgrr")
    assert health.health_of(summary) == health.Health(3 / 8, 0.0, 60, 150)
    assert summary.red_since == run(7).ended
    assert summary_of("g" + "r" * 200).red_since == run(2).ended
    assert health.health_of(health.add_run(summary, run(8, "success", attempt=2))).flaky_rate == 1 / 8


def test_success_rate_has_fallen_at_twenty_points_until_it_recovers():
    ends = {"rrr": False, "rrrr": True, "rrrr" + "g" * 17: True, "rrrr" + "g" * 20: False}
    assert {end: summary_of("g" * 120 + end).falling for end in ends} == ends
    assert not summary_of("g" + "r" * 20).falling


def test_polling_slows_down_as_the_rate_limit_is_used():
    assert [20 * slowdown(left, 5000) for left in (5000, 2400, 1200, 400)] == [20, 60, 300, 900]


@pytest.mark.parametrize("pattern", ["ci", "ci.yml", ".github/workflows/ci.yml", "tests [all]", "Test*"])
def test_workflow_is_named_by_its_file_or_its_name(pattern):
    workflow = ".github/workflows/ci.yml", "Tests [all]"
    assert Scope(workflows=[pattern]).includes(*workflow)
    assert not Scope(workflows=[pattern]).includes("docs.yml", "Docs")
    assert not Scope(excluded=[pattern]).includes(*workflow)
