"""Issues on the stand-in: each call keeps its promise, and a write is sent only once."""

from collections.abc import AsyncGenerator
from typing import Any

import pytest
from github import GithubException

from aggregator.base.reason import Reason
from aggregator.github.calls import (
    AddComment,
    Call,
    CreateIssue,
    DuplicateOf,
    EditIssue,
    HighestNumber,
    ListComments,
    ListIssues,
    ListNewer,
    ReadIssue,
    ReadRights,
    Rights,
)
from aggregator.github.failures import NotSent, Rejected, Unsure
from aggregator.issues.task import OWN_LABEL
from aggregator.pulls.calls import AssignCopilot, CreatePull, PushCommit
from node.github.errors import about_moved_issue
from tests.integration.github_world import SHOP, World, github_world

BODY = "first line\n\n<!-- error-aggregator: hidden -->\n\n"
CREATE = CreateIssue(SHOP, "It broke", BODY, (OWN_LABEL, "bug"))


@pytest.fixture
async def world() -> AsyncGenerator[World]:
    async with github_world() as made:
        yield made


async def filed(world: World, **more: Any) -> int:
    """Create an issue with our label, and return its number."""
    return (await world.github().perform(CREATE)).number


@pytest.mark.long
async def test_created_issue_is_returned_as_github_stores_it(world: World) -> None:
    made = await world.github().perform(CREATE)
    assert (made.repository, made.number, made.title, made.body) == (SHOP, 1, "It broke", BODY)
    assert (made.open, made.state_reason, made.closed_at) == (True, "", 0.0)
    assert (set(made.labels), made.author) == ({OWN_LABEL, "bug"}, "fleet-bot")
    read = await world.github().perform(ReadIssue(SHOP, made.number))
    assert read == made
    assert world.statistics.writes == {("create issue", "done"): 1}


@pytest.mark.long
@pytest.mark.parametrize(
    ("fault", "effect", "exists"),
    [("FLT-01", "", 1), ("FLT-02", "", 0), ("FLT-03", "before", 0), ("FLT-03", "after", 1)],
)
async def test_issue_with_a_lost_answer_is_sent_once_and_unsure(
    world: World, fault: str, effect: str, exists: int
) -> None:
    await world.fault(fault, "POST", "*/issues", when=effect)
    with pytest.raises(Unsure):
        await world.github().perform(CREATE)
    assert len(await world.asked("POST")) == 1
    assert len(await world.issues()) == exists


@pytest.mark.long
@pytest.mark.parametrize("fault", ["RTE-01", "RTE-02"])
@pytest.mark.parametrize("status", [403, 429])
async def test_rate_limited_issue_is_sent_once_and_counts_as_not_made(
    world: World, fault: str, status: int
) -> None:
    github = world.github()
    await world.fault(fault, "POST", "*/issues", status=status)
    with pytest.raises(NotSent) as caught:
        await github.perform(CREATE)
    assert caught.value.reason is Reason.RATE_LIMITED
    assert caught.value.retry_after >= 55
    with pytest.raises(NotSent):
        await github.perform(CREATE)
    assert len(await world.asked("POST")) == 1
    assert await world.issues() == []


@pytest.mark.long
async def test_secondary_limit_contains_its_waiting_time(world: World) -> None:
    await world.fault("RTE-02", "POST", "*/issues", retry_after=7)
    with pytest.raises(NotSent) as caught:
        await world.github().perform(CREATE)
    assert caught.value.retry_after == 7


@pytest.mark.long
@pytest.mark.parametrize(
    ("title", "body"),
    [("", "text"), ("title", "x" * 65_537), ("t" * 2000, "text")],
    ids=["blank", "body", "title"],
)
async def test_an_issue_that_github_does_not_accept_is_rejected(
    world: World, title: str, body: str
) -> None:
    with pytest.raises(Rejected) as caught:
        await world.github().perform(CreateIssue(SHOP, title, body, ()))
    assert caught.value.reason is Reason.REJECTED
    assert "422" in caught.value.text


@pytest.mark.long
async def test_repository_that_has_become_public_is_no_longer_written_to(world: World) -> None:
    await filed(world)
    calls: list[Call[Any]] = [
        CREATE,
        EditIssue(SHOP, 1, body="b"),
        AddComment(SHOP, 1, "c"),
        CreatePull(SHOP, "Fix", "", "fix", "main"),
        PushCommit(SHOP, "fix", "0" * 40, "", (), "Fix", 0),
        AssignCopilot(SHOP, 1, "Fix it."),
    ]
    clients = [world.github() for _ in calls]
    for github in clients:
        await github.facts(SHOP)
    await world.control("PATCH", f"/repositories/{SHOP}", private=False)
    world.clock.ahead += 4
    for github, call in zip(clients, calls, strict=True):
        with pytest.raises(Rejected) as caught:
            await github.perform(call)
        assert caught.value.reason is Reason.REPOSITORY_PUBLIC
    assert len(await world.asked("POST")) == 1


