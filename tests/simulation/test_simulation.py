"""Short runs of the simulator. `make simulate` runs many."""

import os
import subprocess
import sys
from functools import cache, partial
from pathlib import Path
from typing import Any

import msgspec
import pytest

from aggregator.cluster import sync as sync_rules
from aggregator.cluster.presence import FirstSync
from aggregator.cluster.sync2 import answer
from aggregator.state import Decision
from node.cluster import sync
from tests.seeds import chosen_seeds
from tests.simulation import checks, node
from tests.simulation.client import SimClient
from tests.simulation.github import Faults, VirtualGitHub
from tests.simulation.network import VirtualNetwork, Weather
from tests.simulation.node import WINDOW, SimNode
from tests.simulation.plan import SCENARIOS, Plan, Step
from tests.simulation.shrink import shrink
from tests.simulation.story import Broken, make, perform, play, run_until
from tests.simulation.test_checks_can_fail import (
    DISK_FULL,
    KILLED_AT_COMMIT,
    AcknowledgesBeforeCommit,
    under,
)
from tests.simulation.truth import NOISE, error_of
from tests.simulation.world import START, World
from tests.unit.factories import name

HERE = Path(__file__).parent
HOUR = 3_600.0  # seconds


class Failed(msgspec.Struct):
    """A reduced plan that once broke a promise, with a description of the problem."""

    showed: str
    plan: Plan


def failed() -> list[Failed]:
    lines = (HERE / "failed.jsonl").read_text().splitlines()
    return [msgspec.json.decode(line, type=Failed) for line in lines if line]


@cache
def play_fleet(seed: int) -> str:
    """Returns the fingerprint of the run."""
    return play(SCENARIOS["fleet"](seed)).fingerprint


@pytest.mark.parametrize("seed", chosen_seeds(6, 9, 11, 15, 16, 22, up_to=30))
@pytest.mark.long
def test_one_node_keeps_its_promises(seed: int) -> None:
    """The chosen seeds have every kind of fault that the others have."""
    play(SCENARIOS["single_node"](seed))


@pytest.mark.long
def test_issue_of_a_killed_filer_is_recorded_although_an_outage_covers_its_error():
    play(SCENARIOS["outages"](26))


@pytest.mark.parametrize("seed", chosen_seeds(1, 2, 4, 6, up_to=6))
@pytest.mark.long
def test_a_fleet_keeps_its_promises(seed: int) -> None:
    """The chosen seeds have every kind of fault that the others have. Each plays hours of several nodes."""
    play_fleet(seed)


@pytest.mark.parametrize("seed", chosen_seeds(1, up_to=3))
@pytest.mark.long
def test_restarted_node_receives_mutes_before_it_files(seed: int) -> None:
    play(SCENARIOS["settling"](seed))


@pytest.mark.long
def test_suspended_node_receives_mutes_before_it_files() -> None:
    """The only node that may file wakes up just before the tick. It received no messages while it slept."""
    steps = [Step(float(number), "start", name) for number, name in enumerate(("alice", "bob"))]
    steps += [Step(907.0, "report", "alice/0", "1", 0.0, 5), Step(910.0, "cut", "alice", "", 893.0)]
    steps += [Step(911.0, "sleep", "alice", "now", 892.0), Step(1000.0, "mute", "bob", "", 0.0, 1)]
    plan = Plan(1, ("alice", "bob"), 20, tuple(steps))
    stage = make(plan)
    stage.nodes["bob"].configure(issues=False)
    perform(stage, plan)
    assert stage.github.issues == {}


