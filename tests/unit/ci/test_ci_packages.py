"""A CI failure names the packages that have changed since the last green run."""

import msgspec
import pytest
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.ci.calls import AnalyzeLog, ListJobs, ReadRun
from aggregator.ci.issues.text import why_reopened
from aggregator.ci.logs.analyze import Analyzer
from aggregator.ci.logs.facts import read_facts
from aggregator.ci.logs.packages import list_changed_packages
from aggregator.ci.runs import Job
from aggregator.ci.states import flaky
from aggregator.ci.states.tracker import Tracker
from aggregator.github.calls import Compute
from aggregator.github.failures import Failure, NotSent
from aggregator.pulls.agent.history import History, add_history
from aggregator.pulls.fix import Reported
from aggregator.signature import sign
from aggregator.state import SharedState, kinds
from aggregator.state.ci import CiError, SinceGreen
from tests.unit.ci_logs import CHANGED_PACKAGES, INSTALLERS, RUN, analyze, install_step, record_of, step
from tests.unit.pull_desk import FIX

FAILURE = "FAILED test_cart.py::test_total - assert 1 == 2"


@pytest.mark.parametrize("installer", INSTALLERS)
def test_real_output_shows_three_of_100_packages_but_not_the_project(installer):
    before, after = (analyze(install_step(installer, each)).installed for each in ("green", "red"))
    assert len(before.versions) == len(after.versions) == 100
    assert list_changed_packages(before, after, "shop", "") == CHANGED_PACKAGES


@pytest.mark.parametrize(
    ("output", "version"),
    [
        ("Successfully installed A_b-1.0\n - a-b==1.0\n + a-b==1!2.0rc1+cpu", "1!2.0rc1+cpu"),
        ("#8 12.34 Successfully installed a-b-1.0", "1.0"),
        ("  - Downgrading a-b (3.0.2 -> 2.1.5)", "2.1.5"),
        ("  • Updating a.b (1.0 -> 2.0)", "2.0"),
        ("Collecting a-b>=1\n  Building wheel for a_b (setup.py)\nSuccessfully installed a-b-1", "1"),
        ("Processing ./wheels/a_b-1-py3-none-any.whl (from shop)\nSuccessfully installed a-b-1", "1"),
        ("Processing ./dist/a_b-1-py3-none-any.whl\nSuccessfully installed a-b-1", None),
        ("Processing d:\\a\\dist\\a_b-1-py3-none-any.whl\nSuccessfully installed a-b-1", None),
        ("Processing ./.\n  Building wheel for a_b (setup.py)\nSuccessfully installed a-b-1", None),
        ("Collecting a-b @ git+file:/x\n  Building wheel for a_b\nSuccessfully installed a-b-1", None),
        ("  Running setup.py develop for a-b\nSuccessfully installed a-b-1", None),
        ("  - Installing a-b (0.3 17029da)", None),
        ("  Successfully installed flit_core-4.2.0", None),
        ("Successfully installed @all-1.0 a-latest <b>-1 a-1.0](x) a-*** ä-1", None),
    ],
)
def test_only_valid_published_packages_count_and_the_last_installation_wins(output, version):
    assert analyze(step("make", output)).installed.versions == ({"a-b": version} if version else {})


def test_long_lists_are_read_whole_up_to_2000_packages():
    lists = [installed(" ".join(f"{name}-{n}-1.10" for n in range(1_500))) for name in "ab"]
    assert list(analyze(lists[0]).installed.versions.values()) == ["1.10"] * 1_500
    assert len(analyze("".join(lists)).installed.versions) == 2_000


def installed(packages):
    return step("pip install .", f"Successfully installed {packages}", status=0)


def failed(packages, output=FAILURE):
    return installed(packages) + step("pytest", output)


class Ci:
    """A tracker, and the answers that GitHub would give to it."""

    def __init__(self):
        self.tracker = Tracker({}, {}, lambda since: Analyzer(since=since))
        self.runs, self.jobs, self.logs, self.downloads = [], {}, [], 0

    @property
    def error(self):
        (error,) = self.tracker.errors.values()
        return error

    def play(self, conclusion, *logs, names=("test (3.11)", "test (3.12)"), **fields):
        number = len(self.runs) + 1
        usual = {"id": number, "number": number, "commit": str(number) * 40, "started": number}
        run = replace(RUN, conclusion=conclusion, **usual | fields)
        self.jobs[run] = [Job(len(self.logs) + n + 1, names[n], conclusion) for n in range(len(logs))]
        self.logs += logs
        examined = self.drive(self.tracker.examine(run, self.runs))
        self.tracker.add(examined)
        self.runs.append(run)
        return examined.found

    def drive(self, steps):
        answer = None
        try:
            while True:
                answer = self.answer(
                    steps.throw(answer) if isinstance(answer, Failure) else steps.send(answer)
                )
        except StopIteration as end:
            return end.value

    def answer(self, call):
        match call:
            case Compute():
                return call.work()
            case ListJobs():
                return self.jobs[call.run]
            case ReadRun():
                return self.runs[-1]
            case AnalyzeLog():
                self.downloads += 1
                log = self.logs[call.job.id - 1]
                return analyze(log) if "\n" in str(log) else log


@pytest.fixture
def ci():
    return Ci()


