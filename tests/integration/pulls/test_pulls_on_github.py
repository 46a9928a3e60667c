"""Pull requests with branch rules, repeated runs, narrow tokens, apps and Copilot."""

import pytest

from aggregator.base.reason import Reason
from aggregator.github.calls import ReadHead
from aggregator.pulls.calls import ListOwnCommits, PushCommit, ReadChecks
from aggregator.pulls.fix import Change
from node.config import load
from node.config.live import issue_address
from node.github.client import get
from node.ops.doctor.github import check_repositories
from tests.integration.github_world import SHOP
from tests.integration.mender import mending
from tests.integration.ops.test_doctor import FILING, TOKEN, make_case


@pytest.fixture
async def node(tmp_path):
    async with mending(tmp_path) as made:
        yield made


async def narrow_token(node, **more):
    areas = dict.fromkeys(("contents", "issues", "pull_requests"), "write")
    return await node.world.token(login="fleet-bot", kind="fine-grained", permissions=areas | more)


@pytest.mark.long
async def test_branch_rule_is_a_refusal(node):
    await node.set_repository(branch_rule=True)
    await node.work(1)
    await node.work()
    assert (node.record().state, len(node.checked)) == ("refused", 1)
    assert "a branch rule forbids" in (await node.answers())[0]


@pytest.mark.long
async def test_only_the_newest_run_of_a_workflow_or_check_counts(node):
    await node.work(1)
    sha, github = node.record().head, node.world.github()
    for path, body, expected in [
        ("/runs", {"conclusion": "cancelled"}, ["cancelled"]),
        ("/runs", {"conclusion": "success", "event": "pull_request"}, ["success"]),
        ("/runs", {"conclusion": "failure"}, ["failure", "success"]),
        ("/runs", {"conclusion": None}, ["pending", "success"]),
        ("/runs", {"conclusion": "success"}, ["success"] * 2),
        ("/checks", {"conclusion": "cancelled"}, ["cancelled", "success", "success"]),
        ("/checks", {"conclusion": "success"}, ["success"] * 3),
    ]:
        await node.world.control("POST", path, sha=sha, **body)
        assert sorted(await github.perform(ReadChecks(SHOP, sha))) == expected, body
    await node.work()
    assert (node.record().state, await node.answers(2)) == ("ready", [])


@pytest.mark.long
async def test_token_that_cannot_read_checks_says_so_and_stops_no_other_fix(node):
    node.start(await narrow_token(node))
    await node.work(1)
    await node.world.control("POST", "/runs", sha=node.record().head, conclusion="success")
    await node.work(2)
    assert len(await node.drafts()) == 2
    assert "Actions: read" in node.record().why
    node.start(await narrow_token(node, actions="read", statuses="read"))
    await node.work()
    assert node.record().state == "ready"
    (answer,) = await node.answers(node.record().number)
    assert "lacks `Checks: read`," in answer


@pytest.mark.long
async def test_token_that_cannot_change_workflows_gets_a_refusal(node):
    node.start(await narrow_token(node))
    node.path = ".github/workflows/ci.yml"
    await node.work(1)
    await node.act("comment", body="/approve")
    assert (node.record().state, "workflow files" in node.record().why) == ("refused", True)


async def complaints(node, token=None):
    config = f'{FILING}[pulls]\nrepositories = ["{SHOP}"]\n'
    case = make_case(node.folder, config, token=TOKEN, github=node.world.github(token))
    return {
        each.found.partition(":")[0]: each.state for each in await check_repositories(case) if each.mend
    }


@pytest.mark.long
async def test_doctor_tests_each_permission_of_pull_requests(node):
    assert await complaints(node) == {}
    assert await complaints(node, await narrow_token(node, pull_requests="read")) == {
        **dict.fromkeys(("Pull requests", "Actions", "Commit statuses"), "problem"),
        **dict.fromkeys(("Workflows", "Checks"), "unknown"),
    }


@pytest.mark.long
async def test_repository_without_pull_requests_costs_no_run(node):
    await node.set_repository(has_pull_requests=False)
    await node.work(1)
    assert ("switched off" in node.record().why, node.checked) == (True, [])
    assert await complaints(node) == {"has pull requests disabled": "problem"}
    await node.set_repository(has_pull_requests=True)
    await node.work()
    assert node.record().state == "draft"


