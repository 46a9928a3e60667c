"""No change of the coding agent reaches a branch before its approval, if CI would run it with a secret."""

from functools import partial

import pytest
import trio
from msgspec.structs import replace

from aggregator.github.calls import Head
from aggregator.pulls.calls import branch_of
from aggregator.pulls.proposing.exposed_ci import add_exposure
from node.tasks.perform import drive
from tests.integration.github_world import SHOP
from tests.integration.mender import mending
from tests.integration.network_fleet import until
from tests.integration.talker import DRAFT, ISSUE, Talker
from tests.unit.factories import name
from tests.unit.pull_desk import FIX, PullDesk, PullGitHub

PATH = ".github/workflows/ci.yml"
EXPOSED = {
    PATH: "on: [push, pull_request]\njobs: {tests: {runs-on: ubuntu-latest, env: {A: '${{ secrets.KEY }}'}}}"
}


@pytest.fixture
async def node(tmp_path):
    async with mending(tmp_path, Talker) as made:
        await made.push({"cart.py": "run = 0\n"}, "main")
        yield made


async def test_first_draft_waits_and_the_request_says_why(node):
    await node.push(EXPOSED, "main")
    await node.work(1)
    (request,) = await node.answers()
    for words in (PATH, "the secret `KEY`", "`/approve`", "`pulls.trusted_ci`"):
        assert words in request
    assert await node.read("cart.py") is None
    assert "Approved" in await node.ask("/approve", ISSUE)
    assert (await node.read("cart.py"), len(node.checked)) == ("run = 1\n", 1)


@pytest.mark.long
async def test_fixer_does_not_wait_but_each_round_of_the_agent_does(node):
    await node.push(EXPOSED, "main")
    node.fix = FIX
    await node.work(1)
    await node.fail_checks()
    await node.work()
    assert (await node.read("cart.py"), await node.count(PATH)) == ("run = 1\n", 1)
    await node.ask("/approve")
    assert PATH in await node.ask("/fix use a loop")
    assert await node.read("cart.py") == "run = 2\n"
    node.start(trusted_ci=SHOP)
    await node.work()
    assert (await node.read("cart.py"), len(node.checked)) == ("run = 3\n", 3)
    assert "approved" not in (await node.answers(DRAFT))[-1]


@pytest.mark.long
async def test_round_waits_for_a_workflow_that_only_the_base_has(node):
    await node.work(1)
    await node.push(EXPOSED, "main")
    assert PATH in await node.ask("/fix use a loop")
    assert await node.read("cart.py") == "run = 1\n"


@pytest.mark.long
async def test_draft_that_replaces_a_conflict_waits(node):
    await node.work(1)
    await node.push(EXPOSED | {"cart.py": "run = 9\n"}, "main")
    await node.ask("/fix")
    assert (node.record().state, await node.read("cart.py", branch_of(name(1), 1))) == ("waiting", None)
    await node.ask("/approve", ISSUE)
    assert await node.read("cart.py", branch_of(name(1), 1)) == "run = 2\n"


@pytest.mark.long
async def test_engine_without_a_configured_check_does_not_push_to_the_red_draft_of_a_fixer(node):
    await node.push(EXPOSED | {"Makefile": "test:\n\ttrue\n"}, "main")
    node.start(engine="agent", check="")
    node.fix = FIX
    await node.work(1)
    node.fix = None
    await node.fail_checks()
    await node.work()
    assert [each.fixer for each in node.checked] == [FIX.fixer, "engine"]
    assert (node.record().state, await node.read("cart.py")) == ("failed", "run = 1\n")


@pytest.mark.parametrize(("path", "state"), [("cart.py", "draft"), ("schema.sql", "waiting")])
@pytest.mark.long
async def test_trusted_ci_frees_a_change_that_waits_for_no_other_reason(node, path, state):
    await node.push(EXPOSED, "main")
    node.writes = {path: "changed"}
    await node.work(1)
    assert ("it changes" in node.record().why, PATH in node.record().why) == (state == "waiting", True)
    node.start(trusted_ci=SHOP.upper())
    await node.work()
    assert node.record().state == state
    await node.ask("/approve", ISSUE)
    assert (await node.read(path), len(node.checked)) == ("changed", 1)


@pytest.mark.long
async def test_reload_frees_a_change_without_a_run_of_issues(node):
    await node.push(EXPOSED, "main")
    await node.work(1)
    settings = node.pulls._settings
    settings.environment["AGGREGATOR_PULLS_TRUSTED_CI"] = SHOP
    settings.reload()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(node.pulls.run)
        await until(lambda: node.record().state == "draft")
        nursery.cancel_scope.cancel()


@pytest.mark.long
async def test_stored_change_is_judged_by_the_commit_that_it_starts_from(node):
    """The workflow is gone from the base, but the branch would still have it."""
    await node.push(EXPOSED, "main")
    node.start(trusted_ci=SHOP)
    node.meanwhile = partial(
        node.world.fault, "FLT-03", "POST", "*/git/trees", when="before", status=502, times=9
    )
    await node.work(1)
    await node.world.heal()
    await node.push({PATH: "# switched off\n"}, "main")
    node.start()
    await node.work(1)
    assert (node.record().state, len(node.checked)) == ("waiting", 1)


@pytest.mark.long
async def test_approval_of_a_diff_holds_if_it_did_not_name_the_workflow(node):
    """A filer of 0.32.0 names only the other reasons."""
    node.writes = {"schema.sql": "changed"}
    await node.work(1)
    await node.push(EXPOSED, "main")
    await node.ask("/approve", ISSUE)
    assert await node.read("schema.sql") == "changed"


@pytest.mark.parametrize(("event", "waits"), [("push", False), ("workflow_run", True)])
@pytest.mark.long
async def test_fix_for_another_base_meets_only_the_trusted_events_of_the_default_branch(
    node, event, waits
):
    sha = await node.push({"cart.py": "run = 0\n", "VERSION": "1"}, "release")
    await node.push(
        {PATH: f"on: {event}\njobs: {{a: {{runs-on: gpu, steps: [run: gh run download]}}}}"}, "main"
    )
    desk = PullDesk(PullGitHub())
    proposal = desk.proposal(fix=replace(FIX, fixer="engine"))
    task = replace(proposal.task, bundle=replace(proposal.task.bundle, repository=SHOP))
    steps = add_exposure(replace(proposal, task=task, head=Head("release", sha)), is_trusted=False)
    judged = await drive(steps, partial(node.issues.performer.perform, node.issues.github.github))
    assert bool(judged.exposure) == waits


@pytest.mark.long
async def test_another_filer_asks_again_for_its_own_change(node):
    await node.push(EXPOSED, "main")
    await node.work(1)
    node.change_filer()
    assert "An earlier approval does not count" in await node.ask("/approve", ISSUE)
    assert await node.read("cart.py") is None
