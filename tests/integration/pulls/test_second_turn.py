"""An engine learns why its change was not accepted, and gets one more turn in the real sandbox."""

import pytest

from aggregator.pulls.checks.judge import why_doubt, why_wrong
from tests.integration.projects import changed_files, check_fix
from tests.integration.pulls.fixers.test_engine import EXPLAIN, KEY, PROJECT, PROVE, REPAIR
from tests.integration.pulls.test_workplace import CASE, UNITTEST, plan
from tests.needs import needs_sandbox

pytestmark = needs_sandbox

BREAK = "echo 'mean = lambda values: 0' >mean.py"
ASSERT_NOTHING = PROVE.replace("self.assertEqual(mean([]), 0)", "mean([])")
MISS_THE_CRASH = PROVE.replace("import mean", "import mean, NEW") + "echo NEW = 1 >>mean.py"
QUOTE_TASK = """sed -n '/^# Your second turn/,$p' "$TMPDIR/error.md" >"$TMPDIR/explanation" """


def plan_turns(first, second, check=UNITTEST):
    is_second = 'grep -q "^# Your second turn" "$TMPDIR/error.md"'
    return plan(check, f"if {is_second}; then", *second, "else", *first, "fi")


async def test_second_turn_gets_the_broken_test_and_the_diff_and_repairs_the_change():
    test = "import os, mean\n" + CASE % 'assert mean.mean([2]), "sent " + os.environ["API_KEY"]'
    leaks = 'if grep -q "$API_KEY" "$TMPDIR/error.md"; then exit 1; fi'
    fix = plan_turns([BREAK, PROVE], [leaks, REPAIR, QUOTE_TASK])
    checked = await check_fix(fix, PROJECT | {"test_key.py": test}, API_KEY=KEY)
    assert set(changed_files(checked)) == {"mean.py", "test_empty.py"}
    assert why_doubt(checked) == ""
    for expected in ("untrusted", "test_one", "0 != 1", "sent ", "+mean = lambda values: 0"):
        assert expected in checked.explanation


@pytest.mark.long
@pytest.mark.parametrize(
    ("test", "reason"),
    [
        ("true", "passes even without the fix"),
        (ASSERT_NOTHING, "checks no result"),
        (MISS_THE_CRASH, "cannot import name"),
    ],
    ids=["missing", "empty", "unrelated"],
)
async def test_second_turn_replaces_a_test_that_proves_nothing(test, reason):
    checked = await check_fix(plan_turns([REPAIR, test], [PROVE, QUOTE_TASK]), PROJECT)
    assert (why_wrong(checked), why_doubt(checked)) == ("", "")
    assert reason in checked.explanation


@pytest.mark.long
@pytest.mark.parametrize("worse", [BREAK, 'echo "# $API_KEY" >>mean.py'], ids=["broken", "secret"])
async def test_first_change_that_only_needs_approval_outlasts_a_worse_one(worse):
    fix = plan_turns([REPAIR, ASSERT_NOTHING, EXPLAIN], [PROVE, worse, QUOTE_TASK])
    checked = await check_fix(fix, PROJECT, API_KEY=KEY)
    assert changed_files(checked)["mean.py"].endswith("or 1)\n")
    assert "checks no result" in why_doubt(checked)
    assert checked.explanation == "The list can be empty."


@pytest.mark.long
async def test_update_of_an_old_test_that_expects_the_crash_needs_approval():
    old = "from mean import mean\n" + CASE % "self.assertRaises(ZeroDivisionError, mean, [])"
    update = "sed -i 's/assertRaises.*/assertEqual(mean([]), 0)/' test_old.py"
    checked = await check_fix(plan_turns([REPAIR, PROVE], [update]), PROJECT | {"test_old.py": old})
    assert why_wrong(checked) == ""
    assert why_doubt(checked).startswith("it rewrites the test")


@pytest.mark.long
async def test_second_turn_gets_the_output_of_an_unknown_runner():
    check = """python -c 'from mean import mean; assert mean([1]), "one is lost"'"""
    fix = plan_turns([BREAK, PROVE], [REPAIR, QUOTE_TASK], f"{check}\n{UNITTEST}")
    checked = await check_fix(fix, PROJECT)
    assert "one is lost" in checked.explanation.partition("output_of_the_check")[2]


@pytest.mark.long
@pytest.mark.parametrize("line", ["not ok 7 - one", "✖ one (0.5ms)", "--- FAIL: one (0.00s)"])
async def test_failure_far_before_the_end_of_the_output_is_named(line):
    fails = f"echo '{line}'; echo '  expected a number'; seq 9000; exit 1"
    check = f"python -c 'from mean import mean; assert mean([1])' || {{ {fails}; }}"
    quote_start = QUOTE_TASK.replace(",$p", ",/output_of_the_check/p")
    checked = await check_fix(plan_turns([BREAK], ["echo >>mean.py", quote_start], check), PROJECT)
    assert "expected a number" in checked.explanation
    assert why_wrong(checked) == "the check fails even with the fix, in `one`"
