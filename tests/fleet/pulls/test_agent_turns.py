"""The real mini-swe-agent takes two turns in the real sandbox. Each step of the scripted model costs one cent."""

import pytest
from msgspec.structs import replace

from aggregator.pulls.checks.judge import why_doubt, why_wrong
from aggregator.pulls.fix import script
from aggregator.pulls.fixers.engine import engine_fix
from node.config.values import Secret
from node.pulls.agent.models import LanguageModel
from node.pulls.agent.setup import agent_command, agent_toolbox
from tests.integration.projects import check_fix
from tests.integration.pulls.fixers.test_engine import (
    EXPLAIN,
    FINISH,
    KEY,
    PROJECT,
    PROVE,
    REPAIR,
    serve_model,
)
from tests.needs import needs_sandbox
from tests.unit.pulls.fixers.test_engine_fix import RECORD

pytestmark = needs_sandbox

FIRST_TURN = ("echo 'mean = lambda values: 0' >mean.py", PROVE, FINISH)


async def run_agent(cache, *commands):
    fix = engine_fix(agent_command(0.10), script("", "python -m unittest"), RECORD)
    fix = replace(fix, toolbox=agent_toolbox({"XDG_CACHE_HOME": str(cache)}))
    with serve_model(*commands) as (address, requests):
        model = LanguageModel("openai/gpt-5", address, Secret(KEY), price="500,500")
        return await check_fix(fix, PROJECT, models=[model]), requests


@pytest.mark.long
async def test_second_turn_repairs_the_test_that_the_first_one_broke(agent_cache):
    """It takes many CPU seconds, because each turn unpacks the real agent and imports LiteLLM."""
    checked, requests = await run_agent(agent_cache, *FIRST_TURN, REPAIR, EXPLAIN)
    assert (why_wrong(checked), why_doubt(checked), checked.cents) == ("", "", 6)
    assert ["0 != 1" in each for each in requests] == [False] * 3 + [True] * 3
    assert checked.explanation == "The list can be empty.\nModel: openai/gpt-5, 6 steps, $0.06"


@pytest.mark.slow
async def test_agent_that_never_succeeds_stops_after_two_turns(agent_cache):
    checked, requests = await run_agent(agent_cache, *FIRST_TURN * 5)
    assert "test_one" in why_wrong(checked)
    assert (len(requests), checked.cents) == (6, 6)
