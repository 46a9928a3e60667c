"""An outage has one open issue, also if the fleet is split and its filer dies."""

import pytest

from aggregator.github.markers import read_issue_marker
from aggregator.state.outages import members_of
from tests.seeds import chosen_seeds
from tests.simulation import checks
from tests.simulation.plan import CALLERS, Plan, Step, outages
from tests.simulation.story import make, perform, play

NODES = ("alice", "bob")


@pytest.mark.parametrize("seed", chosen_seeds(2, up_to=3))
@pytest.mark.long
def test_fleet_keeps_its_promises_during_outages(seed):
    play(outages(seed))


@pytest.mark.long
def test_both_sides_of_a_partition_share_one_issue_although_its_creator_dies():
    steps = [Step(0.0, "start", name) for name in NODES]
    steps += [
        Step(100.0, "cut", "alice", "", 2400.0),
        Step(101.0, "github", "", "list_lag", 2400.0, 500.0),
    ]
    steps += [Step(200.0, "crash", name, "after CreateIssue", 1200.0) for name in NODES]
    steps += [Step(300.0, "report", f"{NODES[n % 2]}/0", str(CALLERS + n), 0.0, 5) for n in range(12)]
    plan = Plan(1, NODES, 20, tuple(steps))
    stage = make(plan)
    perform(stage, plan)
    (stored,) = stage.github.issues.values()
    outage, _ = read_issue_marker(checks.KEY, stored.issue.body)
    assert [len(members_of(node.known.shared, outage)) for node in stage.nodes.values()] == [12, 12]
