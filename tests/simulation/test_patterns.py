"""A noisy statement ends as one error with one open issue, and proof that this check can fail."""

import pytest

from tests.simulation.plan import NAMES, WORKERS, Plan, Step, noisy
from tests.simulation.story import Broken, make, perform, play

NODES, WORKER = NAMES[:2], WORKERS[0]
# Bob files three names while he is cut off from the pattern.
PLAN = Plan(
    1,
    NODES,
    20,
    (
        *(Step(0.0, "start", each) for each in (*NODES, WORKER)),
        Step(100.0, "cut", "bob", "", 1000.0),
        *(Step(200.0, "decline", "bob/0", str(user), amount=3) for user in range(3)),
        *(
            Step(300.0 + 10 * user, "decline", f"{WORKER}/0", str(user), amount=1)
            for user in range(3, 30)
        ),
    ),
    trouble=1200.0,
    workers=(WORKER,),
)


@pytest.mark.long
def test_issues_from_both_sides_of_a_partition_become_one():
    stage = make(PLAN)
    perform(stage, PLAN)
    assert len(stage.github.issues) == 4
    assert [each.number for each in stage.github.open_issues()] == [1]


@pytest.mark.long
def test_fleet_keeps_its_promises_with_a_noisy_statement():
    play(noisy(1))


@pytest.mark.long
def test_fleet_that_joins_no_members_has_several_errors(monkeypatch):
    monkeypatch.setattr("tests.simulation.story.LONGEST", 0)
    monkeypatch.setattr("aggregator.grouping.patterns.members.MEMBERS", 0)
    with pytest.raises(Broken, match="errors for the noisy statement"):
        play(PLAN)
