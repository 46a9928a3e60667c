"""When the coding agent runs, how people ask for a fix, and what the report says afterwards."""

import pytest

from aggregator.base.reason import Reason
from aggregator.base.steps import finish
from aggregator.base.times import DAY
from aggregator.github.calls import CreateIssue
from aggregator.github.markers import issue_marker
from aggregator.issues.task import Outcome
from aggregator.pulls.causes.report import make_report, proven_causes
from node.pulls.classifier import load_model
from node.pulls.doctor import check_pulls
from tests.integration.github_world import SHOP
from tests.integration.mender import KEY, mending
from tests.integration.ops.test_doctor import FILING, make_case
from tests.unit.factories import name
from tests.unit.pull_desk import FIX


@pytest.fixture
async def node(tmp_path):
    async with mending(tmp_path) as made:
        yield made


@pytest.mark.long
async def test_change_of_the_agent_outlasts_an_outage(node):
    await node.world.fault("FLT-03", "POST", "*/pulls", when="before", status=502, times=9)
    await node.work(1)
    assert node.record().state == "none"
    await node.world.heal()
    await node.work()
    assert (node.record().state, len(node.checked)) == ("draft", 1)


@pytest.mark.long
async def test_new_filer_repeats_no_run_within_a_day(node):
    await node.world.fault("FLT-03", "POST", "*/pulls", when="before", status=502, times=9)
    await node.world.person("open")
    await node.act("comment", body="/fix")
    for node.clock.ahead, runs in ((DAY / 2, 1), (DAY + 1, 2)):
        node.change_filer()
        await node.work()
        assert len(node.checked) == runs


@pytest.mark.long
async def test_daily_limit_stops_the_agent_but_no_fixer(node):
    node.start(cost_per_attempt=0.6, cost_per_day=1)
    await node.work(1)
    await node.work(2)
    assert "pulls.cost_per_day" in node.record(2).why
    node.fix = FIX
    await node.work(3)
    assert [each.fixer for each in node.checked] == ["engine", FIX.fixer]
    node.fix, node.clock.ahead = None, DAY + 1
    await node.work()
    assert node.record(2).state == "draft"


@pytest.mark.long
async def test_agent_follows_a_fixer_that_failed_and_alone_gets_the_model(node):
    node.start(checks='{"ACME/shop" = "npm ci && npm test"}')
    node.fix, node.failing = FIX, [FIX.fixer]
    await node.work(1)
    assert (node.record().state, node.record().fixer) == ("draft", "engine")
    assert KEY not in repr(node.variables)
    assert [[each.key.reveal() for each in network.models.values()] for network in node.networks] == [
        [],
        [KEY],
    ]
    agent = node.checked[1]
    assert agent.check == (("sh", "-ec", "npm ci && npm test"),)
    assert FIX.title in agent.task
    assert KEY not in repr(agent)


@pytest.mark.long
async def test_missing_key_is_explained_and_costs_no_run(node):
    node.start(key="")
    await node.world.person("open")
    await node.act("comment", body="/fix")
    assert "has no key" in (await node.answers())[-1]
    config = f'{FILING}[pulls]\nrepositories = ["{SHOP}"]\nmodel = "openai/gpt-5"'
    assert "OPENAI_API_KEY" in check_pulls(make_case(node.folder, config))[0].mend
    node.start()
    await node.work()
    assert len(await node.drafts()) == 1


@pytest.mark.long
async def test_person_overrules_the_confidence_that_an_agent_needs(node):
    node.start(min_confidence=0.7)
    await node.work(1)
    assert "pulls.min_confidence is 0.7" in node.record().why
    await node.act("comment", body="/fix")
    assert node.record().state == "draft"


@pytest.mark.parametrize("action", ["label", "comment"])
@pytest.mark.long
async def test_only_a_writer_gets_a_draft_for_any_issue_and_only_one(node, action):
    request = {"labels": ["auto-heal"], "body": "/fix"}
    await node.world.person("open", title="Empty carts crash", body="The mean is wrong.")
    await node.act(action, login="helper", permission="triage", **request)
    assert node.checked == []
    if action == "label":
        await node.act("unlabel", **request)
    await node.world.control("POST", "/clock", advance=5)
    await node.act(action, **request)
    node.start()
    await node.act("comment", body="/fix")
    await node.act("comment", 2, body="/fix")
    (draft,), (fix,) = await node.drafts(), node.checked
    assert (draft["title"], draft["body"][:9]) == ("Fix fix1.py", "Fixes #1\n")
    assert "The mean is wrong." in fix.task
    assert "#2" in (await node.answers())[-1]


