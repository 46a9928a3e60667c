"""A later attempt is told why the previous one was refused."""

import pytest
from msgspec.structs import replace

from aggregator.pulls.fix import Comparison
from tests.integration.mender import mending
from tests.integration.talker import DRAFT, ISSUE, Talker

pytestmark = pytest.mark.long

HEADING = "# An earlier attempt was refused"


def breaking(test):
    return {"passed_after": False, "comparison": Comparison(broken=(test,))}


class Refused(Talker):
    async def check(self, *arguments):
        return replace(await super().check(*arguments), **self.fault)


@pytest.fixture
async def node(tmp_path):
    async with mending(tmp_path, Refused) as made:
        made.fault, made.writes = {}, {"cart.py": "TOTAL = 1\n"}
        yield made


async def test_each_attempt_learns_the_latest_reason_even_on_another_machine(node):
    node.fault = breaking("test_first")
    await node.work(1)
    assert HEADING not in node.task
    expected = "test_first"
    for node.fault, reason in [
        ({"failed_before": False}, "passes even without the fix"),
        ({"never_run": ("test_far.py",)}, "test_far.py"),
        ({"failed_before": False, "comparison": Comparison(still_red=("a",))}, "from red to green"),
        ({"changes": (), "explanation": "The disk is full."}, "The disk is full."),
        ({"changes": (), "gave_up": "no money"}, "no money"),
        ({}, ""),
    ]:
        node.change_filer()
        await node.act("comment", ISSUE, body="/fix")
        assert expected in node.task.partition(HEADING)[2]
        assert "pulls reset" not in node.task
        expected = reason


async def test_strangers_copy_of_a_refusal_is_ignored(node):
    node.fault = breaking("test_first")
    await node.work(1)
    copy = (await node.answers())[-1].replace("test_first", "test_other")
    await node.act("comment", ISSUE, login="stranger", permission="pull", body=copy)
    await node.act("comment", ISSUE, body="/fix")
    assert "test_first" in node.task
    assert "test_other" not in node.task


async def test_round_learns_why_the_last_round_pushed_nothing(node):
    await node.work(1)
    node.fault, node.writes = breaking("test_tax"), {"cart.py": "TOTAL = 2\n"}
    await node.act("comment", DRAFT, body="/fix use 2")
    await node.act("comment", DRAFT, body="/fix try again")
    assert "test_tax" in node.task.partition(HEADING)[2]
