"""Which changes only a run of CI can prove."""

from types import SimpleNamespace

from msgspec.structs import replace

from aggregator.pulls.agent.turns import needs_second_turn
from aggregator.pulls.checks.comparison import CheckRun, Result, compare_runs, is_proven
from aggregator.pulls.checks.judge import why_doubt, why_wrong
from aggregator.pulls.checks.proof import Runs
from aggregator.pulls.checks.unproven import is_build_file, passes_check, weigh_change
from aggregator.pulls.files.scratch import find_scratch
from aggregator.pulls.fix import Change, Checked, Reported, script
from aggregator.pulls.fixers.engine import complete_task, engine_fix
from aggregator.pulls.proposing.description import describe_check
from aggregator.pulls.rounds.red_checks import RedCheck
from aggregator.pulls.rounds.revision import Briefing
from node.pulls.cli.try_fix import print_suggestion
from node.sandbox.steps import select_tests
from tests.unit.ci_logs import WORKFLOW, record_of

FIX = engine_fix(("engine",), ("pytest",), record_of("docker build .", "ERROR: failed to solve: a.py"))
OF_PROGRAM = replace(FIX, reported=Reported())
IMAGE, CODE = Change("Dockerfile", b"COPY ./start.sh .\n"), Change("till.py", b"TAX = 1\n")
OLD = CheckRun(True, tests={"test_old": Result("passed")})
RED = CheckRun(True, tests=OLD.tests | {"test_new": Result("failed")})
GREEN = CheckRun(True, tests=OLD.tests | {"test_new": Result("passed")})
NO_NEW_TEST, NEW_TEST = Runs(OLD, OLD, OLD), Runs(OLD, RED, GREEN)
JOB = Change(WORKFLOW, b"")
SHOWN = replace(FIX, reported=Reported(lines=("no file dev.txt",), tests=("test_new",), from_ci=True))
STOPPED = CheckRun(False, "ERROR: no file dev.txt")
BAD_STEP = replace(STOPPED, tests=OLD.tests)


def weigh(fix, runs, *changes):
    comparison = compare_runs(*runs, fix.reported)
    checked = Checked(is_proven(*runs, comparison), True, changes, "", comparison=comparison)
    checked = replace(checked, failures=runs.after.printed_failures)
    if not passes_check(checked, runs, fix, {CODE.path: ""}):
        return replace(checked, failed_before=True, passed_after=False)
    return weigh_change(checked, runs, fix, {})


def test_build_files_are_known_by_their_usual_names():
    images = "Dockerfile a/Dockerfile.prod Dockerfile-dev api.Dockerfile Containerfile .dockerignore"
    assert all(map(is_build_file, [*images.split(), WORKFLOW, "a/action.yml", "docker-compose.ci.yml"]))
    others = ["test_dockerfile.py", "dockerfile.go", "Dockerfile.md", "dockerfile/a.txt", "ci.yml"]
    assert not any(map(is_build_file, others))


def test_change_of_a_build_file_needs_approval_after_one_turn_whatever_else_it_has():
    for runs in (NO_NEW_TEST, NEW_TEST):
        for changes in ([IMAGE], [Change(WORKFLOW, b""), CODE]):
            checked = weigh(FIX, runs, *changes)
            text = "\n".join(each.text for each in describe_check(FIX, checked))
            assert (why_wrong(checked), needs_second_turn(FIX, checked)) == ("", False)
            assert "only a run of CI" in why_doubt(checked)
            assert "unproven" in text
            assert "test_new" not in text
            assert "Without the change" not in text


def test_workflow_is_not_a_test_whatever_its_name():
    assert select_tests(FIX, (Change(".github/workflows/test.yml", b""),)) == ()


def test_handler_that_hides_the_error_is_still_pointed_out():
    hiding = Change("till.py", b"try:\n    pay()\nexcept Exception:\n    pass\n")
    assert "may hide the error" in why_doubt(weigh(FIX, NO_NEW_TEST, IMAGE, hiding))


def test_change_of_code_and_error_of_a_program_still_need_a_test():
    for fix, change in ((FIX, CODE), (OF_PROGRAM, IMAGE)):
        assert why_wrong(weigh(fix, NO_NEW_TEST, change)) == "the check passes even without the fix"
    assert "3. Add a test" in complete_task(OF_PROGRAM, FIX.check, [])
    assert "For any other change, add a test" in complete_task(FIX, FIX.check, [])
    assert "add no test" in complete_task(FIX, FIX.check, [], needs_ci=True)


