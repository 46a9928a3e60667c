"""The owner of the token is the author of each draft, and cannot request changes. `/fix` does that job."""

import pytest

from tests.integration.mender import mending
from tests.integration.talker import BRANCH, DRAFT, ISSUE, Talker

pytestmark = pytest.mark.long

OWNER = "fleet-bot"


@pytest.fixture
async def node(tmp_path):
    async with mending(tmp_path, Talker) as made:
        await made.work(1)
        yield made


async def review(node, body, *inline, event="COMMENT", login=OWNER, **who):
    comments = [{"path": "cart.py", "line": 1, "body": each} for each in inline]
    return await node.review(body, event, comments=comments, login=login, **who)


@pytest.mark.parametrize(
    ("event", "login"), [("COMMENT", OWNER), ("APPROVE", "ann"), ("REQUEST_CHANGES", "ann")]
)
@pytest.mark.parametrize("texts", [("/fix Be plain.", "Use a loop."), ("Be plain.", "/fix Use a loop.")])
async def test_fix_in_any_review_or_inline_comment_starts_one_round(node, event, login, texts):
    await review(node, "", "Add a type.", login=login)
    await review(node, "", "WRONG", login="other")
    await review(node, *texts, event=event, login=login)
    for _ in range(2):
        node.change_filer()
        await node.work()
    assert "Be plain.\n\nAbout cart.py:1:\nUse a loop.\n\nAbout cart.py:1:\nAdd a type." in node.task
    assert node.task.count("Use a loop.") == 1
    assert ("WRONG" in node.task, len(node.checked), await node.count("Pushed")) == (False, 2, 1)


@pytest.mark.parametrize("number", [ISSUE, DRAFT, None])
async def test_fix_alone_carries_inline_comments_once_even_from_an_earlier_commit(node, number):
    await review(node, "", "Use a loop.")
    await node.fail_checks()
    await node.work()
    for _ in range(2):
        await (node.say("/fix", number, login=OWNER) if number else review(node, "", "/fix"))
        await node.work()
    assert ["Use a loop." in each.task for each in node.checked] == [False, False, True]
    assert await node.count("Say what to change", number or DRAFT) == 1


async def test_several_inline_commands_share_a_round(node):
    for words in ("Use a loop.", "Add a type."):
        await review(node, "", f"/fix {words}")
    await node.work()
    await node.work()
    assert (len(node.checked), node.task.count("Use a loop."), node.task.count("Add a type.")) == (
        2,
        1,
        1,
    )


async def test_reviews_without_a_writers_own_command_cost_nothing(node):
    await review(node, "> /fix it", "/fixtures has one")
    await review(node, "/fix it", "/fix it", login="reader", permission="pull")
    await review(node, "/fix it", login="lint[bot]")
    dismissed = await review(node, "/fix it", event="APPROVE", login="ann")
    await node.api("PUT", f"pulls/{DRAFT}/reviews/{dismissed['id']}/dismissals", message="No")
    await node.work()
    assert (len(node.checked), await node.answers(DRAFT)) == (1, [])
    await node.pulls.poll()
    await node.world.control("DELETE", "/requests")
    await node.pulls.poll()
    assert [each["status"] for each in await node.world.control("GET", "/requests")] == [304] * 8


async def test_fix_in_a_review_replaces_a_draft_with_a_conflict(node):
    await node.push({"cart.py": "run = None\n"}, "main")
    await review(node, "/fix", "Use a loop.")
    await node.work()
    assert await node.open_pulls() == [(3, f"{BRANCH}.2")]
    assert "Use a loop." in node.task
