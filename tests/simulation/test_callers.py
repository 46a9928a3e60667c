"""The callers of a faulty function end as one error on all nodes, and proof that these checks can fail."""

import pytest

from tests.simulation.plan import Plan, Step, callers
from tests.simulation.story import Broken, make, perform, play

NODES = ("alice", "bob")
# Alice joins three direct callers and files them while Bob is cut off. Bob knows only one of them, and mutes it.
PLAN = Plan(
    1,
    NODES,
    20,
    (
        *(Step(0.0, "start", each) for each in NODES),
        Step(100.0, "cut", "bob", "", 1000.0),
        *(Step(200.0 + direct, "call", "alice/0", f"0 {direct} 0", amount=2) for direct in range(3)),
        Step(210.0, "call", "bob/0", "0 2 0", amount=1),
        Step(300.0, "mute_caller", "bob", "0 2 0"),
    ),
    trouble=1200.0,
)


def test_caller_that_was_muted_during_a_partition_stays_muted_and_the_others_share_one_issue():
    stage = make(PLAN)
    perform(stage, PLAN)
    assert len(stage.github.issues) == 1


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 4))
def test_fleet_keeps_its_promises_with_faulty_functions(seed):
    play(callers(seed))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("target", "replacement", "broken"),
    [
        ("aggregator.grouping.callers.joining.MEMBERS", 0, "is not joined"),
        (
            "aggregator.grouping.callers.correcting._has_own_order",
            lambda *_: False,
            "mute of caller 0 2 0 is lost",
        ),
    ],
    ids=["no joins", "no corrections"],
)
def test_fleet_without_a_safeguard_breaks_a_promise(monkeypatch, target, replacement, broken):
    monkeypatch.setattr("tests.simulation.story.LONGEST", 0)
    monkeypatch.setattr(target, replacement)
    with pytest.raises(Broken, match=broken):
        play(PLAN)
