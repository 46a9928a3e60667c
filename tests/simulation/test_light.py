"""Light nodes, and proof that the checks about them can fail."""

from unittest.mock import Mock

import pytest

from aggregator.cluster.light.delivery import Deliveries
from node.cluster.light import conversation
from tests.seeds import chosen_seeds
from tests.simulation.checks import all_counts_of
from tests.simulation.plan import NAMES, WORKERS, Plan, Step, absence, light
from tests.simulation.story import Broken, make, perform, play

WORKER = WORKERS[0]
# Only alice has the error when she loses her disk.
LONE_HOLDER = (
    Step(100.0, "cut", "bob", "", 200.0),
    Step(150.0, "report", f"{WORKER}/0", "1", amount=3),
    Step(200.0, "lose", "alice", "", 60.0),
)


def plan_with(*steps):
    starts = [Step(0.0, "start", each) for each in (*NAMES[:2], WORKER)]
    return Plan(1, NAMES[:2], 20, (*starts, *steps), trouble=1000.0, workers=(WORKER,))


@pytest.mark.long
def test_errors_of_a_worker_outlive_it_and_the_disk_of_their_first_holder():
    plan = plan_with(
        *LONE_HOLDER,
        Step(799.0, "report", f"{WORKER}/0", "1", amount=4),
        Step(800.0, "dismiss", WORKER, "cleanly"),
    )
    stage = make(plan)
    perform(stage, plan)
    assert [all_counts_of(node).total() for node in stage.nodes.values()] == [7, 7]
    assert len(stage.github.issues) == 1


@pytest.mark.long
@pytest.mark.parametrize("seed", chosen_seeds(1, up_to=2))
def test_fleet_keeps_its_promises_with_light_nodes(seed):
    play(light(seed))


@pytest.mark.long
def test_errors_outlive_days_without_a_full_node():
    play(absence(4))


@pytest.mark.long
class TestChecksCanFail:
    @pytest.fixture(autouse=True)
    def give_up_early(self, monkeypatch):
        monkeypatch.setattr("tests.simulation.story.LONGEST", 0)

    def test_worker_that_trusts_one_holder_loses_its_error(self, monkeypatch):
        real = Deliveries.on_delivered
        monkeypatch.setattr(Deliveries, "on_delivered", lambda *args, **_: real(*args, copied=True))
        with pytest.raises(Broken, match="acknowledged but is not counted"):
            play(plan_with(*LONE_HOLDER))

    def test_worker_that_keeps_its_samples_leaves_an_issue_without_a_stack_trace(self, monkeypatch):
        monkeypatch.setattr(conversation, "find_newest_samples", Mock(return_value={}))
        with pytest.raises(Broken, match="no stack trace"):
            play(plan_with(*LONE_HOLDER))

    def test_proof_that_does_not_expire_is_left_behind(self, monkeypatch):
        monkeypatch.setattr("node.store.counts.remove_light_machines", lambda _: lambda _: None)
        with pytest.raises(Broken, match="keeps light machines"):
            play(plan_with())
