"""An error keeps its chance of a fix while the model's server is off."""

import pytest
from msgspec.structs import replace

from aggregator.pulls.agent.absence import read_absence
from aggregator.pulls.fix import Checked
from aggregator.pulls.proposing.propose import MANUAL
from tests.integration.github_world import SHOP
from tests.integration.mender import mending
from tests.integration.talker import DRAFT, Talker
from tests.unit.factories import name

HOUR = 3600
UNREACHABLE = "openai/coder at gpu1:8000 cannot be reached (Connection refused)"
AWAY = Checked(True, False, (), "", gave_up=UNREACHABLE, cents=0, is_model_away=True)

pytestmark = pytest.mark.long


class Filer(Talker):
    result = AWAY  # With None, the agent works.
    attempts = 0

    async def check(self, fix, archive, *_):
        self.attempts += 1
        if self.result:
            return replace(self.result, changes=fix.changes)
        return await super().check(fix, archive)

    @property
    def absence(self):
        return read_absence(self.state.shared, name(1), SHOP)

    async def work_after(self, hours):
        self.clock.ahead += hours * HOUR
        await self.work()
        return self.attempts

    async def is_left_to_people(self):
        return any(MANUAL in str(each["labels"]) for each in await self.world.issues())


@pytest.fixture
async def node(tmp_path):
    async with mending(tmp_path, Filer) as made:
        yield made


async def test_error_is_tried_hourly_for_a_day_and_then_daily_also_after_a_restart(node):
    await node.work(1)
    assert (
        node.record().why
        == f"the coding agent gave up: `{UNREACHABLE}`. The node tries again every hour"
    )
    assert [await node.work_after(hours) for hours in (0.9, 0.2, 0.9)] == [1, 2, 2]
    node.change_filer()
    assert await node.work_after(0.2) == 3
    assert await node.answers() == []
    assert [await node.work_after(hours) for hours in (22, 2, 23)] == [4, 4, 5]
    (answer,) = await node.answers()
    assert f"{UNREACHABLE}`. The node tries again every day." in answer
    assert not await node.is_left_to_people()
    assert not any(cents for each in node.state.shared.decisions("agent") for _, cents in each.value)
    node.result = None
    await node.work_after(25)
    assert (node.record().state, node.absence) == ("draft", None)


async def test_request_is_answered_at_once_and_a_closed_issue_ends_the_retries(node):
    await node.work(1)
    assert UNREACHABLE in await node.ask("/fix", 1)
    await node.act("close", state_reason="not_planned")
    assert (await node.work_after(2), node.absence) == (2, None)


async def test_wrong_key_is_reported_at_once(node):
    node.result = replace(AWAY, gave_up="invalid key", is_model_away=False)
    await node.work(1)
    assert "invalid key" in (await node.answers())[0]
    assert await node.work_after(2) == 1


async def test_automatic_round_waits_for_the_model(node):
    node.result = None
    await node.work(1)
    node.result = AWAY
    await node.fail_checks()
    assert [await node.work_after(hours) for hours in (0, 0.5, 0.6)] == [2, 2, 3]
    assert (node.record().state, await node.count(UNREACHABLE, DRAFT)) == ("draft", 1)
    node.result = None
    await node.work_after(1.1)
    assert await node.read("cart.py") == "run = 2\n"


async def test_failed_attempt_names_a_context_that_is_too_small(node):
    node.result = Checked(True, False, (), "", explanation="I see no task.", is_truncated=True)
    await node.work(1)
    assert "OLLAMA_CONTEXT_LENGTH" in node.record().why
    assert "context is probably too small" in (await node.answers())[0]
