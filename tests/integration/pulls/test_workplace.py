"""The check runs before an engine starts, and the engine works where it ran."""

import ast
import sys
import tarfile

import pytest
from msgspec.structs import replace

from aggregator.pulls.checks.judge import why_doubt, why_wrong
from aggregator.pulls.fix import TAG_HEADER, Change, Comparison, Fix, script
from aggregator.pulls.fixers.engine import engine_fix
from aggregator.pulls.proposing.proposal import body
from node import sandbox
from node.sandbox.start import PARTS
from tests.integration.projects import changed_files, check_fix
from tests.integration.pulls.fixers.test_engine import EXPLAIN, PROJECT, PROVE, REPAIR
from tests.integration.pulls.test_sandbox import TOP, entry, pack, repository
from tests.needs import needs_sandbox
from tests.unit.pull_desk import PullDesk, PullGitHub
from tests.unit.pulls.fixers.test_engine_fix import RECORD

UNITTEST = "python -m unittest"
CASE = "import unittest\nclass T(unittest.TestCase):\n    def test_it(self): %s\n"
RED = PROJECT | {"test_a.py": CASE % "self.fail()"}
NOTE = 'exec >"$TMPDIR/explanation"'


def plan(check, *lines, record=RECORD, **fields):
    return replace(engine_fix(script("", *lines), script("", check), record), **fields)


@pytest.mark.parametrize(
    ("check", "files", "why"),
    [
        ("absent-tool", PROJECT, "absent-tool: not found"),
        ("pip install --no-index absent", PROJECT, "No matching distribution"),
        (UNITTEST, {"deep/test_a.py": CASE % "pass"}, "finds none"),
        (UNITTEST, {"test_a.py": "import absent"}, "No module named 'absent'"),
        (UNITTEST, {"test_a.py": CASE % "raise OSError('no database')"}, "no database"),
        (UNITTEST, {"test_a.py": CASE % "self.skipTest('')"}, "skips every test"),
        (f"{UNITTEST}; echo untidy; false", RED, "untidy"),
    ],
)
@pytest.mark.long
@needs_sandbox
async def test_engine_does_not_start_if_the_check_cannot_run(check, files, why):
    checked = await check_fix(plan(check, EXPLAIN), files)
    assert why in checked.cannot_run
    assert not checked.explanation


@pytest.mark.long
@needs_sandbox
async def test_missing_python_and_slow_check_are_reasons(tmp_path):
    assert "Python 3.99" in (await check_fix(plan(UNITTEST, pythons=("3.99",)), PROJECT)).cannot_run
    limits = sandbox.LIMITS._replace(seconds=30)
    checked = await sandbox.check(
        plan("sleep 1000"), repository(tmp_path), {}, (), sandbox.Network(), limits
    )
    assert "still ran after" in checked.cannot_run


@pytest.mark.parametrize(
    ("check", "tests", "prove"),
    [
        (UNITTEST, {}, PROVE),
        (UNITTEST, {"test_a.py": "import mean\n" + CASE % "mean.mean([])"}, ""),
        (UNITTEST, {"test_a.py": "import mean; mean.mean([])\n" + CASE % "pass"}, ""),
        ("python -c 'import mean; mean.mean([])'", {}, ""),
    ],
)
@pytest.mark.long
@needs_sandbox
async def test_check_without_tests_or_with_the_reported_error_does_run(check, tests, prove):
    files = {"mean.py": PROJECT["mean.py"], **tests}
    assert why_wrong(await check_fix(plan(check, REPAIR, prove), files)) == ""


@pytest.mark.long
@needs_sandbox
async def test_only_the_red_test_that_ci_reported_proves_a_fix():
    files = PROJECT | {"limit.py": "N = 1", "test_a.py": "import limit\n" + CASE % "assert limit.N > 1"}
    for name, is_proven in (("test_it (test_a.T)", True), ("test_it (test_b.T)", False)):
        record = replace(RECORD, context={"ci": {"workflow": "ci.yml", "tests": [name]}})
        checked = await check_fix(plan(UNITTEST, "echo N = 2 >limit.py", record=record), files)
        assert (not why_wrong(checked)) is is_proven


