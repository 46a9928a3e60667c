"""The check gets the pip that it needs, and a draft says if a guess has replaced the workflow's check."""

import pytest

from aggregator.pulls.checks.judge import why_wrong
from aggregator.pulls.checks.suggest import suggest_check
from aggregator.pulls.fix import script
from aggregator.pulls.proposing.description import describe_origin
from tests.integration.projects import check_fix
from tests.integration.pulls.fixers.test_engine import PROJECT, PROVE, REPAIR
from tests.integration.pulls.test_workplace import UNITTEST, plan
from tests.needs import needs_sandbox
from tests.packages import QUICK_VENV
from tests.unit.pulls.test_suggested_check import job, project

pytestmark = [pytest.mark.long, needs_sandbox]


@pytest.mark.parametrize(
    ("check", "is_noted"), [("absent-tool", True), (UNITTEST, False), (f"{UNITTEST} test_mean", False)]
)
async def test_draft_has_the_note_only_if_the_first_check_cannot_run(check, is_noted):
    others = (script("", f"{UNITTEST} -v"),)
    fix = plan(check, REPAIR, PROVE, other_checks=others, fallback_note="It is a guess.")
    checked = await check_fix(fix, PROJECT)
    assert why_wrong(checked) == ""
    assert [each.text for each in describe_origin(fix, checked)].count("It is a guess.") == is_noted


async def test_guessed_check_installs_pytest_and_runs_the_tests():
    checked = await check_fix(plan(suggest_check(PROJECT), edit=()), PROJECT | QUICK_VENV)
    assert (checked.cannot_run, checked.tests_run) == ("", 1)
    assert "1 passed" in checked.output_before


@pytest.mark.parametrize("is_suggested", [True, False])
async def test_check_installs_a_dependency_group(is_suggested):
    line = f"pip install --group dev && {UNITTEST}"
    files = PROJECT | {"pyproject.toml": '[dependency-groups]\ndev = ["six==1.17.0"]\n'}
    check = suggest_check(project(test=job(line))) if is_suggested else line
    checked = await check_fix(plan(check, edit=()), files)
    assert (checked.cannot_run, checked.tests_run) == ("", 1)