@pytest.mark.long
async def test_commit_of_an_app_is_signed_and_found_again(node):
    app = node.world.github(await node.world.token(kind="installation"))
    base = (await app.perform(ReadHead(SHOP))).sha
    push = PushCommit(SHOP, "fix", base, "", (Change("a", b"a"),), "Fix\n\nFixer: engine\n", 0)
    sha = await app.perform(push)
    commit = await app.client.read(lambda g: get(g, f"/repos/{SHOP}/git/commits/{sha}"))
    assert commit["verification"]["verified"]
    await node.world.control("POST", "/clock", advance=60)
    assert await app.perform(push) == sha
    number = (await node.world.person("open_pull", head="fix"))["number"]
    assert [each.sha for each in await app.perform(ListOwnCommits(SHOP, number))] == [sha]


@pytest.mark.parametrize("kind", ["installation", "classic"])
@pytest.mark.long
async def test_push_with_a_merge_is_found_again_and_is_one_attempt(node, kind):
    github = node.world.github(await node.world.token(kind=kind))

    async def push(previous, content, at):
        base = (await github.perform(ReadHead(SHOP))).sha
        changes = (Change("a", content),)
        return await github.perform(
            PushCommit(SHOP, "fix", base, previous, changes, "Fix\n\nFixer: engine\n", at)
        )

    first = await push("", b"a", 0)
    await node.world.control("POST", "/commits", branch="main", files={"new.py": "new"})
    second = await push(first, b"b", 60)
    await node.world.control("POST", "/clock", advance=60)
    assert await push(first, b"b", 120) == second
    number = (await node.world.person("open_pull", head="fix"))["number"]
    assert [each.sha for each in await github.perform(ListOwnCommits(SHOP, number))] == [first, second]


@pytest.mark.parametrize("link", [{"source": 2}, {}], ids=["mention", "sidebar"])
@pytest.mark.long
async def test_pull_request_of_copilot_is_found_in_the_timeline_and_followed_unchanged(node, link):
    node.start(model="", copilot=SHOP)
    await node.world.person("open")
    await node.act("label", labels=["auto-heal"])
    number, sha = await node.open_pull("Copilot", draft=True, title="[WIP] Repair")
    await node.world.control("POST", "/runs", sha=sha, conclusion="success")
    await node.work()
    assert node.record("issue-1").number == 0
    await node.act("link", **link)
    await node.work()
    assert (node.record("issue-1").number, node.news) == (number, [])
    await node.act("edit", number, title="Repair")
    assert [each.reason for each in node.news] == [Reason.PULL_READY]
    assert (len(await node.drafts()), await node.answers(number)) == (1, [])
    for action, state in (("close", "rejected"), ("reopen", "assigned"), ("merge", "merged")):
        await node.act(action, number)
        assert node.record("issue-1").state == state


@pytest.mark.long
async def test_copilot_reviews_each_pull_request_once(node):
    async def reviewed(**settings):
        node.start(**settings)
        await node.work()
        return [
            int(each["path"].split("/")[-2])
            for each in await node.world.asked("POST", "/requested_reviewers")
        ]

    await node.work(1)
    await node.open_pull("writer")
    await node.open_pull("writer", draft=True)
    assert await reviewed() == []
    assert await reviewed(review=SHOP) == [2]
    assert await reviewed(review_all=SHOP) == [2, 3]


def test_pages_are_found_from_the_address_of_the_api():
    for api, site in {
        "api.github.com": "github.com",
        "api.acme.ghe.com/": "acme.ghe.com",
        "api.example.org/api/v3": "api.example.org",
    }.items():
        config = load(
            None, {"HOME": "/nonexistent", "AGGREGATOR_GITHUB_API_URL": f"https://{api}"}
        ).config
        assert issue_address(config, SHOP, 7) == f"https://{site}/{SHOP}/issues/7"


@pytest.mark.long
async def test_tests_that_need_services_wait_for_a_check_of_the_operator(node):
    workflow = "jobs:\n  test:\n    services: {redis: {image: redis}}\n    steps:\n    - run: pytest\n"
    files = {".github/workflows/ci.yml": workflow, "test_cart.py": "", "requirements.txt": ""}
    await node.world.control("POST", "/commits", branch="main", files=files)
    node.start(check="")
    await node.work(1)
    (answer,) = await node.answers()
    assert "the job `test` in `.github/workflows/ci.yml` needs services" in answer
    assert f"pulls.checks.{SHOP}" in answer
    assert node.checked == []
    node.start()
    await node.act("comment", body="/fix")
    assert node.record().state == "draft"