@pytest.mark.long
@needs_sandbox
async def test_description_names_the_check_that_ran_and_all_findings():
    lines = f'grep -q "tests: {UNITTEST}" "$0"', REPAIR, PROVE, "rm test_mean.py", "touch repro.py"
    end = 'git add -A; git commit -qm Fix; echo 7 >"$TMPDIR/cents"; echo out of money; false'
    fix = plan("absent-tool", *lines, end, other_checks=(script("", f"{UNITTEST} -f"),))
    checked = await check_fix(fix, RED)
    assert set(changed_files(checked)) == {"mean.py", "test_empty.py", "test_mean.py"}
    assert (checked.cents, checked.tests_run) == (7, 2)
    assert "test_one" in why_doubt(checked)
    text = body(PullDesk(PullGitHub()).proposal(checked, fix))
    for shown in (UNITTEST, "still fail: `test_a.T", "stay out: `repro.py`", "out of money", "`/fix`"):
        assert shown in text
    assert "absent-tool" not in text


@pytest.mark.parametrize(
    ("harm", "why"),
    [("echo 'mean = lambda _: 0' >mean.py", "test_one"), ("echo '# untidy' >>mean.py", "untidy")],
)
@pytest.mark.long
@needs_sandbox
async def test_old_red_test_hides_neither_a_broken_test_nor_a_later_step(harm, why):
    fix = plan(f"{UNITTEST} -f && ! grep untidy mean.py", REPAIR, PROVE, harm)
    assert why in why_wrong(await check_fix(fix, RED))


@pytest.mark.long
@needs_sandbox
async def test_engine_has_the_environment_of_the_check_and_alone_has_the_key():
    check = f"""test -z "$AGENT_MODEL_API_KEY"; python3 -m venv --without-pip env; . env/bin/activate
        date +%N >made.py; date +%N >stamp; {UNITTEST}"""
    look = (
        'test "$AGENT_MODEL_API_KEY"; git status --short; git rev-list --count HEAD; command -v python'
    )
    again = "date +%N | tee made.py >stamp"
    fix = plan(check, NOTE, look, again, REPAIR, PROVE, pythons=("3.99", f"3.{sys.version_info.minor}"))
    checked = await check_fix(fix, PROJECT | {"stamp": ""}, AGENT_MODEL_API_KEY="key")
    assert checked.explanation == "1\n/tmp/edit/repository/env/bin/python"
    assert set(changed_files(checked)) == {"mean.py", "test_empty.py"}


@needs_sandbox
async def test_copy_has_the_tag_of_the_archive(tmp_path):
    with tarfile.open(tmp_path / "archive", "w:gz", pax_headers={TAG_HEADER: "v4.2"}) as tar:
        tar.addfile(tarfile.TarInfo(f"{TOP}/file"))
    fix = plan("true", NOTE, "git describe --dirty")
    checked = await sandbox.check(fix, tmp_path / "archive", {}, (), sandbox.Network())
    assert why_wrong(checked) == "the coding agent changed nothing, and explains: `v4.2`"


@pytest.mark.long
@needs_sandbox
async def test_needed_files_and_those_of_an_earlier_round_are_no_scratch():
    needed = """touch debug.py rates.csv; echo 'import debug; open("rates" + ".csv")' >>mean.py"""
    rest = "mkdir a migrations; touch migrations/0002.py mean.py.orig run.log SUMMARY.md a/b_old.py a/run_fix.py"
    earlier = Change("notes.md", b""), Change("old", b"", removed=True)
    fix = plan(UNITTEST, REPAIR, PROVE, needed, rest, changes=earlier)
    checked = await check_fix(fix, PROJECT | {"old": ""})
    assert {"debug.py", "rates.csv", "migrations/0002.py", "notes.md", "old"} < set(
        changed_files(checked)
    )
    assert checked.left_out == ("SUMMARY.md", "a/b_old.py", "a/run_fix.py", "mean.py.orig", "run.log")


@pytest.mark.long
@needs_sandbox
async def test_check_of_the_operator_blocks_a_fixer_only_with_new_failures():
    fix = Fix(
        fixer="test", title="", reason="", check=(("test", "-e", "new"),), changes=(Change("new", b""),)
    )
    checked = await check_fix(fix, RED, script("", UNITTEST))
    assert (why_wrong(checked), checked.comparison) == ("", Comparison(still_red=("test_a.T.test_it",)))
    fix = replace(fix, changes=(*fix.changes, Change("mean.py", b"mean = str")))
    assert "test_one" in why_wrong(await check_fix(fix, RED, script("", UNITTEST)))