@pytest.mark.long
async def test_listed_repository_needs_no_further_look_before_a_write(world: World) -> None:
    github = world.github(allowed=frozenset({SHOP}))
    await github.facts(SHOP)
    world.clock.ahead += 4
    await github.perform(CREATE)
    assert len(await world.asked("GET", SHOP)) == 1


@pytest.mark.long
@pytest.mark.parametrize("seconds", [None, 11])
async def test_issue_is_surely_not_sent_if_the_last_look_fails_or_is_slow(world, monkeypatch, seconds):
    def update(_):
        if seconds is None:
            raise GithubException(502)
        world.clock.ahead += seconds

    github = world.github()
    await github.facts(SHOP)
    world.clock.ahead += 4
    monkeypatch.setattr("github.Repository.Repository.update", update)
    with pytest.raises(NotSent):
        await github.perform(CREATE)
    assert await world.asked("POST") == []


@pytest.mark.long
@pytest.mark.parametrize(
    ("fault", "reason"), [("STA-01", Reason.ISSUES_OFF), ("STA-04", Reason.FORBIDDEN)]
)
async def test_issue_is_rejected_if_the_repository_has_changed_since_the_last_check(
    world: World, fault: str, reason: Reason
) -> None:
    github = world.github()
    await github.facts(SHOP)
    await world.fault(fault)
    with pytest.raises(Rejected) as caught:
        await github.perform(CREATE)
    assert caught.value.reason is reason


@pytest.mark.long
async def test_the_list_has_all_issues_with_our_label_and_nothing_else(world: World) -> None:
    github = world.github()
    await github.perform(CREATE)
    await github.perform(CREATE)
    await github.perform(EditIssue(SHOP, 2, open=False, state_reason="not_planned"))
    await world.person("open", title="somebody else's")
    await world.control("POST", "/commits", branch="fix", files={"a.txt": "a"})
    pull = await world.person("open_pull", head="fix", title="a fix")
    await world.person("label", number=pull["number"], labels=[OWN_LABEL])
    listed = (await github.perform(ListIssues(SHOP))).issues
    assert sorted((issue.number, issue.open, issue.state_reason) for issue in listed) == [
        (1, True, ""),
        (2, False, "not_planned"),
    ]
    assert listed[0].closed_at > 0
    assert await github.perform(HighestNumber(SHOP)) == pull["number"]


@pytest.mark.long
async def test_a_list_of_one_page_is_read_as_a_whole(world: World) -> None:
    for number in range(3):
        await world.person("open", title=f"error {number}", labels=[OWN_LABEL])
    github = world.github()
    assert [issue.number for issue in (await github.perform(ListIssues(SHOP))).issues] == [3, 2, 1]
    await world.person("delete", number=2)
    assert [issue.number for issue in (await github.perform(ListIssues(SHOP))).issues] == [3, 1]


