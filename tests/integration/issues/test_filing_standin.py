"""The real procedure with PyGithub and the stand-in: after any single fault, one bug has one issue."""

from collections.abc import AsyncGenerator
from typing import Any

import pytest
import trio

from aggregator.base.reason import Reason
from aggregator.github.calls import AdvanceClaim, ReadClaim
from aggregator.issues.task import Caps
from node.github import claims
from tests.integration.filing_process import LOGIN, started
from tests.integration.github_world import SHOP, World, github_world
from tests.unit.factories import name

FAULTS: list[dict[str, Any]] = [
    {"identifier": "FLT-01"},
    {"identifier": "FLT-02"},
    {"identifier": "FLT-03", "when": "before"},
    {"identifier": "FLT-03", "when": "after", "status": 504},
    {"identifier": "RTE-01"},
    {"identifier": "RTE-02", "status": 429},
    {"identifier": "RTE-02", "retry_after": 3},
]
PLACES = [
    ("GET", "*/issues"),
    ("GET", "*/git/ref/*"),
    ("POST", "*/git/commits"),
    ("POST", "*/git/refs"),
    ("POST", "*/issues"),
    ("PATCH", "*/git/refs/*"),
]


@pytest.fixture
async def world() -> AsyncGenerator[World]:
    async with github_world() as made:
        yield made


async def issues_about(world: World, number: int) -> list[int]:
    return [issue["number"] for issue in await world.issues() if name(number) in issue["body"]]


@pytest.mark.parametrize("place", PLACES, ids=lambda place: " ".join(place))
@pytest.mark.long
async def test_bug_gets_one_issue_after_any_single_fault(world: World, place: tuple[str, str]) -> None:
    for number, fault in enumerate(FAULTS, 1):
        alice, bob = (started(world, node, Caps(1_000, 1_000)) for node in ("alice", "bob"))
        await world.fault(method=place[0], path=place[1], times=4 if place[0] == "GET" else 1, **fault)
        await alice.file([number])
        await bob.file([number])
        settled = await alice.settle(number)
        assert (await bob.settle(number)).number == settled.number
        assert await issues_about(world, number) == [settled.number], fault
        await world.heal()


@pytest.mark.long
async def test_an_issue_that_no_list_shows_is_found_by_its_number(world: World) -> None:
    """The answer is lost, and the list stays stale for longer than every wait. Reading by number still works."""
    await world.fault("FLT-01", "POST", "*/issues")
    await world.fault("FLT-04", seconds=3600)
    await started(world).file([1])
    again = started(world)  # a process never creates an issue on the claim of an earlier one
    assert (await again.file([1]))[0].state == "waiting"
    assert (await again.settle()).reason is Reason.FOUND
    assert len(await world.asked("POST", f"/repos/{SHOP}/issues")) == 1


@pytest.mark.parametrize(("move", "issues"), [(claims._swap_ref, 1), (claims._set_ref, 2)])
@pytest.mark.long
async def test_two_second_attempts_create_one_issue_unless_rest_moves_the_claim(
    world, monkeypatch, move, issues
):
    """Bob files between Alice's look at the released claim and her move."""
    await world.fault("STA-01", "POST", "*/issues")
    await started(world, "carol").file([1])
    await world.heal()
    alice, bob = started(world), started(world, "bob")
    perform = alice.perform

    async def let_bob_go_first(call):
        if isinstance(call, AdvanceClaim) and call.claim.state == "creating":
            await bob.file([1])
        return await perform(call)

    monkeypatch.setattr(claims, "_swap_ref", move)
    monkeypatch.setattr(alice, "perform", let_bob_go_first)
    await alice.file([1])
    assert [issue["state"] for issue in await world.issues()] == ["open"] * issues


@pytest.mark.long
async def test_spent_graphql_quota_delays_only_a_second_attempt(world):
    process = started(world)
    await world.fault("RTE-01", "POST", "/graphql", seconds=300, times=99)
    await world.fault("RTE-02", "POST", "*/issues", seconds=1)
    await process.file([1])
    for numbers in ([1], [1, 2, 3, 4]):  # A task that has ended a run would go last in the next one.
        world.clock.ahead += 2
        delayed, *others = await process.file(numbers)
    assert (delayed.group, delayed.reason) == (name(1), Reason.RATE_LIMITED)
    assert [(each.reason, each.number) for each in others] == [(Reason.CREATED, n) for n in (1, 2, 3)]
    heads = [await process.perform(ReadClaim(SHOP, each.group)) for each in others]
    assert [head.number for head in heads] == [1, 2, 3]
    await world.heal()
    world.clock.ahead += delayed.again + 1  # The takeover age has not passed yet.
    assert (await process.file([1]))[0].reason is Reason.CREATED


@pytest.mark.long
async def test_token_that_cannot_see_pull_requests_files_after_a_lost_request(world):
    await world.control("POST", "/commits", branch="tidy", files={"a.txt": "a"})
    await world.person("open_pull", head="tidy", login="alice")
    permissions = {"issues": "write", "contents": "write"}
    process = started(world)
    process.github = world.github(
        await world.token(login=LOGIN, kind="fine-grained", permissions=permissions)
    )
    await world.fault("FLT-03", "POST", "*/issues")
    assert (await process.settle()).number == 2
    assert [each["status"] for each in await world.asked("GET", "/issues/1")] == [403]


@pytest.mark.long
async def test_nodes_that_file_at_the_same_time_create_one_issue(world: World) -> None:
    processes = [started(world, node) for node in ("alice", "bob", "carol", "dave")]
    async with trio.open_nursery() as nursery:
        for process in processes:
            nursery.start_soon(process.file, [1])
    numbers = {(await process.settle()).number for process in processes}
    assert await issues_about(world, 1) == list(numbers)
    assert len(await world.asked("POST", f"/repos/{SHOP}/issues")) == 1