def test_first_result_stays_until_the_error_returns_and_costs_one_log(ci):
    ci.play("success", installed("a-1 gone-1 shop-1"))
    ci.play("failure", failed("a-2 new-1 shop-2"))
    (found,) = ci.play("failure", failed("a-3"))
    assert ci.error.packages == read_facts(found.record).since_green.packages == ("a 1 → 2",)
    assert sign(found.record).group == sign(record_of("pytest", FAILURE)).group
    assert ci.downloads == 3
    ci.play("success", installed("a-3"))
    ci.play("failure", failed("a-3"))
    assert "Since" not in why_reopened(ci.error)


def test_ten_packages_are_named_beginning_with_the_stack_trace(ci):
    names = [*(f"a{n}" for n in range(10)), "PyYAML", "z_b", "openai"]
    trace = [
        "/lib/site-packages/a9/x.py:3: DeprecationWarning: old",
        '  File "/lib/site-packages/yaml/x.py", line 1, in load',
        ".venv/lib/site-packages/z_b.py:12: in call",
        *["more output"] * 70,
        "ValueError: openai has no such model",
    ]
    ci.play("success", installed(" ".join(f"{name}-1" for name in names)))
    ci.play("failure", failed(" ".join(f"{name}-2" for name in names), "\n".join(trace)))
    assert "green run: pyyaml 1 → 2, z-b 1 → 2, " in why_reopened(ci.error)
    assert "openai 1 → 2, a0 " in why_reopened(ci.error)
    assert why_reopened(ci.error).endswith(", and 3 more.")


def test_job_is_compared_with_the_same_matrix_values(ci):
    ci.play("success", installed("a-1"), installed("a-2"))
    ci.play("failure", failed("a-4"), failed("a-3"), names=("test (3.13)", "test (3.12)"))
    assert ci.error.packages == ("a 2 → 3",)


def test_jobs_that_share_a_name_are_not_compared(ci):
    ci.play("success", installed("a-1"), installed("a-2"), names=("test", "test"))
    ci.play("failure", failed("a-2"), names=("test",))
    assert not ci.error.packages


def test_nightly_job_is_not_compared_with_a_push_that_lacks_it(ci):
    ci.play("success", installed("a-1"), event="schedule")
    ci.play("success", installed("a-2"), names=("lint",))
    ci.play("failure", failed("a-3"), event="schedule", commit="2" * 40)
    assert ci.error.since_green == SinceGreen(("1" * 40, "2" * 40), ("a 1 → 3",))


def test_green_push_that_skipped_the_job_is_passed_over(ci):
    ci.play("success", installed("a-1"))
    ci.play("success", installed("a-2"), names=("docs",))
    ci.play("failure", failed("a-3"))
    assert ci.error.packages == ("a 1 → 3",)


@pytest.mark.parametrize("log", [failed("a-1"), step("tox", FAILURE)], ids=["versions", "no versions"])
@pytest.mark.parametrize(("first_job", "green"), [("nightly", "1" * 40), ("lint", "")])
def test_commit_is_not_cleared_by_a_green_run_that_skipped_the_job(ci, log, first_job, green):
    ci.play("success", installed("a-1"), names=(first_job,))
    ci.play("success", installed("a-1"), names=("lint",))
    ci.play("failure", log, names=("nightly",), event="schedule", commit="2" * 40)
    assert ci.error.commits == (green, "2" * 40)


def test_red_rerun_is_compared_with_its_green_attempt(ci):
    ci.play("success", installed("a-1"))
    ci.play("failure", failed("a-2"), id=1, number=1, attempt=2, commit="1" * 40)
    assert ci.error.since_green == SinceGreen(("1" * 40, "1" * 40), ("a 1 → 2",))


@pytest.mark.parametrize("log", ["it has expired", NotSent(Reason.GITHUB_AWAY), "no versions\n"])
def test_useless_green_log_costs_only_the_list(ci, log):
    ci.play("success", log)
    ci.play("failure", failed("a-2"))
    assert (ci.error.phase, ci.error.packages) == ("broken", ())


def test_red_log_without_versions_costs_no_further_log(ci):
    ci.play("success", installed("a-1"))
    ci.play("failure", step("tox", FAILURE))
    assert ci.downloads == 1


def test_large_error_names_fewer_packages():
    large = CiError("acme/shop", "ci", tests="t" * 3_000)
    error = flaky.add_packages(large, SinceGreen(packages=("p" * 100,) * 10))
    assert len(msgspec.msgpack.encode(error)) <= flaky.ERROR_BYTES
    assert 0 < len(error.packages) == 10 - error.more_packages


@pytest.mark.parametrize("commit", ["1" * 40, "2" * 40])
def test_task_names_the_packages_and_blames_only_a_new_commit_with_or_without_a_node(ci, commit):
    ci.play("success", installed("a-1"))
    (found,) = ci.play("failure", failed("a-2"), commit=commit)
    shared = SharedState()
    shared.put_decision(shared.decide(*kinds.CI_ERROR.change(found.group, value=ci.error), "filer"))
    for history in (
        History("acme/shop", commit, shared, found.group),
        History("acme/shop", commit, SharedState(), since_green=read_facts(found.record).since_green),
    ):
        task = ci.drive(add_history(replace(FIX, reported=Reported(commit=commit)), history)).task
        assert "Since the last green run: a 1 → 2." in task
        assert ("same commit" in task) == ("# Commits" not in task) == (commit == "1" * 40)