def test_check_that_shows_the_failure_decides():
    fix = replace(FIX, reported=Reported(tests=("test_new",), from_ci=True))
    repaired = weigh(fix, Runs(RED, RED, GREEN), IMAGE)
    assert (why_wrong(repaired), why_doubt(repaired)) == ("", "")
    assert why_wrong(weigh(fix, Runs(RED, RED, RED), IMAGE))


def test_only_a_workflow_change_may_leave_the_check_failing_as_before():
    printed = CheckRun(False, "FAIL test_new", printed_failures=(("test_new", ""),))
    same = [Runs(run, run, run) for run in (RED, STOPPED, BAD_STEP, printed)]
    line_test = (
        replace(RED, tests=RED.tests | {"test_line": Result(each)}) for each in ("failed", "passed")
    )
    for runs in (*same, Runs(RED, *line_test)):
        checked = weigh(SHOWN, runs, JOB)
        text = "\n".join(each.text for each in describe_check(SHOWN, checked))
        assert (why_wrong(checked), needs_second_turn(SHOWN, checked)) == ("", False)
        assert "unproven" in why_doubt(checked)
        assert not any(claim in text for claim in ("test_line", "passes", "does not show"))
        assert why_wrong(weigh(SHOWN, runs, IMAGE))
    of_program = replace(SHOWN, reported=Reported(tests=("test_new",)))
    for runs in same:
        assert why_wrong(weigh(SHOWN, runs, CODE))
        assert why_wrong(weigh(of_program, runs, JOB))


def test_workflow_change_is_refused_if_the_check_gets_worse_or_could_hide_broken_code():
    unloaded = CheckRun(True, tests={"test_new.py": Result("unloaded", "OSError")})
    for baseline, after in (
        (unloaded, unloaded),
        (BAD_STEP, STOPPED),
        (BAD_STEP, replace(BAD_STEP, timed_out=True)),
        (RED, replace(RED, succeeded=False)),
        (RED, replace(RED, tests=RED.tests | {"test_new": Result("error", "NameError: x")})),
        (STOPPED, CheckRun(False, "SyntaxError")),
        (STOPPED, STOPPED),
    ):
        assert why_wrong(weigh(SHOWN, Runs(baseline, baseline, after), JOB, CODE))


def test_workflow_change_keeps_the_proof_of_a_repaired_test():
    checked = weigh(SHOWN, Runs(RED, RED, GREEN), JOB, CODE)
    assert (checked.proof.test, why_doubt(checked)) == ("test_new", "")


def test_command_of_a_workflow_that_may_be_broken_is_not_recommended(capsys):
    fixing = SimpleNamespace(extra=(), repository="acme/shop")
    files = SimpleNamespace(suggest=lambda _: SimpleNamespace(scripts=["pytest"]))
    for change, passed, is_advised in ((CODE, True, True), (JOB, True, False), (CODE, False, False)):
        checked = Checked(True, passed, (change,), "", check=(script("", "pytest"),), tests_run=1)
        print_suggestion(fixing, files, record_of("pytest", STOPPED.output), checked)
        assert ("config set" in capsys.readouterr().err) is is_advised


def test_project_without_tests_passes_unless_the_change_breaks_its_check():
    empty, broken = CheckRun(False, "no tests ran", {}), CheckRun(False, "pip: error")
    for change, after, passes in ((IMAGE, empty, True), (IMAGE, broken, False), (CODE, empty, False)):
        checked = Checked(True, True, (change,), "")
        assert passes_check(checked, Runs(empty, empty, after), FIX, {}) is passes


def test_round_after_a_failed_job_is_unproven_only_if_it_changes_a_build_file():
    red = [RedCheck("image", "failed to solve")]
    for jobs, draft, is_unproven in ((red, CODE, True), (red, IMAGE, False), ([], CODE, False)):
        fix = Briefing(red=jobs, changes=(draft,)).revise(OF_PROGRAM)
        assert weigh(fix, NEW_TEST, CODE, IMAGE).is_unproven is is_unproven


def test_new_dockerfile_and_the_file_that_it_copies_are_not_scratch_files():
    changes = [replace(IMAGE, path="Dockerfile.prod"), Change("start.sh", b""), Change("x.sh", b"")]
    assert find_scratch(changes, {}, ()).likely == {"x.sh"}
