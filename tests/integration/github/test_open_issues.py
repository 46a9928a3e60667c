"""The list of open issues that a new issue is compared with, on the stand-in."""

import pytest

from aggregator.github.calls import HighestNumber
from aggregator.github.failures import NotSent, Rejected
from aggregator.issues.code.calls import ReadObjects
from aggregator.issues.same_bug.open_issues import BODY_CHARS, PAGES, ListOpenIssues
from node.github import issues
from node.github.access import GitHub
from tests.integration.github_world import SHOP, github_world

LIST = ListOpenIssues(SHOP, seconds=600.0)


@pytest.fixture
async def world():
    async with github_world() as made:
        yield made


async def test_list_has_five_pages_of_open_issues_with_cut_bodies_and_no_pull_request(
    world, monkeypatch
):
    monkeypatch.setattr(issues, "PER_PAGE", 1)
    for body in ("too old", "a", "b", None, "x" * (BODY_CHARS + 1), "closed"):
        last = await world.person("open", login="alice", body=body)
    await world.person("close", number=last["number"])
    await world.control("POST", "/commits", login="alice", branch="fix", files={"fix.py": "\n"})
    await world.person("open_pull", head="fix", body="a fix")
    listed = await world.github().perform(LIST)
    assert [issue.body for issue in listed] == ["x" * BODY_CHARS, "", "b", "a"]
    assert len(await world.asked("GET", "/issues")) == PAGES


@pytest.mark.long
async def test_list_that_takes_too_long_is_given_up_and_other_calls_still_work(world):
    github = GitHub(world.client(), world.clock, with_lanes=True)
    await github.readable(SHOP)
    with pytest.raises(NotSent, match="took more than"):
        await github.perform(ListOpenIssues(SHOP, seconds=0.0))
    assert await github.perform(HighestNumber(SHOP)) == 0
    assert await github.perform(ReadObjects(SHOP, ("HEAD:missing.py",))) == {}
    assert await github.perform(LIST) == ()


@pytest.mark.long
async def test_list_is_not_read_where_no_issue_can_be_created(world):
    await world.control("PATCH", f"/repositories/{SHOP}", private=False)
    with pytest.raises(Rejected):
        await world.github().perform(LIST)
    assert await world.asked("GET", "/issues") == []
