"""A stranger on GitHub copies our text. This hides no bug, and the node does not change issues of strangers."""

from collections.abc import AsyncGenerator
from dataclasses import dataclass
from typing import Any, cast

import pytest

from aggregator.base.reason import Reason
from aggregator.github.calls import Call, CreateIssue, ListComments, ListIssues, ListNewer
from aggregator.issues.task import OWN_LABEL
from node.github.access import GitHub
from tests.integration.filing_process import Process, started
from tests.integration.github_world import SHOP, World, github_world
from tests.unit.factories import name

HOUR = 3_600.0  # seconds


@pytest.fixture
async def world() -> AsyncGenerator[World]:
    async with github_world() as made:
        yield made


async def issue(world: World, number: int) -> dict[str, Any]:
    return next(each for each in await world.issues() if each["number"] == number)


async def copied(world: World, login: str, **role: str) -> Process:
    """Issue 1 is an older issue of `login`, which now has the text of our issue 2 and our label."""
    await world.person("open", title="It breaks", body="Help!", login=login, **role)
    process = started(world)
    await process.file([1])
    await world.person("edit", number=1, login=login, body=(await issue(world, 2))["body"])
    await world.person("label", number=1, login="trent", labels=[OWN_LABEL])
    return process


async def follows_ours(world: World, process: Process) -> None:
    """Check that the bug keeps its issue 2, both in this process and in a new one."""
    await world.control("POST", "/clock", advance=2 * HOUR)
    for each in (process, started(world)):
        await each.file([1], count=5_000)
        assert each.numbers == {name(1): 2}
    assert (await issue(world, 2))["state"] == "open"
    assert "5,000" in (await issue(world, 2))["body"]


@pytest.mark.parametrize("role", [{}, {"permission": "pull"}], ids=["stranger", "reader"])
@pytest.mark.long
async def test_an_older_issue_with_a_copy_of_our_text_and_label_is_ignored(
    world: World, role: dict[str, str]
) -> None:
    process = await copied(world, "mallory", **role)
    await follows_ours(world, process)
    theirs = await issue(world, 1)
    assert (theirs["state"], theirs["comment_list"]) == ("open", [])
    assert "5,000" not in theirs["body"]


@pytest.mark.long
async def test_a_copy_that_was_reopened_or_moved_here_is_ignored(world: World) -> None:
    process = await copied(world, "mallory")
    await world.person("close", number=1, login="mallory")
    await world.person("reopen", number=1, login="mallory")
    await world.control("POST", "/repositories", full_name="acme/other")
    body = (await issue(world, 2))["body"]
    other = await world.person(
        "open", title="It breaks", body=body, login="mallory", repository="acme/other"
    )
    moved = await world.person(
        "transfer", number=other["number"], to=SHOP, login="alice", repository="acme/other"
    )
    await world.person("label", number=moved["number"], login="trent", labels=[OWN_LABEL])
    await follows_ours(world, process)
    assert (await issue(world, moved["number"]))["comment_list"] == []


@pytest.mark.long
async def test_the_issue_that_the_claim_names_stays_open(world: World) -> None:
    process = await copied(world, "trent")
    await follows_ours(world, process)
    assert (await issue(world, 1))["duplicate_of"] == 2


@dataclass
class Watched:
    """A GitHub on which a stranger creates an issue just before ours."""

    world: World
    github: GitHub

    async def perform(self, call: Call[Any]) -> Any:
        if isinstance(call, CreateIssue):
            await self.world.person("open", title="It breaks", body="Help!", login="mallory")
        return await self.github.perform(call)


@pytest.mark.long
async def test_copy_is_not_mistaken_for_the_issue_with_a_lost_answer(world: World) -> None:
    process = started(world)
    process.github = cast("GitHub", Watched(world, process.github))
    await world.fault("FLT-01", "POST", "*/issues")
    (outcome,) = await process.file([1])
    assert outcome.reason is Reason.OUTCOME_UNKNOWN
    await world.person("edit", number=1, login="mallory", body=(await issue(world, 2))["body"])
    await world.person("unlabel", number=2, login="trent", labels=[OWN_LABEL])
    world.clock.ahead += outcome.again
    (outcome,) = await process.file([1])
    assert outcome.number == 2
    assert len(await world.issues()) == 2