@pytest.mark.long
def test_node_without_its_disk_receives_all_of_a_large_shared_state_before_it_files(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The only node that may file restarts just before the tick. The mute is one of many entries."""
    monkeypatch.setattr(answer, "ANSWER_BYTES", 6_000)
    steps = [
        Step(0.0, "start", "alice"),
        Step(1.0, "start", "bob"),
        Step(300.0, "mute", "alice", "", 0.0, 1),
    ]
    steps += [Step(1792.0, "lose", "bob", "", 1.0), Step(1793.5, "report", "bob/0", "1", 0.0, 5)]
    plan = Plan(1, ("alice", "bob"), 20, tuple(steps))
    stage = make(plan)
    alice, bob = stage.nodes["alice"], stage.nodes["bob"]
    others = [
        Decision("mute", name(number), {"until": "forever"}, 1, "alice")
        for number in range(1_000, 1_500)
    ]
    stage.world.after(10.0, lambda: alice.process.call(alice.state.merge, [], others))
    alice.configure(issues=False)
    perform(stage, plan)
    assert stage.github.issues == {}
    assert len(list(bob.known.shared.decisions("mute"))) == len(others) + 1


class Dozing(VirtualNetwork):
    """Alice falls asleep while it waits for an answer of sync. The answer arrives meanwhile."""

    async def request(self, peer: str, protocol: str, payload: bytes, deadline: float) -> bytes:
        alice = self.node
        if (alice.place, protocol) == ("alice", sync.PROTOCOL) and 912 < alice.world.now - START < 960:
            alice.sleep(START + 1804.5 - alice.world.now)
        return await super().request(peer, protocol, payload, deadline)


def issues_of_error_muted_during_sleep() -> int:
    """Mute an error while the only node that may file sleeps. Return the number of issues after the tick."""
    steps = [Step(float(number), "start", name) for number, name in enumerate(("alice", "bob"))]
    steps += [Step(907.0, "report", "alice/0", "1", 0.0, 5), Step(960.0, "cut", "alice", "", 844.0)]
    steps += [Step(1000.0, "mute", "bob", "", 0.0, 1)]
    plan = Plan(1, ("alice", "bob"), 20, tuple(steps))
    stage = make(plan)
    stage.nodes["bob"].configure(issues=False)
    stage.wires.weather = Weather(fastest=0.4, slowest=0.4)
    asleep = []
    stage.world.after(1000.0, lambda: asleep.append(stage.nodes["alice"].process.asleep))
    perform(stage, plan)
    assert asleep == [True], "alice has not asked in time, so it has not fallen asleep"
    return len(stage.github.issues)


@pytest.mark.long
def test_suspended_node_syncs_again_before_it_files(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(node, "VirtualNetwork", Dozing)
    monkeypatch.setattr(sync_rules, "QUIET", 0.0)  # so alice asks, whoever has the turn
    monkeypatch.setattr(sync_rules, "IDLE_SLOWEST", 1.0)
    assert issues_of_error_muted_during_sleep() == 0
    monkeypatch.setattr(FirstSync, "SLEPT", 1e9)
    assert issues_of_error_muted_during_sleep() == 1


@pytest.mark.long
def test_two_machines_with_the_same_key_count_exactly_and_file_once() -> None:
    names = ("alice", "bob", "carol")
    starts = [Step(float(number), "start", name) for number, name in enumerate(names)]
    clone = Step(300.0, "clone", "alice", "", 1500.0)
    reports = [
        Step(310.0 + 10 * number, "report", f"{name}/0", "1", 0.0, 1)
        for number in range(130)
        for name in ("alice", "alice*")
    ]
    plan = Plan(1, names, 20, tuple(sorted([*starts, clone, *reports], key=lambda step: step.at)))
    stage = make(plan)
    perform(stage, plan)
    assert len(stage.github.issues) == 1


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.long
def test_temporarily_fast_clock_loses_no_due_error(restarts: bool) -> None:
    world = World(1)
    node = SimNode(world, VirtualGitHub(world, Faults()))
    client = SimClient(world, node, "slow")
    world.after(0.0, node.start)
    world.after(400.0, lambda: client.report(1, 2))
    world.after(22.5 * HOUR, lambda: node.set_clock(2 * HOUR))
    if restarts:
        world.after(22.5 * HOUR + 200, node.crash)
        world.after(22.5 * HOUR + 500, node.crash)
    world.after(22.5 * HOUR + 420, lambda: node.set_clock(0.0))
    world.after(23 * HOUR, lambda: client.report(1, 1))
    run_until(world, START + 23.5 * HOUR)
    checks.the_lookback_is_whole([node], node.truth)
    checks.counts_are_exact([node], node.truth)
    checks.all_are_filed(node, node.github, {1})


@pytest.mark.parametrize("case", failed(), ids=lambda case: case.showed)
@pytest.mark.long
def test_plan_that_once_broke_a_promise_keeps_it_now(case: Any) -> None:
    """This test is expensive, because each plan runs the real services of several nodes."""
    play(case.plan)


@pytest.mark.long
def test_same_seed_gives_the_same_run_in_another_process() -> None:
    """This test is expensive, because only a new interpreter can have another hash seed."""
    code = "from tests.simulation import plan, story; print(story.play(plan.fleet(4)).fingerprint)"
    other = subprocess.run(
        [sys.executable, "-c", code],
        env={**os.environ, "PYTHONPATH": str(HERE.parent.parent), "PYTHONHASHSEED": "7"},
        capture_output=True,
        check=True,
    )
    assert other.stdout.decode().strip() == play_fleet(4)


@pytest.mark.long
def test_plan_that_breaks_a_promise_can_be_reduced(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(node, "CountStore", AcknowledgesBeforeCommit)

    def breaks(plan: Plan) -> bool:
        try:
            play(plan)
        except Broken:
            return True
        return False

    plan = next(
        plan for plan in map(under(1, *KILLED_AT_COMMIT, DISK_FULL), range(1, 9)) if breaks(plan)
    )
    small = shrink(plan, breaks)
    assert breaks(small)
    assert len(small.steps) <= 4, [str(step) for step in small.steps]


def test_checks_take_no_numbered_error_for_the_noisy_statement() -> None:
    """The checks leave out the issue of that statement, so they would report such an error as never filed."""
    assert NOISE not in {error_of(name(number)) for number in range(2 * checks.FORGED)}


@pytest.mark.parametrize(("errors", "days"), [(30, 2), pytest.param(500, 21, marks=pytest.mark.slow)])
@pytest.mark.long
def test_many_errors_that_become_due_at_once_are_filed_within_the_caps(errors: int, days: int) -> None:
    world = World(1)
    github = VirtualGitHub(world, Faults())
    github.on_change = lambda: checks.one_open_issue_per_root(github)
    node = SimNode(world, github)
    client = SimClient(world, node, "storm")
    world.after(0.0, node.start)
    for number in range(1, errors + 1):
        world.after(1.0, partial(client.report, number, 3))
    # 26 a day for one service; the errors have stopped, so they have left the lookback
    run_until(world, START + days * 86_400, look=WINDOW)
    checks.all_are_filed(node, github, set(range(1, errors + 1)))
    checks.caps_are_respected(github, hour=10, day=26)
    checks.counts_are_exact([node], node.truth)
