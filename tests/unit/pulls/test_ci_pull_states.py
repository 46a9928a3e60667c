"""Which states of a CI error allow a pull request."""

import msgspec
import pytest
from msgspec.structs import replace

from aggregator.github.calls import SaveDecision, ask
from aggregator.pulls.calls import Pulls
from aggregator.pulls.proposing.choose import due_groups
from aggregator.pulls.proposing.propose import hold_back, save
from aggregator.pulls.proposing.recurring import awaits_run
from aggregator.state import PullRecord
from aggregator.state.ci import CiError, Position
from tests.unit.factories import name
from tests.unit.pull_desk import CHANGE, FIX, PullDesk, PullGitHub

PLACE = "acme/app"


def fail(desk, number, job="test", started=100, **fields):
    error = replace(CiError(PLACE, "w", "broken", red={job: Position(1, 1, started)}), **fields)
    desk.run(ask(SaveDecision("ci-error", name(number), msgspec.to_builtins(error))))


@pytest.mark.parametrize(
    ("fields", "is_due"),
    [
        ({}, True),
        ({"flaky_by": "returns"}, True),
        ({"flaky_by": "returns", "phase": "frequent"}, False),
        ({"flaky_by": "rerun", "phase": "flaky"}, False),
        ({"on_default": False, "branch": "v1.2"}, False),
        ({"workflow": ""}, False),
    ],
)
def test_only_a_broken_job_of_the_default_branch_is_due(fields, is_due):
    desk = PullDesk(PullGitHub())
    fail(desk, 1, **fields)
    assert any(due_groups(desk.known.shared, PLACE, [name(1)], 0)) == is_due


@pytest.mark.parametrize("state", ["draft", "rejected", "ignored"])
@pytest.mark.parametrize(("fixer", "title"), [(FIX.fixer, FIX.title), ("engine", "Fix another test")])
def test_second_error_of_a_job_does_not_repeat_the_pull_request(state, fixer, title):
    desk = PullDesk(PullGitHub())
    fail(desk, 1)
    fail(desk, 2)
    desk.run(save(name(2), PLACE, PullRecord(state, fixer, number=7, title=title, files=(CHANGE.path,))))
    held = hold_back(desk.proposal(fix=replace(FIX, fixer=fixer)), desk.known.shared, ())
    assert (held.state, "#7" in held.why) == ("waiting", True)


@pytest.mark.parametrize(
    ("job", "started", "waits"), [("test", 100, True), ("test", 200, False), ("lint", 100, False)]
)
def test_second_error_of_a_job_must_fail_again_after_the_merge(job, started, waits):
    desk = PullDesk(PullGitHub())
    pull = replace(desk.github.pulls[desk.settle_pull().number], merged=True, open=False, closed_at=200)
    fail(desk, 1)
    fail(desk, 2, job, started)
    desk.run(save(name(2), PLACE, PullRecord("waiting", after=pull.number)))
    assert awaits_run(desk.known.shared, name(2), PLACE, Pulls((pull,), 300)) == waits