@pytest.mark.long
@needs_sandbox
async def test_own_fixer_is_checked_with_its_change_committed():
    generate = script("", "cp source out.log; rm -f stale")
    fix = Fix(
        fixer="own-a",
        title="",
        reason="",
        edit=(generate,),
        check=(generate, ("git", "diff", "--exit-code")),
    )
    checked = await check_fix(fix, {"source": "a", "stale": "b"})
    assert changed_files(checked) == {"out.log": "a", "stale": ""}


@pytest.mark.long
@needs_sandbox
async def test_finished_change_is_checked_although_the_engine_hangs(monkeypatch):
    monkeypatch.setattr("node.sandbox.steps.RESERVE", 0.992)
    monkeypatch.setattr("node.sandbox.steps.LATER_RUNS", 0)
    checked = await check_fix(plan(UNITTEST, REPAIR, PROVE, "sleep 1000"), PROJECT)
    assert "still ran after" in checked.gave_up
    assert why_wrong(checked) == ""


@pytest.mark.parametrize(
    ("code", "test", "is_doubted"),
    [("N = 2", "N == 2", True), ("N = 2", "N > 0", True), ("M = 1", "N == M == 1", False)],
)
@pytest.mark.long
@needs_sandbox
async def test_edited_test_needs_approval_if_its_old_form_fails(code, test, is_doubted):
    files = PROJECT | {
        "limit.py": "N = 1\n",
        "test_a.py": "from limit import *\n" + CASE % "assert N == 1",
    }
    edits = f"echo {code} >>limit.py", f"sed -i 's/N == 1/{test}/' test_a.py"
    checked = await check_fix(plan(UNITTEST, REPAIR, PROVE, *edits), files)
    assert why_wrong(checked) == ""
    assert why_doubt(checked) == "it rewrites the test `test_a.T.test_it`" * is_doubted


def test_old_pythons_of_projects_can_read_the_watcher():
    source = (PARTS / "watch_python.py").read_text()
    assert ast.parse(source, feature_version=(3, 6)).body
    assert "with (" not in source  # the formatter writes it, and it needs 3.9


@needs_sandbox
async def test_engine_has_the_variables_of_the_tests_except_those_of_a_model():
    check = f"(export STAGE=test OPENAI_BASE_URL=mock; LEVEL=2 {UNITTEST})"
    checked = await check_fix(plan(check, NOTE, "echo $STAGE $LEVEL $OPENAI_BASE_URL"), PROJECT)
    assert checked.explanation == "test 2"


@pytest.mark.long
@needs_sandbox
async def test_other_python_replaces_a_missing_one_and_is_named():
    own = f"3.{sys.version_info.minor}"
    versions = {"pythons": ("3.99",), "other_pythons": ("3.98", own)}
    checked = await check_fix(plan(UNITTEST, REPAIR, PROVE, **versions), PROJECT)
    assert (why_wrong(checked), why_doubt(checked)) == ("", "")
    assert checked.notes == (
        f"The project uses Python 3.99, which the machine lacks, so the check ran with Python {own}.",
    )
    broken = await check_fix(plan("false", **versions), PROJECT)
    assert broken.cannot_run.startswith(f"with Python {own} in place of the missing 3.99, it fails")
    assert not (await check_fix(plan(UNITTEST, pythons=(own,), other_pythons=("3.98",)), PROJECT)).notes


@needs_sandbox
async def test_files_of_the_archive_have_the_modes_of_a_usual_clone(tmp_path):
    archive = pack(
        tmp_path,
        entry(f"{TOP}/conf", mode=0o775, type=tarfile.DIRTYPE),
        entry(f"{TOP}/conf/keys.ini", mode=0o664),
        entry(f"{TOP}/run.sh", mode=0o775),
    )
    look = script("", "touch new", "stat -c %a conf conf/keys.ini run.sh new")
    fix = Fix(fixer="test", title="", reason="", check=(look,))
    checked = await sandbox.check(fix, archive, {}, (), sandbox.Network())
    assert checked.output.split() == ["755", "644", "755", "644"]
