"""The fleet follows a maintainer's duplicates among faults, and proof that this check can fail."""

import pytest

from tests.simulation.plan import Plan, Step, duplicates
from tests.simulation.story import Broken, make, perform, play

NODES = ("alice", "bob")
# The older issue becomes a duplicate of the newer one. Then the maintainer swaps the two.
PLAN = Plan(
    1,
    NODES,
    20,
    (
        *(Step(0.0, "start", each) for each in NODES),
        *(Step(100.0, "report", "alice/0", error, amount=3) for error in "12"),
        Step(1000.0, "duplicate", "", "1 2", amount=1),
        Step(2000.0, "reopen_duplicate", "", "1"),
        Step(2001.0, "duplicate", "", "2 1"),
    ),
    trouble=2100.0,
)


def test_swapped_duplicate_ends_as_one_open_issue():
    stage = make(PLAN)
    perform(stage, PLAN)
    assert (stage.originals, [each.number for each in stage.github.open_issues()]) == ({2: 1}, [1])


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 4))
def test_fleet_keeps_its_promises_with_duplicates(seed):
    plan = duplicates(seed)
    stage = make(plan)
    perform(stage, plan)
    assert stage.github.touched


@pytest.mark.slow
def test_fleet_that_does_not_merge_duplicates_breaks_a_promise(monkeypatch):
    monkeypatch.setattr("tests.simulation.story.LONGEST", 0)
    monkeypatch.setattr("aggregator.issues.life.duplicates.merge_duplicate", lambda *_: [])
    with pytest.raises(Broken, match="#2"):
        play(PLAN)
