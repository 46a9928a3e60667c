"""The agent's task has the history of the failing files, and its explanation shapes the draft."""

import pytest
from msgspec.structs import replace

from aggregator.base.times import DAY
from aggregator.pulls.causes.report import find_merged
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from tests.integration.mender import mending
from tests.integration.merged_fix import fail, pass_time, said
from tests.integration.talker import DRAFT, ISSUE, SECRET, Talker

BROKEN = "def mean(values):\n    return sum(values) / len(values)\n"
FRAME = Frame("mean", "cart", "/srv/cart.py", 2, True, "return sum(values) / len(values)")


class Author(Talker):
    sample = ErrorRecord(
        message="division by zero", exceptions=[ExceptionInfo("ZeroDivisionError", frames=[FRAME])]
    )
    explanation = (
        "Title: Return zero for an empty cart\nCause: The cart is empty.\nChange: The mean is now 0."
    )

    async def check(self, *arguments):
        return replace(await super().check(*arguments), explanation=self.explanation)

    async def commit(self, files, message):
        return (await self.world.control("POST", "/commits", files=files, message=message))["sha"]

    async def read_issue(self, number):
        return (await self.world.issues())[number - 1]


@pytest.fixture
async def node(tmp_path):
    async with mending(tmp_path, Author) as made:
        made.writes = {"cart.py": BROKEN.replace("len(values)", "(len(values) or 1)")}
        await made.commit({"cart.py": f"def mean(values):\n    return 0  # {SECRET}\n"}, "Add the cart")
        made.culprit = await made.commit(
            {"cart.py": BROKEN, "tax.py": "RATE = 19\n"}, "Compute the mean"
        )
        yield made


@pytest.mark.long
async def test_task_has_the_commit_that_the_issue_names_with_its_diff_of_the_failing_file(node):
    await node.work(1)
    assert node.culprit[:7] in (await node.read_issue(ISSUE))["body"]
    for expected in (
        node.culprit[:12],
        '"Compute the mean"',
        "+    return sum(values) / len(values)",
        '"tax.py"',
    ):
        assert expected in node.task
    for unexpected in ("RATE = 19", SECRET, "Earlier fixes"):
        assert unexpected not in node.task


@pytest.mark.long
async def test_next_task_shows_a_reverted_fix(node):
    await node.work(1)
    await node.act("merge", DRAFT)
    await node.act("comment", ISSUE, body="/revert")
    await node.act("merge", DRAFT + 1)
    await node.work(2)
    earlier = node.task.partition("# Earlier fixes of the same files")[2]
    assert (
        'Pull request 2: "Return zero for an empty cart"\n\nIt was merged, and then reverted.' in earlier
    )
    assert "+    return sum(values) / (len(values) or 1)" in earlier
    assert earlier.count("## Pull request") == 1


@pytest.mark.long
async def test_task_shows_a_rejected_fix_but_none_of_other_files(node):
    await node.work(1)
    await node.act("close", DRAFT)
    node.writes = {"tax.py": "RATE = 7\n"}
    await node.work(2)
    await node.act("merge", node.record(2).number)
    await node.work(3)
    assert "A maintainer rejected it." in node.task
    assert node.task.count("## Pull request") == 1


@pytest.mark.long
async def test_draft_and_commit_are_named_after_the_change(node):
    await node.work(1)
    draft = await node.read_issue(DRAFT)
    assert draft["title"] == "Return zero for an empty cart"
    assert draft["body"].startswith(
        "**Cause:** The cart is empty.\n\n**Change:** The mean is now 0.\n\nFixes #1"
    )
    assert "approved" not in draft["body"]
    commit = await node.api("GET", f"git/commits/{node.record().head}")
    expected = (
        "Return zero for an empty cart\n\nThe cart is empty.\n\nThe mean is now 0.\n\nFixer: engine"
    )
    assert commit["message"].strip() == expected


@pytest.mark.long
async def test_request_for_approval_has_the_explanation_and_the_draft_says_what_was_approved(node):
    node.writes = {"cart.sql": "-- one\n"}
    node.explanation += f" Ask @acme for {SECRET}."
    await node.work(1)
    request = (await node.answers())[-1]
    assert "> **Cause:** The cart is empty.\n>\n> **Change:** The mean is now 0." in request
    assert "@acme" not in request
    assert SECRET not in request
    await node.act("comment", ISSUE, body="/approve")
    draft = (await node.read_issue(DRAFT))["body"]
    assert "has reviewed it" not in draft
    node.writes = {"cart.sql": "-- two\n"}
    await node.act("comment", DRAFT, body="/fix use two")
    await node.act("comment", DRAFT, body="/approve")
    for text in (draft, (await node.answers(DRAFT))[-1]):
        assert "cart.sql" in text.partition("**A person approved this change.**")[2].partition("\n")[0]


@pytest.mark.long
async def test_merge_of_a_partial_fix_leaves_the_issue_open_and_blames_nobody(node):
    node.explanation += "\nPartial: A cart of None still fails, and this closes #1 only in part."
    await fail(node)
    assert "Related to #1" in (await node.read_issue(DRAFT))["body"]
    await node.act("merge", DRAFT)
    await pass_time(node, 2 * DAY)
    await fail(node, "2.0")
    assert (await node.read_issue(ISSUE))["state"] == "open"
    assert await said(node, "despite the fix") == []
    assert len(await said(node, "repairs only a part")) == 1
    await node.act("comment", ISSUE, body="/fix")
    assert 'repair and test what remains: "A cart of None still fails' in node.task
    assert [(each.is_partial, each.came_back) for each in find_merged(node.state.shared).values()] == [
        (True, False)
    ]
