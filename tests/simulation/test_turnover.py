"""Machines that are replaced, and proof that the checks about them can fail."""

from unittest.mock import AsyncMock

import pytest

from aggregator.counts.history import History
from node.cluster.handover import Handover
from node.cluster.service import Election
from tests.seeds import chosen_seeds
from tests.simulation.plan import NAMES, Plan, Step, generations, replacement
from tests.simulation.story import Broken, make, perform, play
from tests.unit.factories import name


def plan_with(*steps):
    starts = [Step(0.0, "start", each) for each in NAMES[:3]]
    return Plan(1, NAMES[:3], 20, (*starts, *steps), trouble=1350.0)


@pytest.mark.long
def test_counts_mutes_and_bans_outlive_all_machines_that_knew_them():
    plan = plan_with(
        Step(100.0, "mute", "alice", amount=2),
        Step(199.0, "report", "alice/0", "1", amount=3),
        Step(200.0, "replace", "alice", "cleanly"),
        Step(400.0, "report", "bob/0", "1", amount=4),
        Step(600.0, "replace", "bob", "killed"),
        Step(700.0, "ban", "carol"),
        Step(1000.0, "replace", "carol", "cleanly"),
        Step(1100.0, "report", "carol/0", "2", amount=5),
    )
    stage = make(plan)
    perform(stage, plan)
    assert stage.wires.former == ["alice", "bob", "carol"]
    assert stage.truth.orders == {("mute", name(2)), ("ban", "bob")}
    assert [node.known.ledger.count(name(1)) for node in stage.nodes.values()] == [7, 7, 7]
    assert len(stage.github.issues) == 1


@pytest.mark.long
@pytest.mark.parametrize("seed", chosen_seeds(1, up_to=2))
def test_fleet_keeps_its_promises_while_machines_are_replaced(seed):
    play(replacement(seed))


@pytest.mark.long
@pytest.mark.parametrize(
    "seed", [1, pytest.param(8, marks=pytest.mark.slow), pytest.param(10, marks=pytest.mark.slow)]
)
def test_history_stays_exact_over_generations_of_machines(seed):
    """This test is expensive, because pages become history only after hours of a whole fleet."""
    plan = generations(seed)
    stage = make(plan)
    perform(stage, plan)
    assert len(stage.wires.former) == 10
    assert all(node.known.history.days(name(1)) for node in stage.nodes.values())


@pytest.mark.long
def test_without_the_first_sync_a_newcomer_is_settled_without_a_mute(monkeypatch):
    monkeypatch.setattr(Election, "is_synced", lambda _: True)
    slow = Step(190.0, "weather", "", "slowest", 100.0, 10.0)
    with pytest.raises(Broken, match="settled without"):
        play(plan_with(Step(100.0, "mute", "bob", amount=1), slow, Step(200.0, "replace", "alice")))


@pytest.mark.long
def test_without_the_handover_a_machine_takes_its_last_error_along(monkeypatch):
    monkeypatch.setattr(Handover, "finish", AsyncMock())
    plan = plan_with(
        Step(198.0, "weather", "", "loss", 15.0, 1.0),
        Step(199.0, "report", "alice/0", "1", amount=1),
        Step(200.0, "replace", "alice", "cleanly"),
    )
    with pytest.raises(Broken, match="left cleanly"):
        play(plan)


@pytest.mark.long
def test_history_that_repeats_the_lookback_is_counted_twice(monkeypatch):
    plan = plan_with(Step(100.0, "report", "alice/0", "1", amount=1))
    stage = make(plan)
    monkeypatch.setattr(
        History, "total", lambda _, *args, **__: stage.nodes["alice"].known.ledger.total(*args)
    )
    with pytest.raises(AssertionError, match="only 1 were committed"):
        perform(stage, plan)
