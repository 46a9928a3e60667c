"""The number of requests that one node sends to GitHub. `docs/reference/promises.md` has the main ones."""

from collections.abc import AsyncGenerator

import pytest

from aggregator.base.reason import Reason
from aggregator.github.markers import issue_marker
from aggregator.issues.task import OWN_LABEL
from node.github.repository import FACTS_AGE
from tests.github.acts import issues
from tests.integration.filing_process import KEY, LOGIN, started
from tests.integration.github_world import SHOP, World, github_world
from tests.unit.factories import name

DAY = 86_400.0  # seconds
PUBLISHING_AGE = "node.github.repository.PUBLISHING_AGE"


@pytest.fixture
async def world(monkeypatch: pytest.MonkeyPatch) -> AsyncGenerator[World]:
    # Otherwise the speed of this machine would decide how often the node asks whether the repository is private.
    monkeypatch.setattr(PUBLISHING_AGE, FACTS_AGE)
    async with github_world() as made:
        yield made


async def requests(world: World) -> int:
    return len(await world.control("GET", "/requests"))


def opened(
    world: World, how_many: int, login: str, body: str = "How do I install it?", label: str = ""
) -> None:
    """Issues that were created at this moment."""
    github, repository = world.standin.world, world.standin.world.first_repository
    assert repository is not None
    author = github.user(login)
    for number in range(how_many):
        issue = issues.open_issue(github, repository, author, f"Issue {number}", body, github.now())
        issues.add_labels(github, issue, author, github.now(), [label] if label else [])


async def busy(world: World) -> None:
    """A repository with thousands of issues of people and some hundred of ours, all older than a day."""
    for number in range(370):
        opened(world, 8, "alice")
        opened(world, 1, LOGIN, issue_marker(KEY, SHOP, name(1_000 + number), 0), OWN_LABEL)
    await world.control("POST", "/clock", advance=2 * DAY)


@pytest.mark.long
async def test_24_new_bugs_cost_at_most_190_requests_and_a_run_with_nothing_new_costs_one(
    world: World,
) -> None:
    process = started(world)
    filed = 0
    while filed < 24:  # 20 per hour
        outcomes = await process.file(range(filed + 1, 25))
        filed += sum(each.reason is Reason.CREATED for each in outcomes)
        await world.control("POST", "/clock", advance=3_700)
    assert len(await world.issues()) == 24
    assert await requests(world) <= 190
    for _ in range(2):
        before = await requests(world)
        await process.file()
        world.clock.ahead += 900
        assert await requests(world) - before == 1


@pytest.mark.long
async def test_a_new_bug_in_a_busy_repository_costs_at_most_14_requests_even_after_a_start(
    world: World,
) -> None:
    await busy(world)
    process = started(world)
    costs: list[int] = []
    for bug in (1, 2, 3):
        before = await requests(world) if costs else 0
        (outcome,) = await process.file([bug])
        assert outcome.reason is Reason.CREATED
        costs.append(await requests(world) - before)
        opened(world, 15, "alice")
        await world.control("POST", "/clock", advance=900)
    assert costs[0] <= 14
    assert max(costs[1:]) <= 11
    before = await requests(world)
    await process.file()
    assert await requests(world) - before == 4  # 373 issues of ours on pages of 100


@pytest.mark.long
async def test_thousands_of_issues_by_strangers_neither_block_filing_nor_cost_many_requests(
    world: World,
) -> None:
    process = started(world)
    await process.file([1])
    body = (await world.issues())[0]["body"]
    # a template of the repository may set our label
    for label, most in (("", 8), (OWN_LABEL, 28), (OWN_LABEL, 28)):
        opened(world, 2_500, "mallory", body, label)
        before = await requests(world)
        (outcome,) = await process.file([len(process.numbers) + 1])
        assert outcome.reason is Reason.CREATED
        assert await requests(world) - before <= most


@pytest.mark.long
async def test_issues_that_another_account_of_the_fleet_created_cost_no_request_at_each_run(
    world: World,
) -> None:
    await world.control("POST", "/collaborators", login="other-bot", permission="push")
    opened(world, 5, "other-bot", issue_marker(KEY, SHOP, name(1), 0), OWN_LABEL)
    process = started(world)
    await process.file()
    before = await requests(world)
    await process.file()
    assert await requests(world) - before == 1


@pytest.mark.long
async def test_asking_whether_the_repository_is_private_costs_one_request_per_issue(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(PUBLISHING_AGE, -1)  # Every answer is too old.
    process = started(world)
    await process.file([1, 2, 3])
    await process.file()
    assert len(await world.asked("GET", SHOP)) == 1 + 3