async def test_fixer_gets_the_stack_trace_in_an_issue(node):
    trace = (
        'Traceback (most recent call last):\n  File "/a/w.py", line 1, in <module>\nImportError: no yaml'
    )
    node.fix = FIX
    await node.world.person(
        "open", body=f"I get:\n```text\n$ w\n{trace}\n```\nThanks".replace("\n", "\r\n")
    )
    await node.act("comment", body="/fix")
    assert (node.examined[0].type_name, node.examined[0].message) == ("ImportError", "no yaml")
    assert node.record("issue-1").fixer == FIX.fixer


@pytest.mark.long
async def test_fixer_gets_a_stack_trace_of_node(node):
    await node.world.person("open", body="```\nTypeError: no cart\n    at total (/app/cart.js:3:9)\n```")
    await node.act("comment", body="/fix")
    assert node.examined[0].exceptions[0].frames[0].file == "/app/cart.js"


@pytest.mark.long
async def test_each_request_without_a_fix_gets_one_reason(node):
    node.start(model="")
    await node.world.person("open")
    await node.act("label", labels=["auto-heal"])
    node.start(model="")
    await node.work()
    await node.act("comment", body="/fix")
    assert ["pulls.model" in each for each in await node.answers()] == [True, False, True]


@pytest.mark.long
async def test_label_that_a_filer_set_under_other_settings_asks_for_no_fix(node):
    body = issue_marker(b"k" * 32, SHOP, name(1), 0)
    await node.world.github().perform(CreateIssue(SHOP, "It broke", body, ("Auto-Heal",)))
    await node.work()
    assert node.checked == []
    await node.act("unlabel", labels=["Auto-Heal"])
    await node.world.control("POST", "/clock", advance=5)
    await node.act("label", labels=["Auto-Heal"])
    assert len(node.checked) == 1


@pytest.mark.long
async def test_requests_share_the_limit_on_pull_requests(node):
    for _ in range(4):
        await node.world.person("open", login="writer", permission="push", labels=["auto-heal"])
    await node.work()
    await node.work()
    assert len(await node.drafts()) == len(node.checked) == 3


@pytest.mark.long
async def test_writer_approves_the_change_that_waits(node):
    node.path = "migrations/1.py"
    await node.world.person("open")
    await node.act("comment", body="/approve")
    assert await node.answers() == []
    await node.act("comment", body="/fix")
    await node.act("comment", body="/approve", login="helper", permission="triage")
    assert node.record("issue-1").state == "waiting"
    await node.act("comment", body="/approve")
    assert (node.record("issue-1").state, len(node.checked)) == ("draft", 1)


@pytest.mark.long
async def test_report_follows_a_fix_until_its_error_comes_back(node):
    node.fix = FIX
    await node.work(1, 2)
    await node.world.control("POST", "/runs", sha=node.record().head, conclusion="success")
    await node.work()
    await node.act("merge", node.record().number)
    assert list(proven_causes(node.state.shared).values()) == ["dependency_missing"]
    node.pulls.on_outcomes([Outcome(name(1), SHOP, "filed", Reason.REOPENED, 1)])
    await node.pulls.work()
    report = finish(make_report(node.known, load_model()))
    (row,) = report.fixers
    assert (row.fixer, row.proposed, row.green, row.merged, row.came_back) == (FIX.fixer, 2, 1, 1, 1)
    assert row.seconds_to_fix is not None
    assert [(each.errors, each.occurrences) for each in report.causes] == [(2, 10)]
    assert proven_causes(node.state.shared) == {}


@pytest.mark.parametrize(
    ("setting", "limits"),
    [("drafts_per_hour", "1 pull request an hour and 10 a day"), ("drafts_per_day", "and 1 a day")],
)
@pytest.mark.long
async def test_settings_limit_new_drafts_and_the_answer_names_them(node, setting, limits):
    node.start(**{setting: 1})
    await node.work(1)
    await node.world.person("open")
    await node.act("comment", 3, body="/fix")
    assert len(await node.drafts()) == 1
    answer = (await node.answers(3))[-1]
    assert limits in answer
    assert f"pulls.{setting}" in answer
    node.start(**{setting: 2})
    await node.work()
    assert len(await node.drafts()) == 2
