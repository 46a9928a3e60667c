"""A node that is killed at any step of filing creates one issue with the right count after its restart.

The stand-in stops the node at a request by not answering. Either the request is lost (killed before the step) or only
its answer is lost (killed after it). A delayed request arrives after its sender has died.
"""

import random
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.fleet.conftest import Start
from tests.fleet.filing_node import PATIENT_TAKEOVER, QUICK_TAKEOVER, FilingNode
from tests.fleet.shop import PATIENCE, Shop, count_in, eventually
from tests.fleet.stories import Story, tell
from tests.integration.standin import Hub
from tests.sender import error

SILENCE = 60.0  # seconds; longer than the node runs
ARRIVES = 5.0  # seconds after it was sent: long after the restart, but before the takeover age below


class Step(NamedTuple):
    """One request of filing: the `nth` of its kind. On a slow machine a retry can change which request this is."""

    name: str
    method: str
    path: str
    nth: int = 1


LIST = Step("the list of the run", "GET", "/issues$")
HIGHEST = Step("the highest number", "GET", "/issues$", nth=2)
COMMIT = Step("the claim's commit", "POST", "/git/commits$")
CLAIM = Step("the claim", "POST", "/git/refs$")
CREATE = Step("the issue", "POST", "/issues$")
COMMIT_FILED = Step("the commit that says filed", "POST", "/git/commits$", nth=2)
# A node sends this request only within its deadline, which a busy machine misses under `QUICK_TAKEOVER`.
SAY_FILED = Step("the claim says filed", "PATCH", "/git/refs/")
WRITES = (COMMIT, CLAIM, CREATE, COMMIT_FILED, SAY_FILED)
STEPS = (LIST, HIGHEST, COMMIT, CLAIM, CREATE, COMMIT_FILED)
BEFORE, AFTER, IN_FLIGHT = ("FLT-02", SILENCE), ("FLT-01", SILENCE), ("SLOW", ARRIVES)


def stop_at(shop: Shop, step: Step, how: tuple[str, float], begin: Callable[[], object]) -> None:
    """Call `begin` and wait until the node has reached this step, where it stops."""
    fault, seconds = how
    shop.fault(fault, step.method, step.path, seconds=seconds, skip=step.nth - 1)
    begin()
    # The pauses do not grow here, because under `QUICK_TAKEOVER` the node gives up the step after a second.
    end = time.monotonic() + PATIENCE
    while fault not in shop.switches(step.method, step.path):
        assert time.monotonic() < end, f"no {fault} at {step.name}"
        time.sleep(0.1)


def assert_one(shop: Shop, node: FilingNode, count: int) -> None:
    """Expect one issue with this count. The claim, the shared state and the issue must agree."""
    row = node.wait_state("Error1", "filed")
    node.bundles()
    (issue,) = shop.issues()
    assert issue["state"] == "open"
    assert count_in(issue) == row["count"] == count
    assert row["issue"]["number"] == issue["number"]
    claim = shop.claim(row["group"])
    assert (claim["state"], claim["number"]) == ("filed", issue["number"])


def killed_at(step: Step, how: tuple[str, float]) -> Story:
    def story(shop: Shop, node: FilingNode) -> None:
        stop_at(shop, step, how, lambda: node.report(*[error(1)] * 3))
        node.restart()
        if how is IN_FLIGHT:
            eventually(lambda: arrived(shop, step), f"{step.name} arrives")
        assert_one(shop, node, 3)

    return story


def arrived(shop: Shop, step: Step) -> bool:
    """Whether the delayed request has been processed."""
    return all(
        each["status"] for each in shop.requests(step.method, step.path) if each["switch"] == "SLOW"
    )


def has_lost_move(shop: Shop) -> bool:
    asked = shop.hub.steer("/requests", method="GET")
    node_id = shop.github.get("").json()["node_id"]
    return any(
        each["switch"] and "updateRefs" in each["body"] and node_id in each["body"] for each in asked
    )


@pytest.mark.long
def test_node_killed_before_any_step_creates_one_issue(hub: Hub, tmp_path: Path) -> None:
    """This is expensive because it starts a node twice for each step."""
    assert (
        tell(hub, tmp_path, {step.name: killed_at(step, BEFORE) for step in STEPS}, QUICK_TAKEOVER) == []
    )


@pytest.mark.long
def test_node_killed_after_any_step_creates_one_issue(hub: Hub, tmp_path: Path) -> None:
    """This is expensive because it starts a node twice for each step."""
    assert (
        tell(hub, tmp_path, {step.name: killed_at(step, AFTER) for step in STEPS}, QUICK_TAKEOVER) == []
    )


@pytest.mark.long
def test_node_killed_while_it_records_its_issue_creates_one_issue(hub: Hub, tmp_path: Path) -> None:
    stories = {"before": killed_at(SAY_FILED, BEFORE), "after": killed_at(SAY_FILED, AFTER)}
    assert tell(hub, tmp_path, stories) == []


@pytest.mark.long
def test_delayed_write_of_a_dead_node_causes_no_second_issue(hub: Hub, tmp_path: Path) -> None:
    """This is expensive because it starts a node twice for each write."""
    stories = {step.name: killed_at(step, IN_FLIGHT) for step in WRITES}
    assert tell(hub, tmp_path, stories, PATIENT_TAKEOVER) == []


@pytest.mark.long
def test_node_killed_at_several_steps_in_turn_creates_one_issue(shop: Shop, start: Start) -> None:
    node = start(QUICK_TAKEOVER)
    stop_at(shop, COMMIT, AFTER, lambda: node.report(*[error(1)] * 3))
    for step in (CLAIM, CREATE):
        node.kill()
        stop_at(shop, step, AFTER, node.start)
    node.kill()
    # A restarted node does not hold the claim, so it records the issue through GraphQL.
    shop.hub.fault("FLT-01", path="/graphql", seconds=SILENCE)
    try:
        node.start()
        eventually(lambda: has_lost_move(shop), "the move of the claim")
    finally:
        shop.hub.calm()
    node.restart()
    assert_one(shop, node, 3)


ROUNDS = [5, pytest.param(20, marks=pytest.mark.slow)]


@pytest.mark.parametrize("rounds", ROUNDS)
@pytest.mark.long
def test_node_killed_at_random_moments_creates_one_issue_per_error(
    shop: Shop, start: Start, rounds: int
) -> None:
    chance = random.Random(rounds)
    node = start({"filing.takeover_age": "9s"})  # an attempt may take a third of this
    for number in range(rounds):
        node.report(*[error(each) for each in range(5 * number, 5 * number + 5)] * 3)
        time.sleep(chance.uniform(0.0, 1.5))
        node.restart()
    every = 5 * rounds
    eventually(
        lambda: sum(each["state"] == "filed" for each in node.errors()) == every,
        "all filed",
        shown=node.story,
    )
    assert len(shop.issues()) == len(shop.open_issues()) == every
    assert [count_in(each) for each in shop.issues()] == [3] * every
    assert {each["issue"]["number"] for each in node.errors()} == {
        each["number"] for each in shop.issues()
    }
