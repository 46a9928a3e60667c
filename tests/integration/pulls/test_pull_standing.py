"""The checks, reviews and conflicts of a pull request on the stand-in."""

import pytest

from aggregator.base.reason import Reason
from aggregator.github.calls import ReadHead
from aggregator.pulls.calls import ListChecks, ListReviews
from aggregator.pulls.following.standing import read_standing
from tests.integration.github_world import SHOP
from tests.integration.mender import mending
from tests.unit.factories import name


@pytest.fixture
async def node(tmp_path):
    async with mending(tmp_path) as made:
        yield made


async def send(node, method, path, login="ann", **body):
    token = await node.world.token(login=login, permission="push")
    url = f"{node.world.standin.url}/repos/{SHOP}/{path}"
    answer = await node.world.http.request(
        method, url, json=body, headers={"Authorization": f"Bearer {token}"}
    )
    return answer.raise_for_status().json()


async def read_results(github):
    head = await github.perform(ReadHead(SHOP))
    return [each.result for each in (await github.perform(ListChecks(SHOP, head.sha))).checks]


@pytest.mark.long
@pytest.mark.parametrize("kind", ["/runs", "/checks"])
async def test_run_that_did_no_work_hides_no_earlier_one(node, kind):
    github = node.world.github()
    for conclusion, result in (
        ("skipped", "skipped"),
        ("failure", "failure"),
        ("skipped", "failure"),
        ("cancelled", "failure"),
        ("success", "success"),
        ("skipped", "success"),
        (None, "pending"),
        ("skipped", "pending"),
    ):
        await node.world.control("POST", kind, conclusion=conclusion)
        assert await read_results(github) == [result], conclusion


@pytest.mark.long
async def test_green_run_that_skips_the_failed_job_hides_nothing(node):
    for conclusion, job, result in (
        ("failure", {"name": "test (3.12)"}, "failure"),
        ("success", {"name": "test", "conclusion": "skipped"}, "failure"),
        ("success", {"name": "test (3.12)"}, "success"),
    ):
        await node.world.control("POST", "/runs", conclusion=conclusion, jobs=[job])
        assert await read_results(node.world.github()) == [result]


@pytest.mark.long
async def test_cancelled_attempt_hides_no_failed_one(node):
    run = await node.world.control("POST", "/runs", conclusion="failure")
    github = node.world.github()
    for conclusion, result in (("cancelled", "failure"), ("success", "success")):
        await send(node, "POST", f"actions/runs/{run['id']}/rerun")
        await node.world.control("PATCH", f"/runs/{run['id']}", conclusion=conclusion)
        assert await read_results(github) == [result]


@pytest.mark.long
async def test_token_is_not_refused_again_at_every_poll(node):
    github = node.world.github(
        await node.world.token(login="fleet-bot", kind="fine-grained", permissions={"contents": "read"})
    )
    for ahead, requests in ((0, 1), (60, 1), (600, 2)):
        node.world.clock.ahead = ahead
        await read_results(github)
        assert len(await node.world.asked("GET", "/check-runs")) == requests


@pytest.mark.long
async def test_review_has_its_own_inline_comments_and_can_be_dismissed(node):
    number, sha = await node.open_pull("fleet-bot")
    github, path = node.world.github(), f"pulls/{number}/reviews"
    for login in ("ann", "lint[bot]"):
        comments = [{"path": "a.py", "line": 3, "body": f"by {login}"}]
        await send(node, "POST", path, login, event="REQUEST_CHANGES", body="No", comments=comments)
    ann, app = await github.perform(ListReviews(SHOP, number))
    assert (ann.author, ann.commit, ann.is_app, app.is_app) == ("ann", sha, False, True)
    assert [(each.path, each.line, each.body) for each in ann.comments] == [("a.py", 3, "by ann")]
    await send(node, "PUT", f"{path}/{ann.id}/dismissals", message="Done")
    assert (await github.perform(ListReviews(SHOP, number)))[0].state == "DISMISSED"


@pytest.mark.long
async def test_ready_pull_request_is_followed_at_no_cost_through_a_conflict(node):
    await node.work(1)
    record = node.record()
    jobs = [{"name": "lint"}, {"name": "browser", "conclusion": "skipped"}]
    await node.world.control("POST", "/runs", sha=record.head, conclusion="success", jobs=jobs)
    await node.work()
    await node.work()
    assert node.record().state == "ready"
    before = len(await node.world.asked("GET"))
    await node.pulls.work()
    assert {each["status"] for each in (await node.world.asked("GET"))[before:]} == {304}

    for text, state in (("other\n", "draft"), ("third\n", "draft"), (None, "ready")):
        await node.world.control("POST", "/commits", files={record.files[0]: text})
        node.start()
        await node.work()
        assert node.record().state == state
        assert read_standing(node.state.shared, name(1), SHOP).conflict is bool(text)
    skipped, conflict = await node.answers(record.number)
    assert "`CI / browser`" in skipped
    assert "`/fix`" in conflict
    assert [each.reason for each in node.news].count(Reason.PULL_READY) == 1


@pytest.mark.long
async def test_cancelled_check_is_not_called_pending(node):
    await node.work(1)
    await node.world.control("POST", "/checks", sha=node.record().head, conclusion="cancelled")
    await node.work()
    assert (node.record().state, read_standing(node.state.shared, name(1), SHOP).checks) == (
        "draft",
        "cancelled",
    )