@pytest.mark.long
async def test_a_list_above_the_limit_contains_the_newest_issues(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("node.github.issues.MOST_PAGES", 1)
    for number in range(102):
        await world.person("open", title=f"error {number}", labels=[OWN_LABEL])
    listed = await world.github().perform(ListIssues(SHOP))
    assert sorted(issue.number for issue in listed.issues) == list(range(3, 103))


@pytest.mark.long
async def test_listing_newer_issues_does_not_read_older_ones(world: World) -> None:
    for number in range(250):
        await world.person("open", title=f"question {number}", login="alice")
    github = world.github()
    await github.facts(SHOP)
    newer = await github.perform(ListNewer(SHOP, 245))
    assert [issue.number for issue in newer] == [250, 249, 248, 247, 246]
    assert len(await world.asked("GET", "/issues")) == 1
    assert len(await github.perform(ListNewer(SHOP, 0))) == 250


@pytest.mark.long
async def test_incomplete_list_is_a_failure(world: World) -> None:
    for number in range(101):
        await world.person("open", title=f"error {number}", labels=[OWN_LABEL])
    github = world.github()
    await github.facts(SHOP)
    await world.fault("RTE-02", "GET", "*/issues", times=1, retry_after=1)
    with pytest.raises(NotSent):
        await github.perform(ListIssues(SHOP))


@pytest.mark.long
async def test_an_empty_repository_has_no_highest_number(world: World) -> None:
    assert await world.github().perform(HighestNumber(SHOP)) == 0


@pytest.mark.long
async def test_an_issue_that_the_list_does_not_show_yet_is_read_by_number(world: World) -> None:
    await world.fault("FLT-04", seconds=60)
    number = await filed(world)
    assert (await world.github().perform(ListIssues(SHOP))).issues == ()
    read = await world.github().perform(ReadIssue(SHOP, number))
    assert read is not None
    assert read.body == BODY


@pytest.mark.long
async def test_read_distinguishes_absent_deleted_and_moved_issues_and_pull_requests(
    world: World,
) -> None:
    github = world.github()
    for _ in range(3):
        await filed(world)
    await world.person("delete", number=1)
    await world.control("POST", "/repositories", full_name="acme/other")
    moved = await world.person("transfer", number=2, to="acme/other")
    await world.control("POST", "/commits", branch="fix", files={"a.txt": "a"})
    pull = await world.person("open_pull", head="fix", title="a fix", body=BODY)

    assert await github.perform(ReadIssue(SHOP, 99)) is None
    with pytest.raises(Rejected) as caught:
        await github.perform(ReadIssue(SHOP, 1))
    assert caught.value.reason is Reason.GONE
    there = await github.perform(ReadIssue(SHOP, 2))
    assert there is not None
    assert (there.repository, there.number) == ("acme/other", moved["number"])
    change = await github.perform(ReadIssue(SHOP, pull["number"]))
    assert change is not None
    assert (change.title, change.body) == ("a fix", "")


@pytest.mark.long
async def test_repeatedly_transferred_issue_does_not_affect_its_repository(world: World) -> None:
    github = world.github()
    for name in ("acme/other", "acme/third"):
        await world.control("POST", "/repositories", full_name=name)
    number = await filed(world)
    moved = await world.person("transfer", number=number, to="acme/other")
    await world.person("transfer", number=moved["number"], to="acme/third", repository="acme/other")
    with pytest.raises(Rejected) as caught:
        await github.perform(ReadIssue(SHOP, number))
    assert (caught.value.reason, caught.value.stops) == (Reason.TRANSFERRED, False)
    assert f"#{number}" in caught.value.text
    assert await github.perform(ReadIssue(SHOP, 99)) is None


@pytest.mark.parametrize("status", [403, 404, 451])
def test_refusal_by_the_new_repository_of_an_issue_affects_only_this_issue(status: int) -> None:
    with pytest.raises(Rejected) as caught, about_moved_issue(7):
        raise GithubException(status, {"message": "Not Found"}, {})
    assert (caught.value.reason, caught.value.stops) == (Reason.TRANSFERRED, False)


@pytest.mark.parametrize("status", [401, 410, 429, 502])
def test_token_limit_and_deletion_errors_of_a_moved_issue_keep_their_meaning(status: int) -> None:
    with pytest.raises(GithubException), about_moved_issue(7):
        raise GithubException(status, {"message": "This issue was deleted"}, {})


async def test_issue_of_a_renamed_repository_is_still_found(world: World) -> None:
    number = await filed(world)
    github = world.github()
    await github.facts(SHOP)
    await world.fault("STA-03")
    read = await github.perform(ReadIssue(SHOP, number))
    assert read is not None
    assert (read.repository, read.number) == (SHOP, number)
    assert [issue.number for issue in (await github.perform(ListIssues(SHOP))).issues] == [number]
    assert (await github.perform(CREATE)).number == number + 1


@pytest.mark.long
async def test_closed_issue_contains_the_account_that_closed_it(world: World) -> None:
    number = await filed(world)
    await world.person("close", number=number, login="alice", state_reason="not_planned")
    read = await world.github().perform(ReadIssue(SHOP, number))
    assert read is not None
    assert (read.open, read.state_reason, read.closed_by) == (False, "not_planned", "alice")
    assert read.closed_at >= read.created_at > 0


@pytest.mark.long
async def test_edit_changes_only_the_given_fields(world: World) -> None:
    number = await filed(world)
    github = world.github()
    await github.perform(EditIssue(SHOP, number, body="new"))
    read = await github.perform(ReadIssue(SHOP, number))
    assert read is not None
    assert (read.title, read.body, read.open) == ("It broke", "new", True)
    await github.perform(EditIssue(SHOP, number, open=False, state_reason="completed"))
    await github.perform(EditIssue(SHOP, number, open=True))
    read = await github.perform(ReadIssue(SHOP, number))
    assert read is not None
    assert (read.body, read.open, read.state_reason) == ("new", True, "reopened")


@pytest.mark.long
async def test_a_duplicate_is_closed_with_its_original(world: World) -> None:
    original, other = await filed(world), await filed(world)
    github = world.github()
    duplicate = EditIssue(SHOP, other, open=False, state_reason="duplicate", duplicate_of=original)
    await github.perform(duplicate)
    read = await github.perform(ReadIssue(SHOP, other))
    assert read is not None
    assert (read.open, read.state_reason) == (False, "duplicate")
    assert (await world.issues())[1]["duplicate_of"] == original
    assert await github.perform(DuplicateOf(SHOP, other)) == original


@pytest.mark.long
@pytest.mark.parametrize("fault", ["FLT-01", "FLT-02", "FLT-03"])
async def test_edit_with_a_lost_answer_is_sent_once_and_unsure(world: World, fault: str) -> None:
    number = await filed(world)
    await world.fault(fault, "PATCH")
    with pytest.raises(Unsure):
        await world.github().perform(EditIssue(SHOP, number, body="new"))
    assert len(await world.asked("PATCH")) == 1


@pytest.mark.long
async def test_comment_is_created_once_and_listed_in_order(world: World) -> None:
    number = await filed(world)
    github = world.github()
    await github.perform(AddComment(SHOP, number, "one"))
    await world.person("comment", number=number, login="alice", body="two")
    listed = await github.perform(ListComments(SHOP, number))
    assert [(each.body, each.author) for each in listed] == [("one", "fleet-bot"), ("two", "alice")]


@pytest.mark.long
@pytest.mark.parametrize("fault", ["FLT-01", "FLT-02", "FLT-03"])
async def test_comment_with_a_lost_answer_is_sent_once_and_unsure(world: World, fault: str) -> None:
    number = await filed(world)
    await world.fault(fault, "POST", "*/comments")
    with pytest.raises(Unsure):
        await world.github().perform(AddComment(SHOP, number, "one"))
    assert len(await world.asked("POST", "/comments")) == 1


@pytest.mark.long
async def test_no_comment_is_created_without_permission_to_push(world: World) -> None:
    """GitHub would accept the comment. But a stranger may have taken the old name of a renamed repository."""
    number = await filed(world)
    outsider = await world.token(login="eve", permission="read")
    with pytest.raises(Rejected) as caught:
        await world.github(outsider).perform(AddComment(SHOP, number, "one"))
    assert caught.value.reason is Reason.FORBIDDEN
    assert await world.asked("POST", "/comments") == []


async def test_a_write_to_an_absent_issue_is_rejected(world: World) -> None:
    for call in (EditIssue(SHOP, 99, body="b"), AddComment(SHOP, 99, "c")):
        with pytest.raises(Rejected) as caught:
            await world.github().perform(call)
        assert caught.value.reason is Reason.REJECTED


@pytest.mark.long
@pytest.mark.parametrize(
    ("role", "write", "triage"),
    [
        ("admin", True, True),
        ("maintain", True, True),
        ("push", True, True),
        ("triage", False, True),
        ("pull", False, False),
    ],
)
async def test_permissions_of_an_account_are_read(
    world: World, role: str, write: bool, triage: bool
) -> None:
    await world.control("POST", "/collaborators", login="eve", permission=role)
    assert await world.github().perform(ReadRights(SHOP, "eve")) == Rights(write, triage)


@pytest.mark.long
async def test_unknown_account_has_no_permissions(world: World) -> None:
    github = world.github()
    for login in ("", "nobody-of-that-name", "some-app[bot]"):
        assert await github.perform(ReadRights(SHOP, login)) == Rights()


@pytest.mark.long
async def test_request_with_a_revoked_token_counts_as_not_sent(world: World) -> None:
    github = world.github()
    await github.facts(SHOP)
    await world.control("DELETE", "/tokens", token=world.standin.token)
    with pytest.raises(NotSent) as caught:
        await github.perform(CREATE)
    assert caught.value.reason is Reason.BAD_CREDENTIALS


@pytest.mark.long
async def test_properties_of_the_repository_and_the_login_are_read(world: World) -> None:
    facts = await world.github().facts("ACME/Shop")
    assert (facts.private, facts.archived, facts.has_issues) == (True, False, True)
    assert facts.push
    assert not (await world.github(world.standin.readonly_token).facts(SHOP)).push
    assert await world.github().login() == "fleet-bot"


@pytest.mark.long
@pytest.mark.parametrize("name", ["", "shop", "acme/shop/x", "acme/..", "acme/shop?x=1", "../../user"])
async def test_an_invalid_repository_name_is_never_sent(world: World, name: str) -> None:
    with pytest.raises(Rejected) as caught:
        await world.github().perform(ListIssues(name))
    assert caught.value.reason is Reason.REPOSITORY_MISSING
    assert await world.asked("GET") == []


async def test_token_appears_in_no_message(world: World) -> None:
    github = world.github("ghp_" + "y" * 36)
    with pytest.raises(NotSent) as caught:
        await github.perform(CREATE)
    assert "yyyy" not in repr(caught.value) + str(caught.value) + repr(github) + repr(
        vars(world.clients[-1].token)
    )
