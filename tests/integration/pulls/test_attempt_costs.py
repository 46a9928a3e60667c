"""The cost that an attempt of the agent books, and what people learn if it gives no fix."""

import pytest
from msgspec.structs import replace

from aggregator.pulls.fix import Checked
from aggregator.pulls.proposing.propose import MANUAL
from node.config.load import ConfigError, convert
from node.config.schema import SETTINGS, Pulls
from node.pulls.doctor import check_agent_checks, check_pulls
from node.sandbox.start import SandboxSetupError
from tests.integration.github_world import SHOP
from tests.integration.mender import mending
from tests.integration.ops.test_doctor import FILING, make_case
from tests.unit.pull_desk import CHECKED

NOTHING = Checked(True, False, (), "")
BROKEN = replace(NOTHING, cannot_run="pg_config is missing")


@pytest.fixture
async def node(tmp_path):
    async with mending(tmp_path) as made:

        async def check(*_):
            made.booked_at_start.append(booked(made))
            if isinstance(made.result, Exception):
                raise made.result
            return made.result

        made.check, made.booked_at_start = check, []
        made.start()
        yield made


def booked(node):
    return [cents for each in node.state.shared.decisions("agent") for _, cents in each.value]


def ask_doctor(node, check=("make", "test")):
    config = Pulls(repositories=(SHOP,), model="openai/gpt-5", check=check)
    return check_agent_checks(node.state.shared, config, node.clock.now())


@pytest.mark.parametrize(("cents", "final"), [(None, 100), (0, 0), (7, 7), (135, 135), (-5, 100)])
@pytest.mark.long
async def test_whole_limit_is_booked_first_and_corrected_by_a_known_cost(node, cents, final):
    node.result = replace(CHECKED, cents=cents)
    await node.work(1)
    assert (node.booked_at_start, booked(node)) == ([[100]], [final])


@pytest.mark.long
async def test_check_that_cannot_run_costs_nothing_and_is_tried_once_for_all_errors(node):
    node.result = BROKEN
    await node.work(1, 2, 3)
    node.start()
    await node.work()
    assert (len(node.booked_at_start), booked(node)) == (1, [])
    for number in (1, 2, 3):
        (answer,) = await node.answers(number)
        assert "config is missing" in answer
        assert f"pulls.checks.{SHOP}" in answer
        assert node.record(number).state == "none"
    assert BROKEN.cannot_run in ask_doctor(node)[0].found
    assert ask_doctor(node, check=("tox",)) == []


@pytest.mark.long
async def test_refusal_of_the_sandbox_costs_nothing_and_is_tried_again_after_a_day(node):
    node.result = SandboxSetupError("pulls.read_only cannot list /data")
    await node.work(1)
    assert (node.booked_at_start, booked(node)) == ([[100]], [])
    assert "cannot list /data" in (await node.answers())[0]
    node.result = CHECKED
    node.clock.ahead += 86_401
    await node.work()
    assert node.record().state == "draft"
    assert MANUAL not in (await node.world.issues())[0]["labels"]


@pytest.mark.parametrize("way", ["check", "read_only", "comment"])
@pytest.mark.long
async def test_changed_setting_or_request_tries_the_check_again(node, way):
    node.result = BROKEN
    await node.work(1)
    node.result = CHECKED
    if way == "comment":
        await node.act("comment", body="/fix")
    else:
        node.start(**{way: "/opt/tox"})
        await node.work()
    assert (node.record().state, ask_doctor(node)) == ("draft", [])


@pytest.mark.long
async def test_error_that_breaks_the_check_still_gets_its_turn(node):
    node.result = BROKEN
    await node.work(1)
    node.result, node.sample = CHECKED, replace(node.sample, message=BROKEN.cannot_run)
    await node.work(2)
    assert node.record(2).state == "draft"


@pytest.mark.parametrize("gave_up", ["", "gpt-5 reached pulls.cost_per_attempt"])
@pytest.mark.long
async def test_issue_quotes_the_diagnosis_as_harmless_text(node, gave_up):
    token = "ghp_" + "a" * 36
    node.result = replace(NOTHING, gave_up=gave_up, explanation=f"The disk is full.\n```\n@acme {token}")
    await node.work(1)
    (answer,) = await node.answers()
    assert answer.count(gave_up or "declined") == 1
    assert "````text\nThe disk is full." in answer
    assert "@acme" not in answer
    assert token not in answer


@pytest.mark.parametrize(
    ("setting", "labels"),
    [
        ({}, ["error-aggregator"]),
        ({"labels": "bot,to review"}, ["bot", "to review"]),
        ({"labels": "[]"}, []),
    ],
)
@pytest.mark.long
async def test_operator_chooses_the_labels_of_pull_requests(node, setting, labels):
    node.result = CHECKED
    node.start(**setting)
    await node.work(1)
    assert [each["name"] for each in (await node.drafts())[0]["labels"]] == labels


def test_price_is_read_as_people_type_it():
    setting = SETTINGS["pulls.model_price"]
    for typed in (
        "0.5,15",
        "0.5 15",
        "$0.5 / $15",
        "[0.5, 15]",
        [0.5, 15],
        {"output": 15, "input": 0.5},
    ):
        assert convert(setting, typed) == "0.5,15"
    for typed in (3, "0,5 1,5", "-1,2", "nan,1", "3e-06,1.5e-05", [1, 2, 3], "output=1,input=2"):
        with pytest.raises(ConfigError, match="two numbers"):
            convert(setting, typed)


@pytest.mark.parametrize(
    ("lines", "keys"),
    [
        ('model = "claude-sonnet-5-5"', []),
        ('model = "openai/local"', ["pulls.model_price"]),
        ('model = "ollama/local"', ["pulls.model_price"]),
        ('model = "a"\nmodel_price = [0, 0]\nfallback_model = "b"', ["pulls.fallback_model_price"]),
    ],
)
def test_doctor_warns_about_each_model_without_a_price(tmp_path, lines, keys):
    config = f'{FILING}[pulls]\nrepositories = ["{SHOP}"]\nmodel_url = "http://model.invalid"\n{lines}'
    assert [
        each.mend.split()[3] for each in check_pulls(make_case(tmp_path, config)) if each.mend
    ] == keys
