"""Fixes of workflow files in the real sandbox."""

import pytest

from aggregator.pulls.fix import Change, Fix
from node import sandbox
from tests.integration.pulls.test_sandbox import repository
from tests.needs import needs_sandbox
from tests.unit.ci_logs import WORKFLOW

VALID = b"on: push\njobs:\n  test:\n    runs-on: ubuntu-latest\n    steps: [{run: make}]\n"


@pytest.mark.long
@pytest.mark.parametrize(
    ("content", "extra", "passes"),
    [
        (VALID, (), True),
        (b"on: push\n", (), False),
        (VALID, (("true",),), True),
        (VALID, (("false",),), False),
    ],
)
@needs_sandbox
async def test_workflow_must_pass_the_schema_and_the_check_of_the_operator(
    tmp_path, content, extra, passes
):
    fix = Fix(fixer="test", title="", reason="", changes=(Change(WORKFLOW, content),), check=())
    checked = await sandbox.check(fix, repository(tmp_path, README="shop"), {}, extra, None)
    assert (checked.failed_before, checked.passed_after, checked.changes) == (True, passes, fix.changes)