@pytest.mark.long
async def test_issue_full_of_comments_by_strangers_delays_nothing(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tests.github.api.comments.MOST", 1)
    process = started(world)
    await process.file([1])
    await world.person("close", number=1, login="alice")
    await world.person("comment", number=1, login="mallory", body="me too")
    await world.control("POST", "/clock", advance=2 * HOUR)
    new, known = await process.file([1, 2])
    assert (known.reason, new.reason) == (Reason.REOPENED, Reason.CREATED)


@pytest.mark.long
async def test_the_long_texts_of_strangers_are_not_kept(world: World) -> None:
    """A list of 2,500 long comments would use hundreds of megabytes."""
    github, text = world.github(), 60_000 * "\U0001f4a3"
    await world.person("open", title="It breaks", body=text, login="mallory", labels=[OWN_LABEL])
    await world.person("comment", number=1, login="mallory", body=text)
    (listed,) = (await github.perform(ListIssues(SHOP))).issues
    (newer,) = await github.perform(ListNewer(SHOP, 0))
    (comment,) = await github.perform(ListComments(SHOP, 1))
    assert max(map(len, (listed.body, newer.body, comment.body))) <= 500


@pytest.mark.long
async def test_a_stranger_cannot_silence_a_bug_by_closing_the_issue_that_ours_duplicates(
    world: World,
) -> None:
    await world.person("open", title="It breaks", body="Help!", login="mallory")
    process = started(world)
    await process.file([1])
    await world.person("close", number=2, login="alice", duplicate_of=1)
    await world.person("close", number=1, login="mallory")
    await world.control("POST", "/clock", advance=HOUR)
    (outcome,) = await process.file([1])
    assert (outcome.reason, outcome.number) == (Reason.REOPENED, 2)
    assert [each["state"] for each in await world.issues()] == ["closed", "open"]
    assert (await issue(world, 1))["comment_list"] == []


@pytest.mark.long
async def test_a_stranger_cannot_silence_a_bug_by_closing_that_issue_as_a_duplicate(
    world: World,
) -> None:
    """Issue 2 was closed as not planned, but this concerned another bug."""
    await world.person("open", title="It breaks", body="Help!", login="mallory")
    await world.person("open", title="Something else", body="Help!", login="alice")
    await world.person("close", number=2, login="alice", state_reason="not_planned")
    process = started(world)
    await process.file([1])
    await world.person("close", number=3, login="alice", duplicate_of=1)
    await world.control("POST", "/clock", advance=HOUR)
    await world.person("close", number=1, login="mallory", duplicate_of=2)
    (outcome,) = await process.file([1])
    assert (outcome.reason, outcome.number) == (Reason.REOPENED, 3)


@pytest.mark.long
async def test_a_stranger_cannot_mute_a_bug_through_another_issue_of_ours(world: World) -> None:
    await world.person("open", title="It breaks", body="Help!", login="mallory")
    process = started(world)
    await process.file([1, 2])
    await world.person("close", number=2, login="alice", state_reason="not_planned")
    await world.person("close", number=3, login="alice", duplicate_of=1)
    await world.person("close", number=1, login="mallory", duplicate_of=2)
    await world.control("POST", "/clock", advance=HOUR)
    (outcome,) = await process.file([2])
    assert (outcome.reason, outcome.number) == (Reason.REOPENED, 3)


@pytest.mark.long
async def test_long_hidden_lines_of_strangers_are_not_kept(world: World) -> None:
    await world.person(
        "open", body=f"<!-- error-aggregator {60_000 * 'a'} -->", login="mallory", labels=[OWN_LABEL]
    )
    (listed,) = (await world.github().perform(ListIssues(SHOP))).issues
    assert len(listed.body) <= 2_000


@pytest.mark.long
async def test_issue_of_another_repository_that_got_the_name_is_left_alone(
    world: World,
) -> None:
    process = started(world)
    await process.file([1])
    await world.control("PATCH", f"/repositories/{SHOP}", new_name="old")
    await world.control("POST", "/repositories", full_name=SHOP)
    await world.control("POST", "/clock", advance=2 * HOUR)
    await world.person("open", title="A question", login="mallory", repository=SHOP)
    reasons = [(await process.file([1], count=5_000))[0].reason for _ in range(2)]
    assert reasons == [Reason.UNCONFIRMED, Reason.UNCONFIRMED]
    (question,) = await world.control("GET", f"/issues?repository={SHOP}")
    assert question["comment_list"] == []


@pytest.mark.long
async def test_issue_for_which_github_always_fails_delays_others_only_once(world: World) -> None:
    """Strangers can add so many long comments that GitHub's answer times out."""
    process = started(world)
    await process.file([1, 2])
    await world.control("POST", "/clock", advance=2 * HOUR)
    await world.fault("FLT-03", path="*/issues/1", times=1_000)
    reasons = [{each.reason for each in await process.file([1, 2], count=5_000)} for _ in range(2)]
    assert reasons == [{Reason.GITHUB_AWAY}, {Reason.UPDATED, Reason.GITHUB_AWAY}]


@pytest.mark.long
async def test_duplicate_for_which_github_always_fails_delays_nothing(world: World) -> None:
    process = await copied(world, "trent")
    await world.fault("FLT-03", path="*/issues/1", times=1_000)
    (outcome,) = await process.file([3])
    assert outcome.reason is Reason.CREATED


@pytest.mark.long
async def test_the_comments_of_an_issue_that_a_person_closed_as_a_duplicate_are_read_once(
    world: World,
) -> None:
    """Strangers can fill 25 pages with them."""
    process = started(world)
    await process.file([1, 2])
    await world.person("close", number=2, login="alice", duplicate_of=1)
    await world.control("POST", "/clock", advance=HOUR)
    for _ in range(3):
        await process.file([2])
    assert len(await world.asked("GET", "/issues/2/comments")) == 1
