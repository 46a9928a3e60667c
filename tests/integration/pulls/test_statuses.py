"""Previews, CLAs and sign-offs are no tests."""

import pytest

from aggregator.base.reason import Reason
from aggregator.pulls.following.statuses import is_for_pulls
from aggregator.pulls.proposing.restraint import why_off
from tests.integration.mender import mending
from tests.integration.talker import DRAFT, LOG, Talker

WORKFLOW = ".github/workflows/ci.yml"


@pytest.fixture
async def bare(tmp_path):
    async with mending(tmp_path, Talker) as made:
        yield made


@pytest.fixture
async def node(bare):
    await bare.work(1)
    return bare


async def report(node, kind, **fields):
    await node.world.control("POST", kind, sha=node.record().head, **fields)
    await node.work()
    return node.record().state


async def wait(node, minutes):
    await node.world.control("POST", "/clock", advance=60 * minutes)
    node.clock.ahead += 60 * minutes
    await node.work()
    return node.record().state


async def assert_poll_is_free(node):
    await node.pulls.poll()
    await node.world.control("DELETE", "/requests")
    await node.pulls.poll()
    assert {each["status"] for each in await node.world.control("GET", "/requests")} == {304}


@pytest.mark.parametrize(
    ("kind", "fields"),
    [
        ("/statuses", {"context": "Preview", "state": "failure"}),
        ("/checks", {"name": "Preview", "conclusion": "failure"}),
        ("/runs", {"workflow": "Preview", "conclusion": "startup_failure", "jobs": []}),
    ],
)
@pytest.mark.long
async def test_red_check_without_a_log_costs_a_round_only_if_a_person_asks(node, kind, fields):
    assert await report(node, kind, **fields) == "failed"
    node.change_filer()
    await node.work()
    (comment,) = await node.answers(DRAFT)
    assert "`Preview`" in comment
    assert "pulls.ignore_checks" in comment
    assert (len(node.checked), [each.reason for each in node.news]) == (1, [Reason.PULL_FAILED])
    assert "Pushed" in await node.ask("/fix")


@pytest.mark.long
async def test_expired_log_costs_no_round(node):
    run = await node.world.control("POST", "/runs", sha=node.record().head, log=LOG)
    await node.world.control("PATCH", f"/runs/{run['id']}", logs_gone=True)
    assert (await wait(node, 5), len(node.checked)) == ("failed", 1)


@pytest.mark.long
async def test_job_that_fails_after_a_preview_still_gets_its_one_round(node):
    for _ in range(2):
        await report(node, "/statuses", context="Preview", state="failure")
        await report(node, "/runs", log=LOG)
        assert len(node.checked) == 2
    assert "total is 7" in node.task
    assert node.record().state == "failed"


@pytest.mark.parametrize(("end", "is_off"), [("merge", False), ("close", True)])
@pytest.mark.long
async def test_red_drafts_that_people_merge_unchanged_do_not_stop_their_fixer(bare, end, is_off):
    for error in range(1, 5):
        bare.writes = {f"{error}.py": "pass\n"}
        await bare.work(error)
        record = bare.record(error)
        await bare.world.control("POST", "/statuses", sha=record.head, state="failure")
        await bare.work()
        assert bare.record(error).checks == "red"
        await bare.act("ready", record.number)
        await bare.act(end, record.number)
        await wait(bare, 30)
    assert bool(why_off("engine", bare.state.shared)) is is_off


@pytest.mark.long
@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("on: pull_request", True),
        ("on: [push, pull_request]", True),
        ("'on':\n  pull_request_target:\n    branches: [main]", True),
        ("on: push # not pull_request", False),
        ("on: pull_request_review", False),
        ("on: [", False),
        ("", False),
    ],
)
def test_triggers_tell_whether_a_workflow_is_for_pull_requests(text, expected):
    assert is_for_pulls(text) is expected


@pytest.mark.long
async def test_each_commit_waits_ten_minutes_for_a_workflow(bare):
    await bare.push({WORKFLOW: "on: pull_request\n"}, "main")
    await bare.work(1)
    assert await report(bare, "/statuses", context="cla") == "draft"
    assert bare.record().checks == ""
    await assert_poll_is_free(bare)
    bare.change_filer()
    assert [await wait(bare, 8), await wait(bare, 2)] == ["draft", "ready"]
    await bare.ask("/fix use a loop")
    assert await report(bare, "/statuses", context="cla") == "draft"
    assert await wait(bare, 10) == "ready"


@pytest.mark.parametrize("event", ["push", "pull_request"])
@pytest.mark.long
async def test_only_a_workflow_for_pull_requests_ends_the_wait(bare, event):
    await bare.push({WORKFLOW: "on: [push, pull_request]\n"}, "main")
    await bare.work(1)
    other = {"workflow": "Mirror", "path": ".github/workflows/mirror.yml"}
    assert await report(bare, "/runs", conclusion="success", **other) == "draft"
    assert await report(bare, "/runs", conclusion="success", event=event) == "ready"


@pytest.mark.parametrize("path", [WORKFLOW, ".github/workflows", "notes.txt"])
@pytest.mark.long
async def test_repository_without_such_a_workflow_does_not_wait(bare, path):
    await bare.push({path: "on: release\n"}, "main")
    await bare.work(1)
    assert await report(bare, "/statuses", context="jenkins") == "ready"
    await assert_poll_is_free(bare)


@pytest.mark.long
async def test_checks_that_wait_for_an_hour_are_named_once(node):
    await wait(node, 120)
    await report(node, "/runs", workflow="Long tests", conclusion=None)
    await report(node, "/checks", name="Percy")
    await report(node, "/statuses", context="sign-off", state="pending")
    await wait(node, 55)
    assert await node.answers(DRAFT) == []
    for _ in range(2):
        node.change_filer()
        assert await wait(node, 10) == "draft"
    (comment,) = await node.answers(DRAFT)
    assert "for `Percy` and `sign-off`." in comment
    assert "pulls.ignore_checks" in comment
    await assert_poll_is_free(node)


@pytest.mark.parametrize("state", ["pending", "failure"])
@pytest.mark.long
async def test_ignored_status_no_longer_holds_a_draft_back(node, state):
    await report(node, "/statuses", context="Deploy [preview] shop", state=state)
    assert await report(node, "/runs", conclusion="success") != "ready"
    node.start(ignore_checks="deploy [preview]*")
    await node.work()
    assert (node.record().state, node.record().checks) == ("ready", "green")


@pytest.mark.long
async def test_ignored_status_proves_nothing_and_does_not_reach_the_agent(node):
    node.start(ignore_checks="cla,Vercel")
    assert await report(node, "/statuses", context="cla") == "draft"
    assert await report(node, "/statuses", context="Vercel", state="failure") == "draft"
    await report(node, "/runs", log=LOG)
    assert ("total is 7" in node.task, "Vercel" in node.task) == (True, False)
